// Refuses to start a node whose data directory or aggregates do not fit its kind of store.

import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { isGrouped } from '../../core/aggregate/grouping.ts'
import { GlynError } from '../../core/errors.ts'
import type { SharedStore } from '../../store/shared-store.ts'

/**
 * A cluster stores its events either on its nodes or in a shared store. Throws CLUSTER_MISMATCH if this node differs.
 */
export function checkStoreMode(
  options: { readonly dataDirectory: string | null },
  settings: ClusterSettings | undefined,
  shared: SharedStore | undefined,
): void {
  const mode = shared === undefined ? undefined : 'shared'
  if (settings === undefined || settings.store === mode) return
  const where = options.dataDirectory ?? 'this node'
  throw new GlynError(
    'CLUSTER_MISMATCH',
    shared === undefined
      ? `${where} belongs to cluster ${settings.clusterId}, which keeps its events in a shared store. Start it with the same --store as the other nodes, or use another data directory`
      : `${where} belongs to cluster ${settings.clusterId}, which keeps its events on its nodes, not in ${shared.location}. Start it without --store, or use another data directory and move the events with export and import`,
  )
}

/**
 * Throws INVALID_CONFIGURATION for features that need node-local stores. Subject keys live on a partition's replicas,
 * and refusing to start is better than storing personal data unencrypted. A deposed leader can still write to a shared
 * store, so a unique value could get a second holder.
 */
export function checkShareable(
  bindings: ReadonlyMap<string, AggregateBinding>,
  shared: SharedStore | undefined,
): void {
  if (shared === undefined) return
  const refuse = (isMeant: (definition: AnyAggregate) => boolean, why: string, advice: string): void => {
    const types = [...bindings].filter(([, { definition }]) => isMeant(definition)).map(([type]) => type)
    if (types.length === 0) return
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `aggregate ${types.join(', ')} ${why} in a shared store (${shared.location}). Run it on nodes with local stores (without --store), or remove ${advice}`,
      { details: { types } },
    )
  }
  refuse(
    ({ subject }) => subject !== undefined,
    'has a subject, whose data cannot be kept encrypted',
    'its subject',
  )
  refuse(isGrouped, 'is grouped, and one command cannot change several aggregates', '`grouped`')
  refuse(({ claims }) => claims !== undefined, 'has claims, which cannot be kept unique', 'its claims')
  refuse(
    ({ ends, carry }) => ends !== undefined || carry !== undefined,
    'has `ends` or `carry`, and no event can be removed',
    'these',
  )
}
