// The findings that `check` reports, and a counter for faults that occur many times.
import { isActivity } from '../../readers/activity/define-activity.ts'
import type { TableDifference } from '../../readers/query/verify/verification.ts'

/** The checks whose failures `--accept` can accept, because they may be intended. */
export const acceptableChecks = [
  'state',
  'schema',
  'tables',
  'commands',
  'process',
  'rollback',
  'removed',
  'filter',
  'clients',
  'answer',
  'migration',
  'instances',
  'timers',
  'correlate',
  'keys',
  'personal',
  'partitions',
  // Only a function query that was not checked. A query that throws is never acceptable.
  'query',
  // Any part that could not be checked.
  'unchecked',
] as const

export type AcceptableCheck = (typeof acceptableChecks)[number]

export type CheckName =
  AcceptableCheck | 'load' | 'history' | 'replay' | 'init' | 'rebuild' | 'activation' | 'users' | 'accept'

export interface Subject {
  readonly kind: 'aggregate' | 'query' | 'handler' | 'process' | 'file' | 'history' | 'release'
  /** Empty for the history and the release. */
  readonly name: string
}

export interface ReleaseFinding extends Subject {
  /** Set for an activity, whose `kind` is `handler`. */
  readonly isActivity?: true
  readonly check: CheckName
  /** `skipped` means that this part could not be checked. `accepted` is a failure or risk that `--accept` names. */
  readonly state: 'ok' | 'warning' | 'failed' | 'accepted' | 'skipped'
  readonly text: string
  /** The suggested fix, or null if no action is needed. */
  readonly remedy: string | null
  /** The value of `--accept` that accepts this failure or risk, or null if there is none. */
  readonly accept: string | null
  /** True if the release may do harm, but the check has no evidence. */
  readonly isRisk: boolean
  /** Set if this part was skipped because of `--sample`, which does not fail the check. */
  readonly isOutsideSample?: true
  /** The tables that the release changes, if they were compared. `live` is the old code, and `replay` the new one. */
  readonly tables?: readonly TableDifference[]
  /** For the check `state`: the number of aggregates whose state differs, and the first {@link listedIdsMax} of their ids. */
  readonly aggregates?: { readonly count: number; readonly ids: readonly string[] }
}

export const listedIdsMax = 1000

export function finding(
  state: ReleaseFinding['state'],
  check: CheckName,
  { kind, name, exported }: Subject & { readonly exported?: unknown },
  text: string,
  remedy: string | null = null,
): ReleaseFinding {
  const isAcceptable = state === 'failed' && check !== 'query' && acceptableChecks.some(one => one === check)
  const accept = isAcceptable ? `${check}:${name}` : null
  const found = { check, state, kind, name, text, remedy, accept, isRisk: false }
  return isActivity(exported) ? { ...found, isActivity: true } : found
}

export const risk = (
  check: AcceptableCheck,
  subject: Subject,
  text: string,
  remedy: string,
): ReleaseFinding => ({ ...finding('failed', check, subject, text, remedy), isRisk: true })

export const wholeHistory: Subject = { kind: 'history', name: '' }

export const formatCount = (count: number): string => count.toLocaleString('en-US')

export const plural = (count: number, noun: string): string =>
  `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`

/** Counts the occurrences of a fault, and keeps the first one as an example. */
export class Tally {
  count = 0
  example = ''

  add(describe: () => string): void {
    if (this.count === 0) this.example = describe()
    this.count += 1
  }
}
