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
