// Exports from and imports into a shared store directly, without a node.

import { checkAppend } from '../../api/commands/check-append.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { clusterDefaults } from '../../core/limits.ts'
import { partitionOf } from '../../core/partitions/partition-of.ts'
import { provenLocationOf, storeFromText } from '../../platform/store-from-text.ts'
import { toExactEnvelope } from '../../store/event-envelope.ts'
import type { MergeRange } from '../../store/partition-merge.ts'
import type { SharedStore, StoreBinding } from '../../store/shared-store.ts'
import type { EventSource } from './event-source.ts'
import { mergedRows } from './merged-rows.ts'
import type { ImportTarget } from './run-import.ts'

export interface BoundSharedStore {
  readonly store: SharedStore
  readonly binding: StoreBinding
  /** Identifies the store in the header of an export. */
  readonly location: string
}

/**
 * Opens the database at a `postgres://` URL. Omitted fields of the binding default to the store's existing binding, or
 * to the node defaults for a new store. Throws INVALID_ARGUMENT for any other kind of URL, CLUSTER_MISMATCH for a
 * different binding, and the store's errors.
 */
export async function openBoundSharedStore(
  url: string,
  wanted: Partial<StoreBinding>,
): Promise<BoundSharedStore> {
  if (!/^postgres(ql)?:\/\//.test(url))
    throw new GlynError(
      'INVALID_ARGUMENT',
      // The message omits the URL, which may contain a password.
      'the store has an unknown URL scheme; allowed: postgres://user@host/database',
    )
  const binding = { ...clusterDefaults, ...wanted }
  try {
    return await open(url, binding)
  } catch (error) {
    if (!hasCode(error, 'CLUSTER_MISMATCH')) throw error
    const { found } = error.details as { readonly found: StoreBinding }
    const isOther = Object.entries(wanted).some(
      ([field, value]) => found[field as keyof StoreBinding] !== value,
    )
    if (isOther) throw error
    return await open(url, found)
  }
}

async function open(url: string, binding: StoreBinding): Promise<BoundSharedStore> {
  // An export may read from a standby, which keeps load off the primary.
  const readable = url.includes('target_session_attrs=')
    ? url
    : `${url}${url.includes('?') ? '&' : '?'}target_session_attrs=any`
  const store = storeFromText(readable)
  try {
    await store.open(binding)
    return { store, binding, location: provenLocationOf(url) }
  } catch (error) {
    await store.close()
    throw error
  }
}

export async function sharedSource({ store, binding, location }: BoundSharedStore): Promise<EventSource> {
  const heads = await store.heads()
  return {
    history: location,
    // A store that no node has ever used has no cluster id.
    cluster: (await store.cluster()) ?? location,
    scope: binding.scope,
    partitions: binding.partitions,
    heads,
    isCausal: true,
    async *events(options) {
      const filter = options.types === null ? undefined : { aggregateTypes: options.types }
      const read = async ({ partition, afterIndex, throughIndex }: MergeRange, limit: number) => {
        const events = await store.readLog(partition, { afterIndex, limit, filter })
        return { events, throughIndex: events.at(-1)?.index ?? throughIndex }
      }
      for await (const row of mergedRows({ heads, read }, options)) yield toExactEnvelope(row)
    },
    remarks: () => [],
  }
}

export const sharedTarget = ({ store, binding }: BoundSharedStore): ImportTarget => ({
  async append(inputs, { signal } = {}) {
    const appends = inputs.map((one, index) => ({
      ...checkAppend(one, `append ${index + 1}`),
      partition: partitionOf(one.aggregate, binding.partitions),
    }))
    const results = await store.append(appends, signal === undefined ? {} : { signal })
    return results.map((result, index) =>
      result.type === 'appended' ? { ...result, partition: appends[index]?.partition ?? 0 } : result,
    )
  },
})
