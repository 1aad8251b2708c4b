// What a command has learnt about the unique values that its `group.try` calls want.
//
// `handle` cannot wait for a register, so it learns of a taken value only when it is decided again. A loop over n taken
// values would need n decisions, with n²/2 attempts together. Each value that is known to be taken therefore lets a
// decision guess that one more is taken. That reveals the values that the loop would try next. The decision is discarded,
// and those values are looked up together. The known values double in each round, so the total work is linear.
import type { WantedClaim } from '../core/aggregate/claims.ts'

export class TriedClaims {
  /** Whether another aggregate has held the normalised claim. A free one may be taken by the time it is reserved. */
  readonly #known = new Map<string, boolean>()
  /** The other claims that the current decision has wanted, and the answers that it got. */
  readonly #unknown = new Map<string, WantedClaim & { readonly isGuessed: boolean }>()
  #guessesLeft = 0

  /** Returns true if the claim was not known to be taken before. */
  addTaken(claim: string): boolean {
    const isNew = this.#known.get(claim.normalize()) !== true
    this.#known.set(claim.normalize(), true)
    return isNew
  }

  addFree(claim: string): void {
    this.#known.getOrInsert(claim.normalize(), false)
  }

  beginDecision(): void {
    this.#unknown.clear()
    this.#guessesLeft = 0
  }

  isTaken(wanted: WantedClaim): boolean {
    const name = wanted.claim.normalize()
    const known = this.#known.get(name)
    if (known === true) this.#guessesLeft += 1
    if (known !== undefined) return known
    return this.#unknown.getOrInsertComputed(name, () => {
      const isGuessed = this.#guessesLeft > 0
      if (isGuessed) this.#guessesLeft -= 1
      return { ...wanted, isGuessed }
    }).isGuessed
  }

  /** Returns the claims to look up if the current decision rests on a guess, and otherwise none. */
  toLookUp(): readonly WantedClaim[] {
    const unknown = [...this.#unknown.values()]
    return unknown.some(({ isGuessed }) => isGuessed) ? unknown : []
  }
}
