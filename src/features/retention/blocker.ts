// The reasons why events cannot be removed yet.

import type { NotReached } from '../../api/history/erasure-reports.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { hasCode } from '../../core/errors.ts'
import type { LastEvent } from '../../readers/reader.ts'

/**
 * `delete`: an operator deletes the aggregate. `end`: the aggregate is closed, and its events stay for now. `release`: the events are removed,
 * and the last event is the `glyn.Removed` that announced it.
 */
export type Purpose = 'delete' | 'end' | 'release'

export interface Reason {
  readonly text: string
  /**
   * `planned`: the wait is by design and can be long, as for a timer or a backup. `lag`: a healthy reader or the archive is catching up.
   * Absent if an operator may have to act.
   */
  readonly wait?: 'planned' | 'lag'
}

/** A reason on one node. */
export interface NodeReason extends Reason {
  readonly node: string
}

/** A reason with all nodes that report it. */
export interface Blocker extends NotReached, Reason {}

/** Returns what blocks the removal of one aggregate's events. */
export type BlockerCheck = (last: LastEvent) => readonly string[]

/** An aggregate that cannot be loaded must not block the others. Rethrows every other error. */
export function describeLoadFailure(aggregate: AggregateKey, error: unknown): string {
  if (!hasCode(error, 'AGGREGATE_QUARANTINED', 'AGGREGATE_FAILED', 'KEY_UNAVAILABLE')) throw error
  return `${aggregateName(aggregate)}: ${error.message}`
}

/** Merges the reasons that several nodes report. A merged reason keeps its `wait` only if all nodes agree on it. */
export const groupByText = (lines: readonly NodeReason[]): readonly Blocker[] =>
  [...Map.groupBy(lines, ({ text }) => text)].map(([text, all]) => {
    const wait = all.every(line => line.wait === all[0]?.wait) ? all[0]?.wait : undefined
    return {
      text,
      nodes: [...new Set(all.map(({ node }) => node))].sort(),
      ...(wait === undefined ? {} : { wait }),
    }
  })
