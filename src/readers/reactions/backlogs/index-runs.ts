// A set of log indexes, stored as sorted runs.
import { countWhile } from './tail.ts'

/** Both ends are included. */
export type Run = readonly [from: number, through: number]

export class IndexRuns {
  readonly #froms: number[] = []
  readonly #throughs: number[] = []

  /** The runs may overlap, and be in any order. */
  constructor(runs: readonly Run[]) {
    for (const [from, through] of runs.toSorted((one, other) => one[0] - other[0])) {
      if (this.#throughs.length === 0 || from > this.through + 1) {
        this.#froms.push(from)
        this.#throughs.push(through)
      } else if (through > this.through) this.#throughs[this.#throughs.length - 1] = through
    }
  }

  /** The highest index, or 0. */
  get through(): number {
    return this.#throughs.at(-1) ?? 0
  }

  get all(): readonly Run[] {
    return this.#froms.map((from, at) => [from, this.#throughs[at] as number])
  }

  has(index: number): boolean {
    return this.skip(index - 1) >= index
  }

  /** Returns the end of the run that continues after this index, or else the index. */
  skip(index: number): number {
    const at = countWhile(this.#throughs.length, one => (this.#throughs[one] as number) <= index)
    return (this.#froms[at] ?? Number.POSITIVE_INFINITY) <= index + 1 ? (this.#throughs[at] as number) : index
  }
}
