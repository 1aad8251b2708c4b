// What `stats` says of a node: what rests on its disk, and what was asked of it since it runs.
import type { CommandCounts, SystemStats } from '../api/inspection.ts'
import type { NodeStatus } from '../api/node-api.ts'
import { isForReaders, removedEventType } from '../core/system-types.ts'
import type { QueryStatus } from '../query/query.ts'
import type { EventKind, LocalStore } from '../store/store.ts'
import type { CallCounts } from './call-counts.ts'

export function systemStats(facts: {
  readonly node: Omit<SystemStats['node'], 'memoryBytes'>
  readonly store: LocalStore
  /** Data partitions with a replica here. */
  readonly partitions: number
  readonly commands: CommandCounts
  readonly questions: ReturnType<CallCounts['questions']>
  readonly queries: readonly QueryStatus[]
  readonly status: Pick<NodeStatus, 'members' | 'partitions' | 'quarantined'>
}): SystemStats {
  const { node, store, commands, queries, status } = facts
  const { events, entries, bytes, commits } = store.statistics()
  const members = status.members.filter(({ state }) => state !== 'removed')
  return {
    node: { ...node, memoryBytes: process.memoryUsage.rss() },
    store: {
      location: store.location,
      partitions: facts.partitions,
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
      ...facts.questions,
    },
    mesh: {
      members: members.length,
      connected: members.filter(({ peerId, reachable }) => reachable && peerId !== node.peerId).length,
      leads: status.partitions.filter(({ id, leader }) => id > 0 && leader === node.peerId).length,
    },
    quarantined: status.quarantined.count,
  }
}

/** Each closing of books is one more beginning, and an aggregate that has ended is none: until the events before the word of that are removed. */
function countAggregates(store: LocalStore, type: string, kinds: readonly EventKind[]): number {
  const beginnings = kinds.reduce((sum, kind) => sum + kind.aggregates, 0)
  const words = kinds.find(({ eventType }) => eventType === removedEventType)?.events
  return words === undefined ? beginnings : beginnings - Math.max(0, words - store.countRemoved(type))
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
