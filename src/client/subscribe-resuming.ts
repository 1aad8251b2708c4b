// A stream of events that goes on where it was when its connection is lost. Over HTTP a connection brings messages until it breaks,
// over the mesh one page; what happens between two of them is the same.
import type { NodeApi, Subscription } from '../api/node-api.ts'
import { type GlynError, hasCode, isGlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/event.ts'
import { checkEventFilter, isOfAggregate } from '../core/event-filter.ts'
import { isArchiveFailure } from '../core/history-elsewhere.ts'
import { systemClock } from '../platform/system-clock.ts'
import { pause } from '../time/waiting.ts'
import { callRetrying } from './retrying.ts'

/** How long all nodes may be away, for a restart for instance, before a stream gives up. */
const resumeMsMax = 60_000
/** Between two connections: one that is lost at once would be opened again at full speed. */
const gapMs = 100

/** What a connection brings. */
export interface StreamMessage {
  readonly event?: EventEnvelope
  /** Where to go on after this message; left out when that is where it was before. */
  readonly place?: string
  /** `until` is reached. */
  readonly isEnd?: true
}

export interface StreamSource {
  /** Begins after a place: `start`, `now`, a token, or what a message said. What it brings may end, or fail, at any time. */
  open(from: string, signal: AbortSignal): Promise<AsyncIterable<StreamMessage> | Iterable<StreamMessage>>
  /** The first connection is an error after this long, and an attempt is made in any case. */
  readonly openMsMax: number
  isClosed(): boolean
}

export type SubscribeOptions = Parameters<NodeApi['subscribe']>[0]

/** `NodeApi.subscribe` over connections that may be lost. Ends quietly when the signal aborts. */
export function subscribeResuming(
  source: StreamSource,
  options: SubscribeOptions,
): AsyncGenerator<EventEnvelope> & Subscription {
  const { filter = {}, signal = new AbortController().signal } = options
  let place: string = options.from

  async function* read(): AsyncGenerator<EventEnvelope> {
    checkEventFilter(filter)
    // A key, or the archive, was waited for before anybody said that it is missing.
    const mayRetry = (error: GlynError): boolean =>
      error.retryable && !hasCode(error, 'KEY_UNAVAILABLE') && !isArchiveFailure(error) && !source.isClosed()
    let timeoutMs = source.openMsMax
    while (!signal.aborted) {
      const messages = await callRetrying(() => source.open(place, signal), { timeoutMs, signal, mayRetry })
      timeoutMs = resumeMsMax
      try {
        for await (const message of messages) {
          if (message.isEnd === true || signal.aborted) return
          place = message.place ?? place
          const { event } = message
          // Nodes of 0.1.0 know types only.
          if (event !== undefined && isOfAggregate(filter, toSequence(event))) yield event
        }
      } catch (error) {
        if (signal.aborted || !isGlynError(error) || !mayRetry(error)) throw error
        await pause(systemClock, gapMs, signal)
      }
    }
  }

  async function* quietly(): AsyncGenerator<EventEnvelope> {
    try {
      yield* read()
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  return Object.assign(quietly(), {
    // Without the entry that it may be in the middle of.
    token: () => (place === 'start' ? '' : (place.split('+')[0] ?? '')),
  })
}

const toSequence = ({ aggregate, sequence }: EventEnvelope) => ({ aggregateId: aggregate.id, sequence })
