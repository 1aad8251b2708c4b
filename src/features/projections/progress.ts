// Verifies and advances the progress of a projection.
import type { PartitionProgress } from '../../api/readers/projections-api.ts'
import type { CallOptions } from '../../cluster/member-calls.ts'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { Positions } from '../../core/history/position.ts'
import type { EntryHashes } from './entry-hashes.ts'

/**
 * Returns the progress from which the projection can continue. If the cluster has lost only entries that the projection
 * skipped, that is the last entry that it handled. Throws HISTORY_TRUNCATED if that one is lost too.
 */
export async function verifyProgress(
  { name, progress }: { readonly name: string; readonly progress: readonly PartitionProgress[] },
  { hashes, partitions }: { readonly hashes: EntryHashes; readonly partitions: number },
  options: CallOptions,
): Promise<readonly PartitionProgress[]> {
  async function verify(one: PartitionProgress): Promise<PartitionProgress> {
    const { partition, handledIndex, handledHash } = one
    const exists = async (index: number, hash: string): Promise<boolean> =>
      partition >= 1 && partition <= partitions && (await hashes.has({ partition, index }, hash, options))
    if (await exists(one.index, one.hash)) return one
    if (await exists(handledIndex, handledHash)) return { ...one, index: handledIndex, hash: handledHash }
    throw new GlynError(
      'HISTORY_TRUNCATED',
      `projection ${name} has handled events that this cluster does not have (entry ${partition}:${handledIndex}). The cluster was restored or recovered, or it is another cluster. Rebuild the read model under a new name, or restore its database from a backup that is older than the cluster's restore point.`,
      { details: { partition, index: handledIndex } },
    )
  }
  return await Promise.all(progress.map(verify))
}

/** Returns the progress after a page that ends at `positions`. */
export async function advanceProgress(
  before: readonly PartitionProgress[],
  page: { readonly events: readonly EventEnvelope[]; readonly positions: Positions },
  hashes: EntryHashes,
  options: CallOptions,
): Promise<readonly PartitionProgress[]> {
  const known = new Map(before.map(one => [one.partition, one]))
  const handled = new Map(page.events.map(({ position }) => [position.partition, position.index]))

  async function hashOf(partition: number, index: number): Promise<string> {
    const hash = await hashes.of({ partition, index }, options)
    if (hash !== null) return hash
    throw new GlynError('UNAVAILABLE', `entry ${partition}:${index} was lost while it was read. Read again.`)
  }

  async function advance([partition, index]: readonly [number, number]): Promise<PartitionProgress> {
    const old = known.get(partition) ?? { partition, index: 0, hash: '', handledIndex: 0, handledHash: '' }
    if (index === old.index) return old
    const hash = await hashOf(partition, index)
    const handledIndex = handled.get(partition)
    if (handledIndex === undefined) return { ...old, index, hash }
    return { partition, index, hash, handledIndex, handledHash: await hashOf(partition, handledIndex) }
  }

  const positions = [...page.positions].filter(([, index]) => index > 0).sort(([a], [b]) => a - b)
  return await Promise.all(positions.map(advance))
}
