// How far the check of a type (`type-check.ts`) has come. It holds only for one code, one history and one secret.
import type { Positions } from '../../core/history/position.ts'
import { packToken, parseToken } from '../../core/history/token.ts'
import type { Verified } from './claims-code.ts'
import { pairsMax } from './pass-marker.ts'

/** Aggregates that this code cannot load, and whose values may therefore not be reserved. */
export interface Skipped {
  readonly count: number
  readonly ids: readonly string[]
}

export class CheckProgress {
  readonly history: string | undefined
  /** When the skipped aggregates are tried again, on the monotonic clock. */
  retryAtMs = 0
  readonly #basis: string
  /** The checked index of each partition. It never decreases. */
  readonly #positions = new Map<number, number>()
  /** The first {@link pairsMax} aggregates before the positions that could not be loaded. */
  readonly #skipped = new Set<string>()
  /** The number of further ones. Only a new start finds them again, so the progress is then neither stored nor shared. */
  #unlisted = 0

  constructor(basis: string, history: string | undefined) {
    this.#basis = basis
    this.history = history
  }

  indexIn(partition: number): number {
    return this.#positions.get(partition) ?? 0
  }

  covers(heads: Positions): boolean {
    return heads.entries().every(([partition, index]) => index <= this.indexIn(partition))
  }

  advance(positions: Iterable<readonly [number, number]>): void {
    for (const [partition, index] of positions)
      if (index > this.indexIn(partition)) this.#positions.set(partition, index)
  }

  /** Records that these aggregates were checked, of which `failed` could not be loaded. */
  record(checked: readonly string[], failed: readonly string[]): void {
    for (const id of checked) this.#skipped.delete(id)
    for (const id of failed)
      if (this.#skipped.size < pairsMax) this.#skipped.add(id)
      else this.#unlisted += 1
  }

  /** Takes over the progress of an earlier start or of another member, if it has the same basis. */
  adopt({ basis, through, skipped }: Verified): void {
    if (basis !== this.#basis) return
    this.advance(parseToken(through))
    for (const id of skipped) this.#skipped.add(id)
  }

  skipped(): Skipped {
    return { count: this.#skipped.size + this.#unlisted, ids: [...this.#skipped] }
  }

  verified(): Verified | null {
    if (this.#unlisted > 0) return null
    return { basis: this.#basis, through: packToken(this.#positions), skipped: [...this.#skipped] }
  }
}
