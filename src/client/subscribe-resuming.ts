// An event stream that resumes after a lost connection. An HTTP connection delivers messages until it breaks, and a
// mesh request delivers one page. Both resume in the same way. This file also runs in browsers.
import type { NodeApi, Subscription } from '../api/node-api.ts'
import { type GlynError, hasCode, isGlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { checkEventFilter } from '../core/events/event-filter.ts'
import { type EventLocator, isBefore, parseEventId } from '../core/events/record.ts'
import { isArchiveFailure } from '../core/history/history-offloaded.ts'
import { interruptible } from '../time/interruptible.ts'
import { pause } from '../time/waiting.ts'
import { type ClientPlatform, retryCall } from './retry-policy.ts'

/** How long all nodes may be down, as during a restart, before the stream gives up. */
const reconnectMsDefault = 60_000
/** The delay between connections. It prevents a busy loop if they fail immediately. */
const gapMs = 100

/** A message from a connection. */
export interface StreamMessage {
  readonly event?: EventEnvelope
  /** The cursor to resume from after this message. Absent if it is unchanged. */
  readonly cursor?: string
  /** The identity of the history to which the cursors of this connection refer. Absent if it is unchanged or unknown. */
  readonly history?: string | undefined
  /** `until` is reached. */
  readonly isEnd?: true
}

export interface StreamSource {
  /**
   * Opens a connection after `from`: `start`, `now`, a token, or a message's cursor. The connection may end or fail at
   * any time. `history` is the identity that belongs to `from`.
   */
  open(
    from: string,
    signal: AbortSignal,
    history?: string,
  ): Promise<AsyncIterable<StreamMessage> | Iterable<StreamMessage>>
  /** How long to retry the first connection. At least one attempt is made. */
  readonly openMsMax: number
  /** How long to retry after a connection was lost. */
  readonly reconnectMsMax?: number
  isClosed(): boolean
}

export type SubscribeOptions = Parameters<NodeApi['subscribe']>[0]

/**
 * `NodeApi.subscribe` over connections that may be lost. Ends quietly when the signal aborts, and throws the reason
 * of `closed` when the client closes.
 */
export function subscribeResuming(
  clock: ClientPlatform['clock'],
  source: StreamSource,
  options: SubscribeOptions,
  closed?: AbortSignal,
): AsyncGenerator<EventEnvelope> & Subscription {
  const { filter = {} } = options
  let cursor: string = options.from
  let last: EventLocator | null = null
  /**
   * A token cannot show that the follower of one aggregate had reached the end before a regrouping, but its last event
   * can. Until a later event arrives, it reads from the start and keeps its old position.
   */
  let isRereading = false

  async function open(signal: AbortSignal): ReturnType<StreamSource['open']> {
    try {
      return await source.open(isRereading ? 'start' : cursor, signal, subscription.history)
    } catch (error) {
      const isBehind = hasCode(error, 'HISTORY_TRUNCATED') && Object(error.details).isBehind === true
      if (!isBehind || last === null || isRereading || (options.until ?? 'now') !== 'now') throw error
      isRereading = true
      return await open(signal)
    }
  }

  async function* read(signal: AbortSignal): AsyncGenerator<EventEnvelope> {
    checkEventFilter(filter)
    // Do not retry a missing key or archive. The node has already waited for it.
    const mayRetry = (error: GlynError): boolean =>
      error.retryable && !hasCode(error, 'KEY_UNAVAILABLE') && !isArchiveFailure(error) && !source.isClosed()
    let timeoutMs = source.openMsMax
    while (!signal.aborted) {
      const messages = await retryCall(clock, () => open(signal), {
        timeoutMs,
        signal,
        mayRetry,
      })
      timeoutMs = source.reconnectMsMax ?? reconnectMsDefault
      let { history } = subscription
      try {
        for await (const message of messages) {
          if (message.isEnd === true || signal.aborted) return
          history = message.history ?? history
          const { event } = message
          const locator = event && filter.aggregateId !== undefined ? parseEventId(event.id) : null
          if (isRereading && !(last && locator && isBefore(last, locator))) continue
          isRereading = false
          last = locator ?? last
          cursor = message.cursor ?? cursor
          subscription.history = history
          if (event !== undefined) yield event
        }
      } catch (error) {
        if (signal.aborted || !isGlynError(error) || !mayRetry(error)) throw error
        await pause(clock, gapMs, signal)
      }
    }
  }

  const subscription = Object.assign(interruptible(read, { signal: options.signal, closed }), {
    history: options.history,
    // Drop the part of the cursor that describes a partly delivered entry.
    token: () => (cursor === 'start' ? '' : (cursor.split('+')[0] ?? '')),
  })
  return subscription
}
