// Divides the work on a long list among turns of the event loop, so that commands and heartbeats are handled in between.
import type { Clock } from '../core/clock.ts'
import { nextTurn } from './waiting.ts'

/** A few milliseconds of work, at a microsecond or two per item. */
export const sliceLength = 2000

/** Null where no node shares the thread, as in a restore. The work then never waits. */
export type Turns = Pick<Clock, 'soon'> | null

/** Waits for the next turn between two slices. The list must not change meanwhile. */
export async function* slicesOf<Item>(
  items: readonly Item[],
  clock: Turns,
): AsyncGenerator<readonly Item[], void, undefined> {
  for (let start = 0; start < items.length; start += sliceLength) {
    if (start > 0 && clock !== null) await nextTurn(clock)
    yield items.slice(start, start + sliceLength)
  }
}
