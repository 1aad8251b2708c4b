// Lets the other partitions wait for a failing event, so that a brief fault causes no late entry.

import type { Cancel, Clock } from '../../../core/clock.ts'
import { unavailableWaitMs } from '../../../core/history/causal-order.ts'

/**
 * After a wait in vain, the next one needs this long without a failure, which exceeds the longest backoff. A query whose
 * events keep failing has late entries anyway, and would otherwise handle only one of them per wait.
 */
const calmMs = 30_000

export interface FailureWaitInit extends Pick<Clock, 'after' | 'now'> {
  /** The number of attempts before an entry is parked, or Infinity. */
  readonly attemptsMax: number
  positionOf(partition: number): number
  /** Called when the time is up. */
  onDue(): void
}

interface Wait {
  readonly partition: number
  readonly position: number
  readonly cancel: Cancel
  failures: number
}

export class FailureWait {
  readonly #init: FailureWaitInit
  #wait: Wait | undefined
  #calmAtMs = Number.NEGATIVE_INFINITY

  constructor(init: FailureWaitInit) {
    this.#init = init
  }

  /** The partition whose next entry nothing may overtake yet. */
  get partition(): number | undefined {
    const wait = this.#wait
    return wait && this.#init.positionOf(wait.partition) === wait.position ? wait.partition : undefined
  }

  /** Call this at each failure of the partition's next entry. */
  failed(partition: number): void {
    const { now, attemptsMax } = this.#init
    if (now() >= this.#calmAtMs) {
      const wait = (this.partition === partition ? this.#wait : undefined) ?? this.#begin(partition)
      wait.failures += 1
      // The entry may need a later one, so the others pass before the last attempt.
      if (wait.failures < attemptsMax - 1) return
    }
    this.#giveUp()
  }

  cancel(): void {
    this.#wait?.cancel()
    this.#wait = undefined
  }

  #begin(partition: number): Wait {
    const { after, positionOf, onDue } = this.#init
    this.cancel()
    const cancel = after(unavailableWaitMs, () => {
      if (this.partition === undefined) return
      this.#giveUp()
      onDue()
    })
    this.#wait = { partition, position: positionOf(partition), cancel, failures: 0 }
    return this.#wait
  }

  #giveUp(): void {
    this.cancel()
    this.#calmAtMs = this.#init.now() + calmMs
  }
}
