// Delivers published messages to the runner of one query. Delivery is at most once, and messages beyond the limits are
// dropped.
import type { Clock } from '../../../core/clock.ts'
import type { QueryMessage } from '../../../core/events/query-message.ts'
import type { Log } from '../../../core/log.ts'
import type { MessageCounts } from '../query.ts'
import type { QueryLimits } from '../query-limits.ts'
import type { FromRunner, ToRunner } from '../runner-messages.ts'

/** The minimum interval between two warnings of the same kind. */
const warnIntervalMs = 10_000

export interface MessageQueueInit {
  readonly clock: Clock
  readonly log: Log
  readonly limits: Pick<QueryLimits, 'messagesMax' | 'messageBytesMax'>
  /** The log fields of the query. */
  fields(): { readonly query: string; readonly file: string | null }
  post(message: ToRunner): void
}

export interface MessageQueue {
  /** Sets whether the query has an `onMessage`, which is known once the query is loaded. */
  setWanted(isWanted: boolean): void
  /** Sends the message, or drops and counts it. */
  deliver(message: QueryMessage, options: { readonly isPaused: boolean }): void
  /** Records that the runner has finished a message. */
  settle(done: Extract<FromRunner, { type: 'message-done' }>): void
  /** Call this when the runner can accept messages. */
  open(): void
  /** Call this when the runner has exited. Its unfinished messages count as dropped. */
  close(): void
  /** Returns null if the query has no `onMessage`. */
  counts(): MessageCounts | null
}

export function createMessageQueue(init: MessageQueueInit): MessageQueue {
  const { clock, log, limits } = init
  /** The size of each message in flight, by id. */
  const inFlight = new Map<number, number>()
  let bytesInFlight = 0
  let isWanted = false
  let isOpen = false
  let lastId = 0
  let handled = 0
  let failed = 0
  let dropped = 0
  let droppedUnreported = 0
  let dropReportedAt = Number.NEGATIVE_INFINITY
  let failureReportedAt = Number.NEGATIVE_INFINITY

  /** Drops come in bursts, so they share one warning. The last drops of a burst are reported with the next warning. */
  function drop(count: number, { isFull }: { readonly isFull: boolean }): void {
    dropped += count
    droppedUnreported += count
    if (clock.now() - dropReportedAt < warnIntervalMs) return
    dropReportedAt = clock.now()
    const { query } = init.fields()
    const why = isFull ? `its queue of ${limits.messagesMax} messages is full` : 'it is not running'
    const text = `query ${query}: ${droppedUnreported} messages were dropped, because ${why}`
    log.warn({ ...init.fields(), dropped: droppedUnreported }, text)
    droppedUnreported = 0
  }

  return {
    setWanted(wanted) {
      isWanted = wanted
    },
    deliver(message, { isPaused }) {
      if (!isWanted) return
      const text = JSON.stringify(message)
      const isFull =
        inFlight.size >= limits.messagesMax || bytesInFlight + text.length > limits.messageBytesMax
      if (!isOpen || isPaused || isFull) return drop(1, { isFull })
      lastId += 1
      inFlight.set(lastId, text.length)
      bytesInFlight += text.length
      init.post({ type: 'message', id: lastId, message: text })
    },
    settle({ id, isRepeated, error }) {
      const bytes = inFlight.get(id)
      if (bytes === undefined) return
      inFlight.delete(id)
      bytesInFlight -= bytes
      if (error === null) {
        if (!isRepeated) handled += 1
        return
      }
      failed += 1
      if (clock.now() - failureReportedAt < warnIntervalMs) return
      failureReportedAt = clock.now()
      const { query } = init.fields()
      log.warn({ ...init.fields(), stack: error.stack }, `query ${query}: onMessage failed: ${error.message}`)
    },
    open() {
      isOpen = true
    },
    close() {
      isOpen = false
      if (inFlight.size > 0) drop(inFlight.size, { isFull: false })
      inFlight.clear()
      bytesInFlight = 0
    },
    counts: () => (isWanted ? { handled, failed, dropped } : null),
  }
}
