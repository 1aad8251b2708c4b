// Measures what a reader costs: the time for which it is busy, and the rate of its events. It needs no timer, and its
// memory is constant.
import type { Clock } from '../core/clock.ts'

/** The recent figures cover the current second and this many whole seconds before it. */
export const recentSeconds = 10
const slotCount = recentSeconds + 1

/** What a reader costs on one node. */
export interface ReaderCost {
  /** The time for which the reader has been working since the node started. Overlapping calls count once. */
  readonly busyMs: number
  /** The share of the last ten seconds in which the reader was working, from 0 to 1. */
  readonly busyShare: number
  /** The rate at which the reader has handled events in the last ten seconds. Events that it does not want are not counted. */
  readonly eventsPerSecond: number
}

export class WorkMeter {
  readonly #clock: Pick<Clock, 'now'>
  readonly #sinceMs: number
  /** A ring with one slot for each second since `#sinceMs`. It ends with `#second`. */
  readonly #slots = Array.from({ length: slotCount }, () => ({ busyMs: 0, events: 0 }))
  #second = 0
  #busyMs = 0
  /** The number of calls that have begun and not ended. */
  #running = 0
  /** While calls are running, their time is counted up to this moment. */
  #countedUntilMs = 0

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
    this.#sinceMs = clock.now()
  }

  /** Marks the start of a call. Each `begin` needs exactly one `end`. */
  begin(): void {
    this.#catchUp()
    this.#running += 1
  }

  /** Marks the end of a call that has handled this many events. A failed call has handled none. */
  end(events: number): void {
    this.#catchUp()
    this.#running -= 1
    this.#slotOf(this.#second).events += events
  }

  /** Times a call, which counts as this many events if it succeeds. */
  async time<Result>(events: number, call: () => Promise<Result> | undefined): Promise<Result | undefined> {
    let handled = 0
    this.begin()
    try {
      const result = await call()
      handled = events
      return result
    } finally {
      this.end(handled)
    }
  }

  /** Adds work that has just ended and was timed elsewhere, such as on another thread. */
  add({ busyMs, events }: { readonly busyMs: number; readonly events: number }): void {
    this.#countBusy(busyMs, this.#catchUp())
    this.#slotOf(this.#second).events += events
  }

  /** Includes the calls that are still running, so a call that hangs shows as busy. */
  read(): ReaderCost {
    const nowMs = this.#catchUp()
    // In the first second, a few events would otherwise look like a high rate.
    const spanMs = Math.max(1000, nowMs - this.#firstSecond * 1000)
    const recent = { busyMs: 0, events: 0 }
    for (const { busyMs, events } of this.#slots) {
      recent.busyMs += busyMs
      recent.events += events
    }
    return {
      busyMs: thousandths(this.#busyMs),
      busyShare: thousandths(Math.min(1, recent.busyMs / spanMs)),
      eventsPerSecond: thousandths((recent.events * 1000) / spanMs),
    }
  }

  get #firstSecond(): number {
    return Math.max(0, this.#second - recentSeconds)
  }

  #slotOf(second: number): { busyMs: number; events: number } {
    return this.#slots[second % slotCount] as { busyMs: number; events: number }
  }

  /** Clears the slots that have expired, and counts the time of running calls. Returns the time since `#sinceMs`. */
  #catchUp(): number {
    const nowMs = this.#clock.now() - this.#sinceMs
    const previous = this.#second
    this.#second = Math.floor(nowMs / 1000)
    for (let second = Math.max(previous + 1, this.#firstSecond); second <= this.#second; second += 1)
      Object.assign(this.#slotOf(second), { busyMs: 0, events: 0 })
    if (this.#running > 0) this.#countBusy(nowMs - this.#countedUntilMs, nowMs)
    this.#countedUntilMs = nowMs
    return nowMs
  }

  /** Spreads the time over the seconds in which it passed. */
  #countBusy(busyMs: number, nowMs: number): void {
    this.#busyMs += busyMs
    const fromMs = nowMs - busyMs
    const first = Math.max(this.#firstSecond, Math.floor(fromMs / 1000))
    for (let second = first; second <= this.#second; second += 1)
      this.#slotOf(second).busyMs += Math.min(nowMs, (second + 1) * 1000) - Math.max(fromMs, second * 1000)
  }
}

const thousandths = (value: number): number => Math.round(value * 1000) / 1000
