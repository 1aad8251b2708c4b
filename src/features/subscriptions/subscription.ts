// Exposes a feed as an async iterable of single events that reports its position.
import type { EventEnvelope } from '../../core/events/event.ts'
import { parseCursor } from '../../core/history/event-cursor.ts'
import { formatToken, parseToken } from '../../core/history/token.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { FeedBatch } from '../../pubsub/feed-batch.ts'
import { copyEnvelope } from '../../store/event-envelope.ts'
import { createTurns } from '../../time/turns.ts'
import { type FollowInit, followFeed } from './follow-feed.ts'

/** `token` and `history` behave as in `Subscription`. */
export type FeedSubscription = AsyncGenerator<EventEnvelope, void, undefined> & {
  token(): string
  readonly history: string | undefined
  batches(): AsyncIterable<FeedBatch>
}

type Answer = IteratorResult<EventEnvelope, void>

/**
 * Iterates over `followFeed` event by event. The iterator is written by hand, because a thousand async generators cost
 * more than the events that they deliver. Buffered events are returned immediately.
 */
export function subscribeToFeed(feed: Feed, init: FollowInit): FeedSubscription {
  const { signal, closed, turns = createTurns(init.clock) } = init
  const batches = followFeed(feed, { ...init, turns })
  let batch: FeedBatch | undefined
  /** The number of events delivered from the batch. */
  let count = 0
  /** True once the batch is consumed, including filtered events after its last delivered one. */
  let isPassed = false
  let isClosed = false
  /** The pending `next` call that later calls queue behind. */
  let last: Promise<Answer> | undefined

  function take(): Answer | undefined {
    const event = batch?.events[count]
    if (event === undefined || isClosed || signal?.aborted === true || closed?.aborted === true)
      return undefined
    count += 1
    return { value: batch?.isShared === true ? copyEnvelope(event) : event, done: false }
  }

  async function wait(): Promise<Answer> {
    for (;;) {
      if (turns.isOver()) await turns.next()
      const answer = take()
      if (answer !== undefined) return answer
      isPassed = count === batch?.events.length
      const next = await batches.next()
      if (next.done === true) return next
      batch = next.value
      count = 0
      isPassed = false
    }
  }

  const subscription: FeedSubscription = {
    next() {
      const answer = last === undefined && !turns.isOver() ? take() : undefined
      if (answer !== undefined) return Promise.resolve(answer)
      const waiting = last === undefined ? wait() : last.then(wait, wait)
      last = waiting
      const forget = (): void => {
        if (last === waiting) last = undefined
      }
      waiting.then(forget, forget)
      return waiting
    },
    async return() {
      isClosed = true
      await batches.return()
      return { value: undefined, done: true }
    },
    async throw(error) {
      isClosed = true
      await batches.throw(error)
      return { value: undefined, done: true }
    },
    [Symbol.asyncIterator]: () => subscription,
    async [Symbol.asyncDispose]() {
      await subscription.return()
    },
    batches: () => batches,
    get history() {
      return batches.history()
    },
    token() {
      if (batch === undefined) return batches.start
      if (isPassed) return `${formatToken(batch.after)}${batch.order}`
      const position = batch.places[count - 1]
      // Exclude an entry that is only partly delivered.
      const whole = position === undefined ? batch.before : parseToken(parseCursor(position).token)
      return `${formatToken(whole)}${batch.order}`
    },
  }
  return subscription
}
