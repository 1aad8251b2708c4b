// One named consumer in one partition, on its leader. It hands out events under a lease, and no more until they are
// done, have failed or the lease has expired. Events are therefore handled in order, however many clients pull. Handled
// events advance the consumer's checkpoint, as for a handler. An event that fails too often is parked along with the
// later events of its aggregate, while other aggregates continue.
//
// `consumer-reader.ts` selects the next events, `leases.ts` tracks the lease, `retries.ts` tracks the last failure, and
// `parked-events.ts` keeps the parked events. This file decides what a pull, a result or an expiry does to them.

import type { Metadata } from '../../core/aggregate/command.ts'
import { runningTime } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { isReadablePersonal } from '../../core/events/personal-fields.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import { createErrorMemory, type LastError, toOwnErrorText } from '../../plugin/error-text.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { createOneAtATime } from '../../time/waiting.ts'
import { blame, retryDelayMs } from '../blame.ts'
import {
  createParkedEvents,
  type FailingEvent,
  isSameAggregateKey,
  keyOf,
  type ParkedEvent,
  type ParkedEvents,
  type ParkedOwner,
  parkedMax,
} from '../dead-letters/parked-events.ts'
import { erasedReason } from '../dead-letters/reasons.ts'
import { withRestore } from '../reactions/restores.ts'
import { isHalted, isSealed, stopPollMs } from '../reactions/write-stop.ts'
import { consumerKey, type StoredConsumer } from './consumer.ts'
import type { ConsumerReaderInit } from './consumer-reader.ts'
import { type ConsumerBatch, createConsumerReader } from './consumer-reader.ts'
import type { ConsumerRoute } from './consumer-route.ts'
import { countThrough, indexInLease, type Lease, Leases } from './leases.ts'
import { createOrderedConsumerReader } from './ordered-consumer.ts'
import { Retries } from './retries.ts'

/** The delay before a failed read is retried. */
const readRetryMs = 1000

export interface PullOptions {
  /** The maximum number of events. The events of one command are never split, even if they exceed it. */
  readonly max: number
  readonly leaseMs: number
}

/** Leased events, all from one partition. */
export interface Pulled {
  /** The lease id: `<partition>.<term>.<generation>.<number>`. */
  readonly lease: string
  readonly leaseMs: number
  /** The attempt number of the first event, counted from 1 by this leader. */
  readonly attempt: number
  readonly rows: readonly StoredEvent[]
}

/** The result that a client reports for a lease. Events are named by id. */
export type Settlement =
  /** All events are done, or those up to `through`, in which case the lease is renewed for the rest. */
  | { readonly type: 'ack'; readonly through?: string | undefined }
  /**
   * The events before `event` are done; it defaults to the first. It failed with `error`, or was not started if there
   * is none.
   */
  | { readonly type: 'nack'; readonly event?: string | undefined; readonly error?: string | undefined }
  | { readonly type: 'extend'; readonly leaseMs: number }

export interface ConsumerPartitionStatus {
  /** The number of unhandled entries, counted from the first that the consumer wants. */
  readonly lag: number
  /**
   * The index up to which each partition is handled or skipped. It is null until the checkpoint and the parked events
   * are loaded. For a globally ordered consumer, the reading partition reports all positions and the others report
   * none.
   */
  readonly places: Positions | null
  /** True while it has finished entries beyond `places`, after a regrouping. */
  readonly hasMarks: boolean
  /** The age of the oldest unhandled event, or 0 if there is none. */
  readonly lagMs: number
  readonly isLeased: boolean
  /** True while a failed event is being retried. */
  readonly isRetrying: boolean
  readonly parked: number
  /** The time since a client last pulled here, or since this node became leader. */
  readonly silentMs: number
  readonly lastError: LastError | null
}

