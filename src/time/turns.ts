// Time slices for streams on the main thread. Readers that always want more would monopolize it, and so would a crowd
// that one change wakes: leaderships are lost, and commands wait for seconds. Streams therefore share one short slice,
// and resume in small groups. Whatever wakes many streams at once must do so through `add`.

import type { Clock } from '../core/clock.ts'
import type { ReadBudget } from './read-budget.ts'

const turnMsMax = 0.5
/**
 * The pause between slices while commands are in flight. A command needs several event loop turns, and no reader should
 * delay them.
 */
const pauseMs = 4
/**
 * The number of streams that resume together. Their work happens in later promise callbacks, so it can be timed only
 * after the whole group. An update costs a stream 25 to 70 µs.
 */
const groupStreamsMax = 8

export interface Turns {
  isOver(): boolean
  /**
   * Calls `resume` after other work has had its turn, in the order of arrival. It must not throw. A function that
   * already waits keeps its place, so the number of streams bounds the queue. `weight` counts it as that many streams.
   */
  add(resume: () => void, weight?: number): void
  /** Resolves after other work has had its turn. Waiters resume in the order in which they arrived. */
  next(): Promise<void>
  /** For a reader that is far behind. It waits for the node's read budget instead, and then begins a slice. */
  nextOldPage(): Promise<void>
}

/**
 * `isBusy` returns whether commands are in flight. Without a budget, old pages use the slices too, and each group
 * gets a turn of the event loop.
 */
export function createTurns(
  clock: Pick<Clock, 'now' | 'after'> & { soon(action: () => void): void },
  isBusy: () => boolean = () => false,
  budget?: ReadBudget,
): Turns {
  let beganMs = clock.now()
  const waiting = new Map<() => void, number>()
  let isScheduled = false

  function schedule(): void {
    isScheduled = waiting.size > 0
    if (!isScheduled) return
    if (isBusy()) clock.after(pauseMs, resumeRound)
    else clock.soon(resumeRound)
  }

  /** Resumes the current waiters. One that arrives meanwhile waits for the next round. */
  async function resumeRound(): Promise<void> {
    let room = groupStreamsMax
    for (const [resume, weight] of waiting.entries().take(waiting.size)) {
      if (room <= 0) {
        await (budget?.nextPage('awaited') ?? new Promise<void>(resolve => clock.soon(resolve)))
        room = groupStreamsMax
      }
      room -= weight
      beganMs = clock.now()
      waiting.delete(resume)
      resume()
    }
    schedule()
  }

  const turns: Turns = {
    isOver: () => clock.now() - beganMs >= turnMsMax,
    add(resume, weight = 1) {
      waiting.set(resume, weight)
      if (!isScheduled) schedule()
    },
    next: () => new Promise(resolve => turns.add(resolve)),
    async nextOldPage() {
      if (budget === undefined) return turns.isOver() ? await turns.next() : undefined
      await budget.nextPage('background')
      beganMs = clock.now()
    },
  }
  return turns
}
