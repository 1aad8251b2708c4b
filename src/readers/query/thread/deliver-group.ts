// Delivers a group of messages from the host as if each had arrived separately.
import type { ToRunner } from '../runner-messages.ts'

/**
 * Delivers each message after the microtasks of the previous one. An answer that waits for nothing else has then ended
 * before the next one begins, so it is not blamed if the next one hangs. No timer and no other group runs in between.
 */
export function deliverGroup(
  group: readonly ToRunner[],
  listener: (message: ToRunner) => void,
  index = 0,
): void {
  const message = group[index]
  if (message === undefined) return
  listener(message)
  // A tick that a microtask schedules runs after all microtasks.
  if (index + 1 < group.length)
    queueMicrotask(() => process.nextTick(deliverGroup, group, listener, index + 1))
}
