// Limits the work that strangers start in one turn of the event loop, so that a burst cannot delay Raft's heartbeats.
import { nativeImmediate } from '../../time/native-timers.ts'

/** A heartbeat needs three turns to leave, so a turn must stay far below a third of the election timeout. */
const weightPerTurnMax = 64

interface Runnable {
  /** The CPU time of its start, compared to that of a request. */
  readonly weight: number
  run(): void
}

export class PacedStarts {
  readonly #postponed = new Set<Runnable>()
  #afterTurn: (() => void)[] = []
  #weight = 0
  #isScheduled = false

  /** Runs it at once, or in a later turn, in the order of arrival. */
  add(work: Runnable): void {
    if (this.#postponed.size === 0 && this.#fits(work)) work.run()
    else this.#postponed.add(work)
  }

  delete(work: Runnable): void {
    this.#postponed.delete(work)
  }

  afterTurn(action: () => void): void {
    this.#schedule()
    this.#afterTurn.push(action)
  }

  #fits({ weight }: Runnable): boolean {
    this.#schedule()
    this.#weight += weight
    return this.#weight <= weightPerTurnMax
  }

  #schedule(): void {
    if (!this.#isScheduled) nativeImmediate(() => this.#endTurn())
    this.#isScheduled = true
  }

  #endTurn(): void {
    const actions = this.#afterTurn
    this.#afterTurn = []
    this.#isScheduled = false
    this.#weight = 0
    for (const work of this.#postponed) {
      if (!this.#fits(work)) break
      this.#postponed.delete(work)
      work.run()
    }
    for (const action of actions) action()
  }
}
