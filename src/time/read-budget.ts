// Shares the main thread between commands and everything that reads history. A reader asks before each page, and holds
// nothing afterwards: it is charged for the time until it next waits, whether for a key, a peer or the next page.
import type { Clock } from '../core/clock.ts'
import { type Urgency, UrgencyQueue } from './urgency-queue.ts'

/** A reader that lags by at most this many entries of a partition counts as live, and does not wait for the budget. */
export const liveEntriesMax = 200

/** The reading time in one turn of the event loop while no command is pending. A command that arrives waits this long. */
const idleSliceMs = 1
/** While commands are pending, readers earn this much time for each millisecond that they leave to other work. */
const earnedPerMs = 0.5
/** The limit on both the time that readers can save up and the time that they can owe. */
const creditMsMax = 8
/** The least charge for a page. It also paces readers on virtual time, where reading takes no time. */
const pageMsMin = 0.125
const pagesPerTurnMax = 16
/** A reader that asks again at once gets this many pages in a row, because they often lie in one compressed block. */
const streakMax = 8
const pollIntervalMs = 1

export interface ReadBudget {
  /** Resolves when the caller may read and process one page, which should take about a millisecond. Never rejects. */
  nextPage(urgency: Urgency): Promise<void>
}

/** `isBusy` returns whether commands are pending. */
export function createReadBudget(clock: Clock, isBusy: () => boolean): ReadBudget {
  const queue = new UrgencyQueue()
  /** `reading` lasts from the grant of a page until its reader waits again. Invariant: nobody waits while `idle`. */
  let state: 'idle' | 'scheduled' | 'reading' = 'idle'
  let creditMs = 0
  /** The time up to which `creditMs` is settled. */
  let settledMs = clock.now()
  const streaks = { awaited: 0, background: 0 }

  function takeElapsedMs(): number {
    const sinceMs = settledMs
    settledMs = clock.now()
    return settledMs - sinceMs
  }

  function earn(): void {
    const earnedMs = takeElapsedMs() * earnedPerMs
    creditMs = isBusy() ? Math.min(creditMsMax, creditMs + earnedMs) : idleSliceMs
  }

  function charge(): void {
    if (state !== 'reading') return
    creditMs = Math.max(-creditMsMax, creditMs - Math.max(pageMsMin, takeElapsedMs()))
    state = 'scheduled'
  }

  function grant(): void {
    charge()
    if (creditMs > 0 && queue.resumeNext()) state = 'reading'
  }

  /** These callbacks run in one turn, and only the continuations of a granted reader run between two of them. */
  function scheduleSlice(): void {
    state = 'scheduled'
    clock.soon(earn)
    for (let page = 0; page < pagesPerTurnMax; page += 1) clock.soon(grant)
    clock.soon(endSlice)
  }

  function endSlice(): void {
    charge()
    if (queue.isEmpty) state = 'idle'
    else if (isBusy()) clock.after(pollIntervalMs, scheduleSlice)
    // In the spare turn, a request that has just arrived becomes a pending command.
    else clock.soon(scheduleSlice)
  }

  return {
    nextPage(urgency) {
      if (state === 'idle') scheduleSlice()
      if (state !== 'reading') return queue.wait(urgency)
      streaks[urgency] = (streaks[urgency] + 1) % streakMax
      return queue.wait(urgency, { isFirst: streaks[urgency] > 0 })
    },
  }
}
