// Keeps a returning node from answering with a person whom the cluster has forgotten without it.
//
// With the log in a database, a node that is down leaves the cluster, and `forget` no longer waits for it. The node returns
// as a new member, but with its old read models. Their questions wait until they are known to be clean, or are rebuilt.
// Each read model has its own note of that, because its query may be absent or broken at the first start, and a file may come
// to define another query.
import type { Clock } from '../../../core/clock.ts'
import { isGlynError } from '../../../core/errors.ts'
import { decodeJson } from '../../../core/json/json.ts'
import { Alarm } from '../../../time/alarm.ts'
import type { QuerySupervisor } from './query-supervisor.ts'

const askTimeoutMs = 60_000
const pollIntervalMs = 2000

export interface ReturningCheckInit {
  readonly clock: Clock
  /** Whether the read model has yet to pass this check since the node's last return. */
  isReturning(): boolean
  serving(): QuerySupervisor
  /** Whether another version may take over. Its build may have begun before the node left. */
  isChanging(): boolean
  /** Whether the rebuild needs an operator. */
  isBlocked(): boolean
  /** Whether another member answers with the data of all these keys, which shows that `forget` has not succeeded. */
  isServedElsewhere(keys: readonly string[]): Promise<boolean>
  onDecided(isWithheld: boolean): void
  onDone(): void
}

/** Returns the erased keys whose personal fields a read model holds. The answer follows the runner's check of all destroyed keys. */
export const erasedKeysIn = async (version: QuerySupervisor, timeoutMs: number): Promise<readonly string[]> =>
  decodeJson(await version.ask('erased keys', {}, { kind: 'erased-keys', timeoutMs }))

export class ReturningCheck {
  readonly #init: ReturningCheckInit
  readonly #alarm: Alarm
  #isWithheld = false
  /** The version that was checked last, or is being checked. */
  #checked: QuerySupervisor | undefined
  /** The version that may answer, while the next one still needs its own check. */
  #clean: QuerySupervisor | undefined
  /** A build since the return. Unless it has resumed an older file, what it holds was erased later, and `forget` waits for this node again. */
  #fresh: QuerySupervisor | undefined
  /** The keys that the first check of an older version has found. A resumed build may hold them too. */
  #missed: { readonly version: QuerySupervisor; readonly keys: ReadonlySet<string> } | undefined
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
    return this.#isWithheld
  }

  /** Why questions must wait. Null if they need not. */
  reason(): string | null {
    if (this.#isWithheld) return 'it holds personal data that was erased while this node was no member'
    const isOpen = this.#init.isReturning() && this.#clean !== this.#init.serving()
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
    if (!version.isOpen()) return
    if (this.reason() === null) this.#finishUnlessChanging()
    else if (this.#checked !== version) {
      this.#checked = version
      void this.#check(version)
    }
  }

  close(): void {
    this.#alarm.cancel()
    this.#isClosed = true
  }

  async #check(version: QuerySupervisor): Promise<void> {
    try {
      const keys = await erasedKeysIn(version, askTimeoutMs)
      if (this.#missed === undefined || (version !== this.#missed.version && version !== this.#fresh))
        this.#missed = { version, keys: new Set(keys) }
      // With `hasNext`, its thread has failed to replace the old file.
      const isReplaced = version === this.#fresh && !version.reports.hasNext
      const isClean = keys.length === 0 || (isReplaced && this.#missed.keys.isDisjointFrom(new Set(keys)))
      this.#decide(version, isClean)
      // If every member waited for an operator, restarts would take the query out of service for nothing.
      if (!isClean && this.#init.isBlocked() && (await this.#init.isServedElsewhere(keys)))
        this.#decide(version, true)
    } catch (error) {
      // The status of the query says why it does not answer.
      if (!isGlynError(error)) throw error
    }
    if (!this.#isClosed && this.reason() !== null) this.#alarm.within(pollIntervalMs)
  }

  #decide(version: QuerySupervisor, mayAnswer: boolean): void {
    if (this.#isClosed || this.reason() === null || version !== this.#init.serving()) return
    if (!mayAnswer && this.#isWithheld) return
    this.#isWithheld = !mayAnswer
    this.#clean = mayAnswer ? version : undefined
    if (mayAnswer) this.#finishUnlessChanging()
    this.#init.onDecided(!mayAnswer)
  }

  #finishUnlessChanging(): void {
    if (this.#init.isReturning() && this.#init.isChanging()) return
    this.#init.onDone()
  }
}
