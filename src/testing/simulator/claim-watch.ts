// Who holds which claim, by what is committed: one at a time, and whoever was told that a claim is taken was told the truth.
import type { AnyAggregate } from '../../core/aggregate.ts'
import { aggregateName } from '../../core/aggregate-name.ts'
import { claimsOf } from '../../core/claims.ts'
import { type AggregateHistory, hasEnded } from './canon.ts'

interface Holding {
  readonly by: string
  /** Commits of claiming aggregates before it began, and before it ended. */
  readonly from: number
  to: number
}

export class ClaimWatch {
  /** By claim, the last one at the end. */
  readonly #holdings = new Map<string, Holding[]>()
  readonly #claims = new Map<string, readonly string[]>()
  #commits = 0

  /** Names a moment. */
  get now(): number {
    return this.#commits
  }

  /** What is wrong now, in words; null when nothing is. */
  committed(definition: AnyAggregate, history: AggregateHistory): string | null {
    const { key, states } = history
    if (definition.claims === undefined) return null
    const by = aggregateName(key)
    const before = this.#claims.get(by) ?? []
    const after = hasEnded(history) ? [] : claimsOf(definition, states.at(-1), key.id)
    this.#claims.set(by, after)
    this.#commits += 1
    for (const claim of before) {
      const holding = this.#holdings.get(claim)?.at(-1)
      if (holding !== undefined && !after.includes(claim)) holding.to = this.#commits
    }
    for (const claim of after) {
      if (before.includes(claim)) continue
      const holdings = this.#holdings.get(claim) ?? []
      this.#holdings.set(claim, holdings)
      const last = holdings.at(-1)
      if (last?.to === Number.POSITIVE_INFINITY) return `${claim} has two holders: ${last.by} and ${by}`
      holdings.push({ by, from: this.#commits, to: Number.POSITIVE_INFINITY })
    }
    return null
  }

  /** Whether another aggregate has held it at some time since that moment. */
  wasTaken(
    claim: string,
    { aggregate, since }: { readonly aggregate: string; readonly since: number },
  ): boolean {
    return (this.#holdings.get(claim) ?? []).some(({ by, to }) => by !== aggregate && to > since)
  }
}
