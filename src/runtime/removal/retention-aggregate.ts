// What the leaders of a partition know of events that wait for their time: an aggregate of glyn-node's own, one in each partition.
//
// No date counts here: imports bring old ones, and a clock may be a year ahead. A partition has an age, to which each leader adds the time that it
// has led, by a clock that nobody sets. It notes now and then at which age it has seen the log up to where.
import type { AnyAggregate } from '../../core/aggregate.ts'
import type { AggregateKey, Command } from '../../core/command.ts'
import type { DomainEvent } from '../../core/event.ts'
import { systemPrefix } from '../../core/system-types.ts'

/** How far one rule is. */
export interface RuleProgress {
  /** Everything through this index is dealt with. */
  readonly through: number
  /** The log was there up to this index at this age. In order, and behind `through`. */
  readonly seen: readonly (readonly [index: number, ageMs: number])[]
}

export interface RetentionState {
  readonly ageMs: number
  /** By the key of the rule. */
  readonly rules: Readonly<Record<string, RuleProgress>>
}

export interface RuleNews {
  readonly through: number
  /** The last of `seen` whose time is over: earlier ones say nothing more. It stays, because the rule may keep events longer tomorrow. */
  readonly due: number
  /** The log is there up to this index now. */
  readonly seen?: number
}

/** The data of the event {@link lookedType}. */
export interface Looked {
  readonly ageMs: number
  readonly rules: Readonly<Record<string, RuleNews>>
}

export const lookedType = 'Looked'
export const noProgress: RuleProgress = { through: 0, seen: [] }
const retentionType = `${systemPrefix}retention`

export const retentionKey = (partition: number): AggregateKey => ({
  type: retentionType,
  id: String(partition),
})

/** A command is the event that it wants. */
export const retentionAggregate: AnyAggregate = {
  type: retentionType,
  emptyState: { ageMs: 0, rules: {} } satisfies RetentionState,
  snapshotEvery: 500,
  handle: (_: RetentionState, command: Command) => command,
  apply: (state: RetentionState, { type, data }: DomainEvent) =>
    type === lookedType ? applyLooked(state, data as Looked) : state,
}

function applyLooked(state: RetentionState, { ageMs, rules }: Looked): RetentionState {
  const changed = Object.entries(rules).map(([key, { through, due, seen }]) => {
    const before = (state.rules[key] ?? noProgress).seen.filter(([index]) => index > through && index >= due)
    return [
      key,
      { through, seen: seen === undefined ? before : [...before, [seen, ageMs] as const] },
    ] as const
  })
  return { ageMs, rules: { ...state.rules, ...Object.fromEntries(changed) } }
}
