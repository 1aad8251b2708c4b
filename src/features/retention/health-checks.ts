// Health checks for retention: expired events are removed, and no query loses events that it needs.
import {
  type ClusterSources,
  type Finding,
  type HealthCheck,
  healthCheckIntervalMs,
} from '../../api/status/health-check.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { removedEventType } from '../../core/aggregate/system-types.ts'
import type { QueryDeclaration } from '../../readers/query/query-declaration.ts'
import type { EventKind } from '../../store/store.ts'
import type { BlockedRemoval } from './blocked-removals.ts'

/**
 * A query that reads aggregate types with `ends` or `carry`, and does not declare that it tolerates the removal of
 * their events.
 */
export interface RetentionBlockingQuery extends Pick<QueryDeclaration, 'form'> {
  readonly name: string
  readonly types: readonly string[]
  /** Whether some of these events may have been removed before the query was added. */
  readonly mayLack: boolean
}

export interface RetentionHealthSources extends Pick<ClusterSources, 'nowMs' | 'advice'> {
  /** The queries on this node that block retention. Defaults to none. */
  readonly retentionBlockingQueries?: readonly RetentionBlockingQuery[]
  /** Blocked removals of events in the partitions that this node leads. Defaults to none. */
  readonly blockedRemovals?: readonly BlockedRemoval[]
}

export function findRetentionBlockingQueries(
  queries: readonly QueryDeclaration[],
  aggregates: ReadonlyMap<string, { readonly definition: AnyAggregate }>,
  kinds: () => readonly EventKind[],
): readonly RetentionBlockingQuery[] {
  const retained = [...aggregates].flatMap(([type, { definition }]) =>
    definition.ends === undefined && definition.carry === undefined ? [] : type,
  )
  return queries.flatMap(({ name, form, needsEnded = true, filter: { aggregateTypes } }) => {
    const types = needsEnded ? retained.filter(type => aggregateTypes?.includes(type) ?? true) : []
    if (types.length === 0) return []
    const isTombstone = (kind: EventKind): boolean =>
      kind.eventType === removedEventType && types.includes(kind.aggregateType)
    return { name, form, types, mayLack: kinds().some(isTombstone) }
  })
}

export const checkRetentionBlockingQueries = ({
  retentionBlockingQueries: queries = [],
  advice,
}: RetentionHealthSources): Finding[] =>
  queries.map(({ name, form, types, mayLack }) => {
    const lacks = mayLack ? '; it lacks any that were removed before it was added' : ''
    const declare = `${form === 'function' ? 'write it with defineQuery, and ' : ''}set needsEnded: false in its definition`
    return {
      id: name,
      subject: { kind: 'query', name, hasFailures: false },
      what: `query ${name} needs all events of ${types.join(', ')} for a rebuild, so ends and carry remove none of them${lacks}`,
      todo: `${declare}, or remove the type from its filter. To keep all events but save disk space, use ${advice.spaceFlag} instead of ends and carry`,
    }
  })

/** Retention retries at least once a minute, so a healthy reader or archive has caught up after this long. */
const lagMsMax = 150_000

/** A wait that is by design is a note. Normal lag is not reported at all. */
const checkBlockedRemovals = ({ blockedRemovals = [], nowMs }: RetentionHealthSources): Finding[] =>
  blockedRemovals.flatMap(({ owner, id, by: all, sinceMs }) => {
    const by = all.filter(({ wait }) => wait !== 'lag' || nowMs - sinceMs >= lagMsMax)
    if (by.length === 0) return []
    return {
      id: `${owner} ${id ?? ''}`,
      what: `events of ${id === null ? owner : `${owner} ${id}`} stay in the store, although they have expired`,
      because: by
        .map(({ text, nodes }) => (nodes.length === 0 ? text : `${text} (${nodes.join(', ')})`))
        .join('; '),
      todo: null,
      sinceMs,
      tone: by.every(({ wait }) => wait === 'planned') ? 'harmless-note' : undefined,
    }
  })

export const endsAllowedCheck: HealthCheck<RetentionHealthSources> = {
  name: 'ends-allowed',
  holds: 'No query needs the events that `ends` and `carry` remove',
  kind: 'plugin',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkRetentionBlockingQueries,
}

export const endsCheck: HealthCheck<RetentionHealthSources> = {
  name: 'ends',
  holds: 'Expired events are removed',
  kind: 'history',
  severity: 'info',
  gracePeriodMs: 600_000,
  gracePeriodAdvice: 'this is retried automatically',
  reportedWithinMs: 660_000 + healthCheckIntervalMs,
  find: checkBlockedRemovals,
}
