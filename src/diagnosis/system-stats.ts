// Builds the result of `stats`: what a node stores, and the calls that it has served since it started.

import type { NodeStatus } from '../api/node-api.ts'
import type { CommandCounts, SystemStats } from '../api/status/inspection.ts'
import { isForReaders, removedEventType } from '../core/aggregate/system-types.ts'
import type { QueryStatus } from '../readers/query/query.ts'
import type { EventKind, LocalStore } from '../store/store.ts'
import type { CallCounts } from './traffic/call-counts.ts'

export function systemStats(input: {
  readonly node: Omit<SystemStats['node'], 'memoryBytes'>
  readonly store: LocalStore
  /** The number of data partitions with a replica on this node. */
  readonly partitions: number
  readonly commands: CommandCounts
  readonly questions: ReturnType<CallCounts['questions']>
  readonly queries: readonly QueryStatus[]
  readonly status: Pick<NodeStatus, 'members' | 'partitions' | 'quarantined'>
}): SystemStats {
  const { node, store, commands, queries, status } = input
  const { events, entries, bytes, commits } = store.statistics()
  const members = status.members.filter(({ state }) => state !== 'removed')
  return {
    node: { ...node, memoryBytes: process.memoryUsage.rss() },
    store: {
      location: store.location,
      partitions: input.partitions,
      events,
      entries,
      bytes,
      commits,
      aggregates: aggregatesByType(store),
    },
    commands,
    queries: {
      total: queries.length,
      running: queries.filter(({ state }) => state === 'running').length,
      lagMax: Math.max(0, ...queries.map(({ lag }) => lag)),
      ...input.questions,
    },
    mesh: {
      members: members.length,
      connected: members.filter(({ peerId, reachable }) => reachable && peerId !== node.peerId).length,
      leads: status.partitions.filter(({ id, leader }) => id > 0 && leader === node.peerId).length,
    },
    quarantined: status.quarantined.count,
  }
}

/**
 * Counts the aggregates of a type. Until the events before a tombstone are removed, each carried-forward state counts
 * as an extra start and an ended aggregate is still counted, so the count is corrected for those tombstones.
 */
function countAggregates(store: LocalStore, type: string, kinds: readonly EventKind[]): number {
  const starts = kinds.reduce((sum, kind) => sum + kind.aggregates, 0)
  const tombstones = kinds.find(({ eventType }) => eventType === removedEventType)?.events
  return tombstones === undefined ? starts : starts - Math.max(0, tombstones - store.countRemoved(type))
}

function aggregatesByType(store: LocalStore): SystemStats['store']['aggregates'] {
  const kinds = store.eventKinds().filter(isForReaders)
  return [...Map.groupBy(kinds, ({ aggregateType }) => aggregateType)].map(([type, ofType]) => ({
    type,
    aggregates: countAggregates(store, type, ofType),
    events: ofType.reduce((sum, kind) => sum + kind.events, 0),
    kinds: ofType.map(({ eventType, version, events }) => ({ type: eventType, version, events })),
  }))
}
