// Sends the requests of one turn of the event loop to a query's thread in one message. Waking the thread costs more
// than a typical answer.
import type { ThreadHandle } from '../../../plugin/start-thread.ts'
import { packEvents } from '../packed-events.ts'
import type { ToRunner } from '../runner-messages.ts'

/** A full group is sent at once, so that the thread answers it while the main thread reads more requests. */
export const groupAsksMax = 16

/** Keeps the order of all messages: any other message is sent at once, behind the requests that wait. */
export function groupAsks(
  thread: ThreadHandle<readonly ToRunner[]>,
  soon: (action: () => void) => void,
): ThreadHandle<ToRunner> {
  let group: ToRunner[] = []
  const flush = (): void => {
    if (group.length === 0) return
    const messages = group
    group = []
    thread.post(messages)
  }
  return {
    post(message) {
      group.push(packEvents(message))
      if (message.type !== 'ask' || group.length === groupAsksMax) flush()
      else if (group.length === 1) soon(flush)
    },
    terminate: () => thread.terminate(),
  }
}