export interface ConsumerPartition extends ParkedOwner {
  readonly consumer: StoredConsumer
  /**
   * Returns when a pull is next worthwhile, by the clock's `now`: 0 for at once, or infinity if nothing is expected.
   */
  poll(): Promise<number>
  /** Returns undefined if there are no events or the partition is leased. Never rejects. */
  pull(options: PullOptions): Promise<Pulled | undefined>
  /**
   * Resolves when the result is durable. Throws LEASE_ENDED, OUTCOME_UNKNOWN, or INVALID_ARGUMENT for an event outside
   * the lease.
   */
  settle(lease: string, settlement: Settlement): Promise<void>
  /**
   * Records that a projection has committed everything up to this index, and why it is failing, if it is. The position
   * never moves back. Throws OUTCOME_UNKNOWN.
   */
  recordProgress(index: number, error: string | undefined): Promise<void>
  status(): Promise<ConsumerPartitionStatus>
  isLeased(): boolean
  /** Ends the lease for a stop of writes, without counting an attempt. Returns the events that may be repeated. */
  interrupt(): Promise<readonly string[]>
}

interface ConsumerPartitionInit extends Omit<ConsumerReaderInit, 'parked'> {
  readonly term: number
  /** It calls `onChange` for new events. A consumer in the global order does not use it, and is polled after commits. */
  readonly route: Pick<ConsumerRoute, 'watch' | 'skip'>
  /** Called when the result of `poll` may have changed. */
  readonly onChange: () => void
}

