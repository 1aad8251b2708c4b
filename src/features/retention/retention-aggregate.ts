// The built-in aggregate, one per partition, in which leaders track the events that wait to expire.
//
// Retention does not use dates, because imports bring old ones and a clock may be a year ahead. Instead a partition has
// an age, to which each leader adds its time as leader, measured by a monotonic clock. Leaders periodically record
// which log index they saw at which age.
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'
import { systemPrefix } from '../../core/aggregate/system-types.ts'
import type { DomainEvent } from '../../core/events/event.ts'

/** The progress of one rule. */
export interface RuleProgress {
  /** All entries up to this index are processed. */
  readonly through: number
  /** The log's head at various ages, in ascending order and all after `through`. */
  readonly seen: readonly (readonly [index: number, ageMs: number])[]
}

export interface RetentionState {
  readonly ageMs: number
  /** The progress by rule key. */
  readonly rules: Readonly<Record<string, RuleProgress>>
}

export interface RuleUpdate {
  readonly through: number
  /**
   * The index of the last expired sample in `seen`. Earlier samples are dropped. This one stays, because the rule's
   * retention time may grow.
   */
  readonly due: number
  /** The current head of the log, to add as a sample. */
  readonly seen?: number
}

/** The data of the event {@link scannedEventType}. */
export interface RetentionScanned {
  readonly ageMs: number
  readonly rules: Readonly<Record<string, RuleUpdate>>
}

export const scannedEventType = 'Looked'
export const noProgress: RuleProgress = { through: 0, seen: [] }
const retentionType = `${systemPrefix}retention`

export const retentionKey = (partition: number): AggregateKey => ({
  type: retentionType,
  id: String(partition),
})

/** Each command is emitted unchanged as an event. */
export const retentionAggregate: AnyAggregate = {
  type: retentionType,
  emptyState: { ageMs: 0, rules: {} } satisfies RetentionState,
  snapshotEvery: 500,
  handle: (_: RetentionState, command: Command) => command,
  apply: (state: RetentionState, { type, data }: DomainEvent) =>
    type === scannedEventType ? applyScanned(state, data as RetentionScanned) : state,
}

function applyScanned(state: RetentionState, { ageMs, rules }: RetentionScanned): RetentionState {
  const changed = Object.entries(rules).map(([key, { through, due, seen }]) => {
    const before = (state.rules[key] ?? noProgress).seen.filter(([index]) => index > through && index >= due)
    return [
      key,
      { through, seen: seen === undefined ? before : [...before, [seen, ageMs] as const] },
    ] as const
  })
  return { ageMs, rules: { ...state.rules, ...Object.fromEntries(changed) } }
}
