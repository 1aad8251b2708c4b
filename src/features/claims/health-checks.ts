// Checks that no unique value belongs to two aggregates.
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/status/health-check.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { DuplicateClaims } from './duplicate-claims.ts'

export interface ClaimsHealthSources {
  /** Unique values that two aggregates have claimed, by type. */
  readonly duplicateClaims: readonly DuplicateClaims[]
}

/** The maximum number of aggregate pairs that a message lists. */
const holdersNamedMax = 3

const checkDuplicateClaims = ({ duplicateClaims }: ClaimsHealthSources): Finding[] =>
  duplicateClaims.map(({ type, count, holders }) => {
    const named = holders.slice(0, holdersNamedMax).map(pair => pair.map(aggregateName).join(' and '))
    const more = count > named.length ? `, and ${count - named.length} more` : ''
    return {
      id: type,
      what: `${count === 1 ? 'a unique value has' : `${count} unique values have`} two holders: ${named.join(', ')}${more}`,
      todo: `send a command that changes one of the two aggregates; glyn-node claims ${type} lists all duplicates with their values`,
    }
  })

export const claimedOnceCheck: HealthCheck<ClaimsHealthSources> = {
  name: 'claimed-once',
  holds: 'After a change of `claims`, no two aggregates hold the same unique value',
  kind: 'plugin',
  severity: 'critical',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkDuplicateClaims,
}
