// Keeps a returning node from answering with a person whom the cluster has forgotten without it.
//
// With the log in a database, a node that is down leaves the cluster, and `forget` no longer waits for it. The node returns
// as a new member, but with its old read models. Their questions wait until they are known to be clean, or are rebuilt.
import type { Clock } from '../../../core/clock.ts'
import { isGlynError } from '../../../core/errors.ts'
import { decodeJson } from '../../../core/json/json.ts'
import { Alarm } from '../../../time/alarm.ts'
import type { QuerySupervisor } from './query-supervisor.ts'

const askTimeoutMs = 60_000
const pollIntervalMs = 2000

export interface ReturningCheckInit {
  readonly clock: Clock
  /** Whether the node has returned as a new member, at this start or at one that has not finished its checks. */
  isReturning(): boolean
  serving(): QuerySupervisor
  /** Whether the rebuild needs an operator. */
  isBlocked(): boolean
  /** Whether another member answers with the data of all these keys, which shows that `forget` has not succeeded. */
  isServedElsewhere(keys: readonly string[]): Promise<boolean>
  onDecided(isWithheld: boolean): void
}

/** Returns the erased keys whose personal fields a read model holds. The answer follows the runner's check of all destroyed keys. */
export const erasedKeysIn = async (version: QuerySupervisor, timeoutMs: number): Promise<readonly string[]> =>
  decodeJson(await version.ask('erased keys', {}, { kind: 'erased-keys', timeoutMs }))

export class ReturningCheck {
  readonly #init: ReturningCheckInit
  readonly #alarm: Alarm
  #state: 'unchecked' | 'withheld' | 'done' = 'unchecked'
  /** The version that was checked last, or is being checked. */
  #checked: QuerySupervisor | undefined
  /** A build since the return. Unless it has resumed an older file, what it holds was erased later, and `forget` waits for this node again. */
  #fresh: QuerySupervisor | undefined
  /** The keys that the first check has found. A resumed build may hold them too. */
  #missed: ReadonlySet<string> | undefined
  #isClosed = false

  constructor(init: ReturningCheckInit) {
    this.#init = init
    this.#alarm = new Alarm(init.clock, () => {
      this.#checked = undefined
      this.notice()
    })
  }

  /** Whether the read model is known to hold a person who may have been forgotten without this node. */
  get isWithheld(): boolean {
    return this.#state === 'withheld'
  }

  /** Why questions must wait. Null if they need not. */
  reason(): string | null {
    if (this.#state === 'withheld')
      return 'it holds personal data that was erased while this node was no member'
    const isOpen = this.#state === 'unchecked' && this.#init.isReturning()
    return isOpen
      ? 'it is being checked for personal data that was erased while this node was no member'
      : null
  }

  rebuilds(next: QuerySupervisor | undefined): void {
    this.#fresh = next
  }

  /** Call this when a version has changed its state. */
  notice(): void {
    const version = this.#init.serving()
    if (this.#state === 'done' || this.#checked === version || !version.isOpen()) return
    this.#checked = version
    if (this.reason() === null) this.#state = 'done'
    else void this.#check(version)
  }

  close(): void {
    this.#alarm.cancel()
    this.#isClosed = true
  }

  async #check(version: QuerySupervisor): Promise<void> {
    try {
      const keys = await erasedKeysIn(version, askTimeoutMs)
      this.#missed ??= new Set(keys)
      // With `hasNext`, its thread has failed to replace the old file.
      const isReplaced = version === this.#fresh && !version.reports.hasNext
      const isClean = keys.length === 0 || (isReplaced && this.#missed.isDisjointFrom(new Set(keys)))
      this.#decide(isClean ? 'done' : 'withheld')
      // If every member waited for an operator, restarts would take the query out of service for nothing.
      if (!isClean && this.#init.isBlocked() && (await this.#init.isServedElsewhere(keys)))
        this.#decide('done')
    } catch (error) {
      // The status of the query says why it does not answer.
      if (!isGlynError(error)) throw error
    }
    if (this.#state !== 'done' && !this.#isClosed) this.#alarm.within(pollIntervalMs)
  }

  #decide(state: 'withheld' | 'done'): void {
    if (this.#isClosed || this.#state === 'done' || this.#state === state) return
    this.#state = state
    this.#init.onDecided(state === 'withheld')
  }
}
