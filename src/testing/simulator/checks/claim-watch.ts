// Tracks the holder of each claim (unique value) from the committed events. A claim has one holder at a time, and a
// command may be rejected for a claim only if another aggregate held it.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import { claimsOf } from '../../../core/aggregate/claims.ts'
import { type AggregateHistory, hasEnded } from './commit-oracle.ts'

interface Holding {
  readonly by: string
  /** When the claim was released, counted in commits of aggregates that have claims. */
  to: number
}

const isCurrent = ({ to }: Holding): boolean => to === Number.POSITIVE_INFINITY

export class ClaimWatch {
  /** The holdings of each claim, oldest first. */
  readonly #holdings = new Map<string, Holding[]>()
  readonly #claims = new Map<string, readonly string[]>()
  #commits = 0

  /** The current logical time: the number of commits so far. */
  get now(): number {
    return this.#commits
  }

  /** Whether several aggregates hold one claim now. */
  get hasDuplicates(): boolean {
    return [...this.#holdings.values()].some(holdings => holdings.filter(isCurrent).length > 1)
  }

  /** Records a commit. Returns the violation, or null. `mayShare` is true while a new rule is not in force yet. */
  committed(definition: AnyAggregate, history: AggregateHistory, mayShare: () => boolean): string | null {
    const { key, states } = history
    if (definition.claims === undefined) return null
    const by = aggregateName(key)
    const before = this.#claims.get(by) ?? []
    const after = hasEnded(history) ? [] : claimsOf(definition, states.at(-1), key.id)
    this.#claims.set(by, after)
    this.#commits += 1
    for (const claim of before) {
      const holding = this.#holdings.get(claim)?.findLast(one => one.by === by)
      if (holding !== undefined && !after.includes(claim)) holding.to = this.#commits
    }
    for (const claim of after) {
      if (before.includes(claim)) continue
      const holdings = this.#holdings.getOrInsert(claim, [])
      const last = holdings.findLast(isCurrent)
      if (last !== undefined && !mayShare()) return `${claim} has two holders: ${last.by} and ${by}`
      holdings.push({ by, to: Number.POSITIVE_INFINITY })
    }
    return null
  }

  /** Whether any aggregate but `aggregate` has held the claim at any logical time after `since`. */
  wasTaken(
    claim: string,
    { aggregate, since }: { readonly aggregate?: string; readonly since: number },
  ): boolean {
    return (this.#holdings.get(claim) ?? []).some(({ by, to }) => by !== aggregate && to > since)
  }
}
