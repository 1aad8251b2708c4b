// A large object, represented as a base and an overlay of changes. Both are immutable, so later states can share them.

type Parts = Readonly<Record<string, unknown>>

/** `isLast` means that the key was deleted and added again, so it now comes last in key order. */
export type Change = { readonly value: unknown; readonly isLast: boolean } | 'deleted'

export class ChangedObject {
  readonly base: Parts
  readonly changes: ReadonlyMap<string, Change>
  #whole: Parts | undefined

  constructor(base: Parts, changes: ReadonlyMap<string, Change>) {
    this.base = base
    this.changes = changes
  }

  /** Returns the merged object, which must not be mutated. The first call costs as much as a copy. */
  whole(): Parts {
    this.#whole ??= withChanges(this.base, this.changes)
    return this.#whole
  }

  /** Like {@link whole}, but returns a shallow copy that the caller may mutate. */
  copy(): Record<string, unknown> {
    return this.#whole === undefined ? withChanges(this.base, this.changes) : { ...this.#whole }
  }

  get isWhole(): boolean {
    return this.#whole !== undefined
  }

  toJSON(): Parts {
    return this.whole()
  }
}

/** Returns a new object whose keys have the order that in-place changes would have produced. */
export function withChanges(base: Parts, changes: ReadonlyMap<string, Change>): Record<string, unknown> {
  const whole: Record<string, unknown> =
    Object.getPrototypeOf(base) === null ? Object.assign(Object.create(null), base) : { ...base }
  for (const [key, change] of changes) {
    if (change === 'deleted' || change.isLast) delete whole[key]
    if (change !== 'deleted') whole[key] = change.value
  }
  return whole
}
