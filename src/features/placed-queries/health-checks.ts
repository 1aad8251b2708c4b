// Checks that each placed query has its copies. Every node reads the same placement, so all report the same finding.
import {
  type ClusterSources,
  type Finding,
  type HealthCheck,
  healthCheckIntervalMs,
} from '../../api/status/health-check.ts'
import type { QueryPlacement } from '../../cluster/cluster-state.ts'
import type { LostLink } from '../../cluster/fitness/member-contacts.ts'
import type { Contacts } from '../../cluster/reports/contacts.ts'
import { namesOf } from './list-queries.ts'

export interface PlacedQueriesHealthSources extends Pick<ClusterSources, 'self' | 'state' | 'advice'> {
  readonly contacts: Contacts
  readonly lostLinks: readonly LostLink[]
}

function checkCopies(
  sources: PlacedQueriesHealthSources,
  { name, holders, retiring }: QueryPlacement,
): Finding[] {
  const { self, state, contacts, lostLinks } = sources
  // Requests take a detour around a broken link.
  const isUp = (peerId: string): boolean =>
    contacts.of(peerId).isConnected || lostLinks.some(link => link.includes(self) && link.includes(peerId))
  const list = (peerIds: readonly string[]): string => namesOf(state, peerIds).join(', ')
  const down = holders.filter(peerId => !isUp(peerId))
  const left = [...holders, ...retiring].filter(isUp).length
  if (left < holders.length) {
    const effect = left === 0 ? 'cannot answer' : `has ${left} of its ${holders.length} copies`
    return [
      {
        id: name,
        subject: { kind: 'query', name, hasFailures: false },
        what: `query ${name} ${effect}, because ${list(down)} cannot be reached`,
        todo: `start ${list(down)}; otherwise the copy is rebuilt on another node that has the query, ${left === 0 ? 'which begins within a minute' : sources.advice.whenReplaced}`,
      },
    ]
  }
  if (retiring.length === 0) return []
  return [
    {
      id: `${name} moving`,
      what: `query ${name} is moving to ${list(holders)}; it stays on ${list(retiring)} until they have caught up`,
      todo: null,
      tone: 'harmless-note',
    },
  ]
}

export const queryCopiesCheck: HealthCheck<PlacedQueriesHealthSources> = {
  name: 'query-copies',
  holds: 'Each query with `copies` runs on all nodes that it is placed on',
  kind: 'query',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: sources =>
    [...sources.state.queryPlacements.values()].flatMap(placement => checkCopies(sources, placement)),
}
