// Decides when a new read model is complete. Until then it is marked as building, and answers only callers that accept
// a partial answer.

import type { Clock } from '../../../core/clock.ts'
import { messageOf } from '../../../core/errors.ts'
import { counted } from '../../../core/text/counted.ts'
import { pause } from '../../../time/waiting.ts'
import type { EventSource, IncompleteReadModel } from '../query.ts'
import type { BuildingMark } from '../thread/read-model/building-mark.ts'
import type { ParkedCounts } from '../thread/read-model/parked-entries.ts'
import type { QueryProgress } from './query-progress.ts'

/**
 * Under load a query never has a lag of zero, so it chases a snapshot of the heads. If that takes longer than this, the
 * heads are no longer current, and the leaders are asked again.
 */
const currentForMs = 2000
const retryDelayMs = 500

export interface QueryCompletionInit {
  readonly source: Pick<EventSource, 'heads' | 'currentHeads'>
  readonly progress: Pick<QueryProgress, 'checkpointOf' | 'done'>
  readonly clock: Clock
  parked(): ParkedCounts
  /** The number of parked entries in the read model that this one is built alongside, or null if there is none. */
  parkedAlongside(): number | null
  whyWithheld(): string | null
  onComplete(): void
}

export class QueryCompletion {
  readonly #init: QueryCompletionInit
  #mark: BuildingMark | null = null
  #markedAtMs: number
  /** Defined while the query is chasing the heads. */
  #chase: AbortController | undefined
  #target: { readonly heads: ReadonlyMap<number, number>; readonly atMs: number } | undefined
  #headsError: string | undefined
  #hasCaughtUp = false
  #isSeeding = false

  constructor(init: QueryCompletionInit) {
    this.#init = init
    this.#markedAtMs = init.clock.now()
  }

  /** False until a read model was opened. */
  get isBuilding(): boolean {
    return this.#mark !== null
  }

  /** Records the mark of a newly opened read model. */
  open(mark: BuildingMark | null): void {
    this.stop()
    if (this.#mark === null) this.#markedAtMs = this.#init.clock.now()
    this.#mark = mark
    this.#hasCaughtUp = false
  }

  /** A read model is also incomplete while it is copied from another member, so that clients fail over. */
  setSeeding(isSeeding: boolean): void {
    this.#isSeeding = isSeeding
    if (isSeeding) this.#markedAtMs = this.#init.clock.now()
  }

  /** Starts to chase the heads. A version that is built alongside another one chases that version instead. */
  start(): void {
    if (this.#mark === null) return
    this.#chase = new AbortController()
    void this.#aim(this.#chase.signal)
  }

  stop(): void {
    this.#chase?.abort()
    this.#chase = undefined
    this.#target = undefined
  }

  /** Call this when the positions or the parked counts have changed. */
  check(): void {
    if (this.#chase === undefined) return
    const target = this.#target
    if (target !== undefined && this.#hasReached(target.heads)) {
      this.#target = undefined
      if (this.#init.clock.now() - target.atMs <= currentForMs) this.#hasCaughtUp = true
      else void this.#aim(this.#chase.signal)
    }
    if (this.#hasCaughtUp && !this.hasTooManyParked()) this.complete()
  }

  complete(): void {
    if (this.#mark === null) return
    this.stop()
    this.#mark = null
    this.#init.onComplete()
  }

  /** The number of parked entries that a replacement for this read model may have. Null if any number is allowed. */
  parkedAllowed(): number | null {
    if (this.#mark === null) return this.#init.parked().failed
    const known = [this.#mark.parkedAllowed, this.#init.parkedAlongside()].filter(count => count !== null)
    return known.length === 0 ? null : Math.max(...known)
  }

  /** Whether the read model lacks events that the one it replaces has handled. */
  hasTooManyParked(): boolean {
    const allowed = this.#mark === null ? null : this.parkedAllowed()
    const { failed, held } = this.#init.parked()
    // Held entries without a failed one have just been released, and are being handled.
    return allowed !== null && (failed > allowed || (failed === 0 && held > 0))
  }

  /** Explains `hasTooManyParked`. */
  describeParked(): string {
    return `it has parked ${counted(this.#init.parked().failed, 'entry', 'entries')}, while the read model that it replaces has parked ${this.parkedAllowed()}`
  }

  /** Returns null if the read model is complete, and is not withheld. */
  describe(): IncompleteReadModel | null {
    const reason = this.#mark === null && !this.#isSeeding ? this.#init.whyWithheld() : this.#reason()
    if (reason === null) return null
    const forMs = Math.round(this.#init.clock.now() - this.#markedAtMs)
    return { progress: this.#init.progress.done(), reason, forMs }
  }

  #reason(): string {
    if (this.#isSeeding) return 'it is being copied from another member'
    if (this.hasTooManyParked()) return this.describeParked()
    const { done, total } = this.#init.progress.done()
    if (done < total || this.#chase === undefined) return `it has processed ${done} of ${total} entries`
    const why = this.#headsError === undefined ? '' : `: ${this.#headsError}`
    return `it is waiting for the leaders of the partitions to report their last entries${why}`
  }

  /** Asks for the current heads until they are known, and makes them the target. */
  async #aim(signal: AbortSignal): Promise<void> {
    const { source, clock } = this.#init
    while (!signal.aborted) {
      let heads: ReadonlyMap<number, number>
      try {
        heads = source.currentHeads === undefined ? source.heads() : await source.currentHeads()
      } catch (error) {
        // The status and the errors of waiting requests report it.
        this.#headsError = messageOf(error)
        await pause(clock, retryDelayMs, signal)
        continue
      }
      if (signal.aborted) return
      this.#headsError = undefined
      this.#target = { heads, atMs: clock.now() }
      this.check()
      return
    }
  }

  #hasReached(target: ReadonlyMap<number, number>): boolean {
    const { progress } = this.#init
    for (const [partition, index] of target) if (progress.checkpointOf(partition) < index) return false
    return true
  }
}