export function createConsumerPartition(init: ConsumerPartitionInit): ConsumerPartition {
  const { consumer, partition, term, environment, signal, onChange } = init
  const { clock, log } = environment
  // Leases and backoffs also run out during time that a test cluster skips.
  const now = (): number => runningTime(clock)
  const toClockTime = (atMs: number): number => atMs - (clock.skips?.totalMs() ?? 0)
  const key = consumerKey(consumer)
  const { all } = environment
  const ordered =
    consumer.order === undefined || all === undefined
      ? undefined
      : createOrderedConsumerReader({ ...init, all, known: init.positions, parked: () => parked })
  const parked: ParkedEvents = createParkedEvents({
    environment: ordered === undefined ? environment : { ...environment, store: ordered.store },
    listId: { owner: key, partition },
    term,
  })
  const partitionReader = createConsumerReader({ ...init, parked })
  const reader = ordered ?? partitionReader
  const turns = createOneAtATime()
  const lastError = createErrorMemory(clock)
  /** The key of the personal data that an error may quote. */
  const quoted = new WeakMap<LastError, string>()
  const leases = new Leases(`${partition}.${term}.${consumer.generation}`, clock)
  const retries = new Retries(clock)
  let lastPullMs = now()
  let isOpen = false
  let isProjectionFailing = false
  let isPollDeferred = false
  /** The finished events of an entry whose other events are not. The position cannot pass them. */
  let doneInEntry: readonly StoredEvent[] = []

  const isHeld = (): boolean => isHalted(init) || environment.areCallsPaused?.() === true

  async function open(): Promise<void> {
    if (isOpen) return
    await parked.open()
    await reader.open()
    isOpen = true
  }

  async function take({ max, leaseMs }: PullOptions): Promise<Pulled | undefined> {
    if (retries.isWaiting || isHeld()) return undefined
    await open()
    await endLease()
    if (leases.current !== undefined || retries.isWaiting) return undefined
    const found = await reader.find(max)
    const first = found?.rows[0]
    if (found === undefined || first === undefined || signal.aborted || isHalted(init)) return undefined
    const { name } = leases.grant(found, leaseMs)
    return {
      lease: name,
      leaseMs,
      attempt: retries.attemptsAt(first, found) + 1,
      rows: found.rows.map(toHandOut),
    }
  }

  /** Adds the restore number, which the client needs for its idempotency key. */
  function toHandOut(row: StoredEvent): StoredEvent {
    const restore = reader.restoreBefore(row)
    if (restore === undefined) return row
    const metadata = withRestore(JSON.parse(row.metadata) as Metadata, restore)
    return { ...row, metadata: JSON.stringify(metadata) }
  }

  /** Ends the lease if it has expired. */
  async function endLease(): Promise<void> {
    const ended = leases.takeExpired()
    const first = ended?.rows[0]
    if (ended === undefined || first === undefined) return
    if (ended.rows.length > 1) reportExpiry(ended)
    if (blame(ended.rows.length).next === 'singly') reader.suspect(ended)
    else await fail(first, ended, `it was not acknowledged within the lease of ${ended.leaseMs} ms`)
  }

  /** No event counts as failed, but the worker may have handled some of them, so the operator must learn of it. */
  function reportExpiry(ended: Lease): void {
    const message = `a lease of ${ended.leaseMs} ms expired with ${ended.rows.length} unacknowledged events, which are redelivered. If the worker is still running, it must acknowledge sooner, or extend the lease`
    lastError.remember({ message, stack: null })
    const fields = { consumer: consumer.name, partition }
    throttledLog(log, clock, `${key}: lease expired`).warn(fields, `${key}: ${message}`)
  }

  /**
   * Retries the event after a backoff, or parks it. A previously parked event is parked again at once, because an
   * operator is already dealing with it.
   */
  async function fail(
    row: StoredEvent,
    { released }: Pick<ConsumerBatch, 'released'>,
    message: string,
  ): Promise<void> {
    if (isHalted(init)) return
    const event = eventIdOf(row)
    const before = retries.attemptsAt(row, { released })
    const policy = { onError: 'park', attemptsMax: consumer.maxAttempts, attempts: before } as const
    const { next, attempts } = blame(1, policy)
    if (released !== undefined) return await parked.park(row, { message, attempts })
    const error = lastError.remember({ message, stack: null })
    if (isReadablePersonal(row)) quoted.set(error, row.key)
    const text = `${key}: event ${event}: ${message}`
    const fields = { consumer: consumer.name, partition, index: row.index, attempt: attempts }
    retries.fail(row, attempts)
    if (next !== 'park') {
      const tried = `${text}; retrying in ${retryDelayMs(attempts)} ms`
      throttledLog(log, clock, `${key}: ${message}`).warn(fields, tried)
    } else if (parked.count >= parkedMax) {
      log.error(
        fields,
        `${text}; not parked, because the limit of ${parkedMax} parked events in partition ${partition} is reached`,
      )
    } else {
      await parked.park(row, { message, attempts })
      log.error(fields, `${text}; parked: glyn-node consumers parked ${consumer.name}`)
      retries.endBackoff()
      await finish([row], undefined)
    }
  }

  /** Marks everything up to the last of these events as done, and resolves when that is durable. */
  async function finish(rows: readonly StoredEvent[], next: StoredEvent | undefined): Promise<void> {
    reader.done(rows, next)
    doneInEntry = [...doneInEntry, ...rows].filter(
      row => row.index === next?.index && row.partition === next.partition,
    )
    retries.done(rows)
    await persistPosition(rows.length)
  }

  async function persistPosition(performed: number): Promise<void> {
    if (!(await reader.keep(performed))) throw leadershipLost(partition)
  }

  /** Finishes the first `count` events of the lease and returns the remainder. */
  async function finishHeld(held: Lease, count: number): Promise<Lease> {
    const done = held.rows.slice(0, count)
    const last = done.at(-1)
    if (last === undefined) return held
    if (held.released === undefined) await finish(done, held.rows[count] ?? held.next)
    else {
      // Held-back events lie before the position. It must be durable first, or the next leader would redeliver them.
      await persistPosition(done.length)
      await parked.done(held.released, last)
    }
    return leases.shrink(held, last)
  }

  async function settleHeld(held: Lease, settlement: Settlement): Promise<void> {
    switch (settlement.type) {
      case 'extend':
        leases.renew(held, settlement.leaseMs)
        return
      case 'ack': {
        const left = await finishHeld(held, countThrough(settlement.through, held))
        if (left.rows.length > 0) leases.renew(left, held.leaseMs)
        else leases.complete(held)
        return
      }
      case 'nack': {
        const { event, error } = settlement
        const left = await finishHeld(held, event === undefined ? 0 : indexInLease(event, held))
        const [row] = left.rows
        leases.release()
        if (error !== undefined && row !== undefined) await fail(row, left, error)
      }
    }
  }

  async function hasNext(): Promise<boolean> {
    await open()
    return leases.current === undefined && (parked.hasReleased || (await reader.find(1)) !== undefined)
  }

  /** Runs the action exclusively. A failure is retried shortly and shows in the status until then. */
  async function tryExclusively<Result>(action: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return await turns.run(action)
    } catch (error) {
      if (signal.aborted) return undefined
      const { message } = lastError.remember(toOwnErrorText(error))
      retries.backOff(readRetryMs)
      const fields = { consumer: consumer.name, partition }
      throttledLog(log, clock, `${key}: ${message}`).warn(
        fields,
        `${key}: partition ${partition}: ${message}`,
      )
      return undefined
    }
  }

  /** The current action may find the events for which a client waits, and no later commit need wake that client. */
  function pollAgainWhenIdle(): void {
    if (isPollDeferred) return
    isPollDeferred = true
    void turns.run(async () => {
      isPollDeferred = false
      onChange()
    })
  }

  /** Part of a lease may already be done. Formerly parked events do not count, because they waited for an operator. */
  const waitingSinceMs = (): number | null =>
    (leases.current?.released === undefined ? leases.current?.rows[0]?.timeMs : undefined) ?? reader.foundMs

  return {
    consumer,
    async poll() {
      if (isHeld()) return clock.now() + stopPollMs
      if (ordered === undefined) init.route.watch()
      if (turns.isBusy) {
        if (ordered === undefined) pollAgainWhenIdle()
        return Number.POSITIVE_INFINITY
      }
      if (leases.current !== undefined) return toClockTime(leases.current.untilMs)
      if (retries.isWaiting) return toClockTime(retries.notBeforeMs)
      if (isOpen && ordered === undefined) partitionReader.skipUnwanted()
      if (isOpen && !parked.hasReleased && reader.lag() === 0) return Number.POSITIVE_INFINITY
      const found = await tryExclusively(hasNext)
      if (signal.aborted) return Number.POSITIVE_INFINITY
      // The read may have stopped before the end of the log.
      if (found !== true && !retries.isWaiting && reader.lag() === 0) return Number.POSITIVE_INFINITY
      return found === true ? 0 : Math.max(toClockTime(retries.notBeforeMs), reader.nextPollMs)
    },
    async pull(options) {
      lastPullMs = now()
      if (turns.isBusy) return undefined
      return await tryExclusively(() => take(options))
    },
    async settle(name, settlement) {
      try {
        await turns.run(async () => {
          if (settlement.type === 'ack' && leases.wasCompleted(name)) return
          const lease = leases.current
          if (lease?.name !== name) throw leaseEnded(name)
          await settleHeld(lease, settlement)
        })
      } finally {
        onChange()
      }
    },
    recordProgress: (index, error) =>
      turns.run(async () => {
        lastPullMs = now()
        isProjectionFailing = error !== undefined
        if (error !== undefined) lastError.remember({ message: error, stack: null })
        await open()
        // Storing a position can append an entry, which the projection skips and reports. That must not cause another one.
        if (!(await partitionReader.skipThrough(Math.min(index, init.commitIndex())))) return
        // A projection still catches up while writes are stopped. Its position may have to wait for their resumption.
        if (isSealed(init)) void reader.keep(1)
        else await persistPosition(1)
      }),
    isLeased: () => leases.isActive,
    interrupt: () =>
      turns.run(async () => {
        const rows = [...doneInEntry, ...(leases.current?.rows ?? [])]
        leases.release()
        if (isOpen && ordered === undefined) partitionReader.skipUnwanted()
        return rows.map(eventIdOf)
      }),
    async status() {
      if (!turns.isBusy && !retries.isWaiting) await tryExclusively(hasNext)
      const lag = reader.lag()
      return {
        lag,
        places: isOpen ? reader.positions() : null,
        hasMarks: reader.hasMarks(),
        lagMs: lag === 0 ? 0 : Math.max(0, clock.wallTime() - (waitingSinceMs() ?? clock.wallTime())),
        isLeased: leases.isActive,
        isRetrying: retries.failing !== undefined || isProjectionFailing,
        parked: parked.count,
        silentMs: now() - lastPullMs,
        lastError: shownError(),
      }
    },
    parked: reasonsMax =>
      turns.run(async () => {
        await open()
        return parked.list(reasonsMax)
      }),
    async handleParked(action, isChosen) {
      const count = await turns.run(async () => {
        await open()
        await endLease()
        // Events that a client is handling are not taken away from it.
        const handled = leases.current?.released?.aggregate
        const isFree = ({ aggregate }: ParkedEvent): boolean =>
          handled === undefined || !isSameAggregateKey(aggregate, handled)
        return await parked.handle(action, one => isChosen(one) && isFree(one))
      })
      onChange()
      return count
    },
    failing: failingNow,
    async urge(action, isChosen) {
      const count = await turns.run(async () => {
        const [event] = failingNow()
        const { failing } = retries
        // A client that is handling the event is not disturbed.
        if (event === undefined || failing === undefined || leases.current !== undefined || !isChosen(event))
          return 0
        retries.endBackoff()
        if (action === 'retry') return 1
        const { row } = failing
        await parked.park(row, event)
        await finish([row], undefined)
        return 1
      })
      onChange()
      return count
    },
  }

  function shownError(): LastError | null {
    const { last } = lastError
    if (last === null) return null
    const quotedKey = quoted.get(last)
    const isErased = quotedKey !== undefined && environment.derived.isDestroyed(quotedKey)
    return isErased ? { ...last, message: erasedReason } : last
  }

  function failingNow(): readonly FailingEvent[] {
    const { failing } = retries
    const error = shownError()
    if (failing === undefined || error === null) return []
    const { event, row, attempts } = failing
    const { type, index } = row
    const about = { aggregate: keyOf(row), event, type, index, stopsAll: true }
    return [{ ...about, attempts, ...error }]
  }
}

