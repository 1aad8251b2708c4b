// Lets a reader that is behind in a partition read as many entries as are committed meanwhile, outside the read budget.
// Live delivery would have cost as much. Only the gain is paid for, so the lag shrinks under any load.
import type { Clock } from '../core/clock.ts'
import { liveEntriesMax } from './read-budget.ts'

/** The commits during a longer break between two reads, such as a pause or an outage, only add to the backlog. */
const breakMs = 1000

export class KeepPace {
  readonly #clock: Pick<Clock, 'now'>
  #freeEntries = 0
  #head = 0
  #readAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** Returns whether the next page is free. Call it before each read. */
  isFree(head: number): boolean {
    const isContinued = this.#clock.now() - this.#readAtMs < breakMs
    this.#freeEntries = isContinued ? this.#freeEntries + head - this.#head : 0
    this.#head = head
    return this.#freeEntries >= liveEntriesMax
  }

  /** Call it after each read, with the number of entries that were read outside the budget. */
  didRead(freeEntries: number): void {
    this.#freeEntries = Math.max(0, this.#freeEntries - freeEntries)
    this.#readAtMs = this.#clock.now()
  }
}
