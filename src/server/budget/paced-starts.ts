// Limits the requests of strangers that start in one turn of the event loop, so that a burst cannot delay Raft's heartbeats.
import { nativeImmediate } from '../../time/native-timers.ts'

const startsPerTurnMax = 256

interface Runnable {
  run(): void
}

export class PacedStarts {
  readonly #postponed = new Set<Runnable>()
  #afterTurn: (() => void)[] = []
  #started = 0
  #isScheduled = false

  /** Runs it at once, or in a later turn, in the order of arrival. */
  add(request: Runnable): void {
    this.#schedule()
    this.#started += 1
    if (this.#started > startsPerTurnMax || this.#postponed.size > 0) this.#postponed.add(request)
    else request.run()
  }

  delete(request: Runnable): void {
    this.#postponed.delete(request)
  }

  afterTurn(action: () => void): void {
    this.#schedule()
    this.#afterTurn.push(action)
  }

  #schedule(): void {
    if (!this.#isScheduled) nativeImmediate(() => this.#endTurn())
    this.#isScheduled = true
  }

  #endTurn(): void {
    const actions = this.#afterTurn
    this.#afterTurn = []
    this.#isScheduled = false
    this.#started = 0
    for (const request of this.#postponed) {
      this.#schedule()
      if (++this.#started > startsPerTurnMax) break
      this.#postponed.delete(request)
      request.run()
    }
    for (const action of actions) action()
  }
}