/** The stand-in for a globally ordered consumer in partitions other than 1, where it has nothing to read. */
export const emptyConsumerPartition = (consumer: StoredConsumer): ConsumerPartition => ({
  consumer,
  poll: async () => Number.POSITIVE_INFINITY,
  pull: async () => undefined,
  async settle(lease) {
    throw leaseEnded(lease)
  },
  recordProgress: async () => {},
  isLeased: () => false,
  interrupt: async () => [],
  status: async () => ({
    lag: 0,
    places: new Map(),
    hasMarks: false,
    lagMs: 0,
    isLeased: false,
    isRetrying: false,
    parked: 0,
    silentMs: Number.MAX_SAFE_INTEGER,
    lastError: null,
  }),
  parked: async () => [],
  handleParked: async () => 0,
  failing: () => [],
  urge: async () => 0,
})

export const leaseEnded = (lease: string): GlynError =>
  new GlynError(
    'LEASE_ENDED',
    `lease ${JSON.stringify(lease)} has expired, or another node now leads the partition. Its events will be redelivered, so pull again`,
  )

const leadershipLost = (partition: number): GlynError =>
  new GlynError(
    'OUTCOME_UNKNOWN',
    `leadership of partition ${partition} was lost before the checkpoint of the consumer was confirmed`,
  )
