// Tracks which query has which name, and resolves conflicts. A query claims both its current and its original name.
import type { QueryNames } from '../query-declaration.ts'
import type { QueryLifecycle } from './query-lifecycle.ts'

export class NameClaims {
  /** The names that each query claimed last. */
  readonly #claimed = new Map<QueryLifecycle, QueryNames>()
  /** The queries that are waiting for a name which another query has. */
  readonly #wanted = new Map<QueryLifecycle, QueryNames>()

  of(lifecycle: QueryLifecycle): QueryNames | undefined {
    return this.#claimed.get(lifecycle)
  }

  /** Returns the original names, under which the read models are stored. */
  storedNames(): ReadonlySet<string> {
    return new Set([...this.#claimed.values()].map(({ formerly }) => formerly))
  }

  /**
   * Throws in a conflict. If both queries are among those that the host is `starting` with, both fail. Otherwise the
   * running query continues and the newcomer fails.
   */
  claim(lifecycle: QueryLifecycle, own: QueryNames, starting: ReadonlySet<QueryLifecycle> | null): void {
    const { name, formerly } = own
    const conflicts = [...this.#claimed].filter(
      ([other, theirs]) => other !== lifecycle && haveCommonName(own, theirs),
    )
    const shared = conflicts.some(([, theirs]) => haveCommonName({ name, formerly: name }, theirs))
      ? name
      : formerly
    const isInitial = (one: QueryLifecycle): boolean => starting?.has(one) === true
    const incumbent = conflicts.find(
      ([rival]) => rival.isEstablished() && !(isInitial(lifecycle) && isInitial(rival)),
    )?.[0]
    if (incumbent !== undefined) {
      this.#wanted.set(lifecycle, own)
      throw new Error(
        `query ${shared} is also defined by ${originOf(incumbent)}, which was loaded first and keeps running; this one does not run`,
      )
    }
    const before = this.#claimed.get(lifecycle)
    this.#claimed.set(lifecycle, own)
    if (before !== undefined && !haveCommonName(before, own)) this.retryWaitingFor(before)
    if (conflicts.length > 0) {
      const files = conflicts.map(([rival]) => originOf(rival)).join(', ')
      for (const [rival] of conflicts)
        rival.serving.fail(`query ${shared} is also defined by ${originOf(lifecycle)}; none of them runs`)
      throw new Error(`query ${shared} is also defined by ${files}; none of them runs`)
    }
    this.#wanted.delete(lifecycle)
  }

  release(lifecycle: QueryLifecycle): void {
    this.#claimed.delete(lifecycle)
  }

  stopWaiting(lifecycle: QueryLifecycle): void {
    this.#wanted.delete(lifecycle)
  }

  /** Retries the queries that failed because these names were taken. */
  retryWaitingFor(free: QueryNames): void {
    for (const [lifecycle, theirs] of [...this.#claimed, ...this.#wanted])
      if (haveCommonName(theirs, free)) lifecycle.retryNow()
  }
}

export const haveCommonName = (own: QueryNames, theirs: QueryNames): boolean =>
  [own.name, own.formerly].some(name => name === theirs.name || name === theirs.formerly)

const originOf = (lifecycle: QueryLifecycle): string => lifecycle.file ?? 'a definition given in code'
