// The report of one run, as `--json` stores it.
import type { MachineFacts } from '../machine.ts'
import { mergeRows, type Row } from './figures.ts'
import { ratiosOf } from './ratios.ts'

export interface PartOutput {
  readonly rows: readonly Row[]
  /** The versions of other software that the part ran, such as `PostgreSQL 15.4`. */
  readonly software: readonly string[]
}

export interface PartResult extends PartOutput {
  readonly part: string
  readonly round: number
  /** How long the part took. */
  readonly seconds: number
  /** The steps per second of the probes before and after the part. Only runs for the pages have them. */
  readonly speeds?: readonly number[]
  /** Set if the part was measured again after the run, with `--again`. */
  readonly machine?: MachineFacts
}

export interface Report {
  readonly machine: MachineFacts
  readonly isQuick: boolean
  readonly results: readonly PartResult[]
  /** The parts that were skipped, have failed or have drifted, each with the reason. */
  readonly problems: readonly string[]
}

/** Returns the median of each figure over the rounds. A ratio is taken within a round, because a machine's speed drifts. */
export function rowsOf({ results }: Report): Row[] {
  const rounds = [...Map.groupBy(results, ({ round }) => round).values()]
  return mergeRows(
    rounds.flatMap(round => {
      const rows = mergeRows(round.flatMap(result => result.rows))
      return [...rows, ...ratiosOf(rows)]
    }),
  )
}

/** Replaces the results of the parts that `again` has measured. Its probes say nothing about the earlier run, so they are dropped. */
export function withRemeasured(earlier: Report, again: Report): Report {
  const results = earlier.results.map(old => {
    const found = again.results.find(({ part, round }) => part === old.part && round === old.round)
    if (found === undefined) return old
    const { speeds: _, ...result } = found
    return { ...result, machine: again.machine }
  })
  return { ...earlier, results, problems: [...earlier.problems, ...again.problems] }
}
