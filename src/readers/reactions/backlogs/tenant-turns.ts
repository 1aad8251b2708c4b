// Orders the waiting calls of one handler. Tenants take turns. Within a tenant, so do retries and first attempts, so that
// neither can starve the other, and each kind keeps its order of arrival.

interface Call {
  /** All calls without a tenant share one turn. */
  readonly tenant?: string | undefined
  readonly isRetry: boolean
}

/** The waiting calls of one tenant. */
interface Turn<Waiting> {
  readonly retries: Set<Waiting>
  readonly firstAttempts: Set<Waiting>
  isRetryDue: boolean
}

export class TenantTurns<Waiting extends Call> {
  /** The tenants with waiting calls, in the order of their turns. */
  readonly #turns = new Map<string | undefined, Turn<Waiting>>()
  readonly #runningOf = new Map<string | undefined, number>()
  #running = 0
  #isRetryDue = true

  get running(): number {
    return this.#running
  }

  get waiting(): readonly Waiting[] {
    return [...this.#turns.values()].flatMap(({ retries, firstAttempts }) => [...retries, ...firstAttempts])
  }

  /** The tenant of all running calls, provided that another tenant waits. */
  get onlyRunning(): string | undefined {
    const [tenant] = this.#runningOf.keys()
    const isOtherWaiting = this.#turns.size > Number(this.#turns.has(tenant))
    return this.#runningOf.size === 1 && isOtherWaiting ? tenant : undefined
  }

  /** Returns the queue that the call has joined. */
  add(call: Waiting): ReadonlySet<Waiting> {
    const turn = this.#turns.getOrInsertComputed(call.tenant, () => ({
      retries: new Set(),
      firstAttempts: new Set(),
      isRetryDue: this.#isRetryDue,
    }))
    return (call.isRetry ? turn.retries : turn.firstAttempts).add(call)
  }

  remove(call: Waiting): void {
    const { retries, firstAttempts } = this.#turns.get(call.tenant) as Turn<Waiting>
    if (!retries.delete(call)) firstAttempts.delete(call)
    if (retries.size + firstAttempts.size === 0) this.#turns.delete(call.tenant)
  }

  /** The last slot goes to the tenant with the fewest running calls. In plain turns, slow calls would collect all slots. */
  next({
    isLastSlot,
    isFirstDue,
  }: {
    readonly isLastSlot: boolean
    readonly isFirstDue: boolean
  }): Waiting | undefined {
    let best: { readonly turn: Turn<Waiting>; readonly calls: number } | undefined
    for (const [tenant, turn] of this.#turns) {
      const calls = isLastSlot ? (this.#runningOf.get(tenant) ?? 0) : 0
      if (best === undefined || calls < best.calls) best = { turn, calls }
      if (calls === 0) break
    }
    const [retry] = best?.turn.retries ?? []
    const [first] = best?.turn.firstAttempts ?? []
    return best?.turn.isRetryDue === true && !isFirstDue ? (retry ?? first) : (first ?? retry)
  }

  /** Sends the tenant of a waiting call to the end. The caller then removes the call. */
  started({ tenant, isRetry }: Waiting): void {
    const turn = this.#turns.get(tenant) as Turn<Waiting>
    this.#isRetryDue = !isRetry
    turn.isRetryDue = !isRetry
    this.#turns.delete(tenant)
    this.#turns.set(tenant, turn)
    this.#count(tenant, 1)
  }

  ended({ tenant }: Call): void {
    this.#count(tenant, -1)
  }

  #count(tenant: string | undefined, change: 1 | -1): void {
    const count = (this.#runningOf.get(tenant) ?? 0) + change
    if (count === 0) this.#runningOf.delete(tenant)
    else this.#runningOf.set(tenant, count)
    this.#running += change
  }
}
