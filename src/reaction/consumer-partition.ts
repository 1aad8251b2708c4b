// One named consumer in one partition, on the node that leads it. It hands out the next events with a lease, and nothing more before
// they are done, have failed, or the lease has ended: so whoever asks, events are handled in order. What is handled moves the place
// of the consumer, which is that of a handler. An event that fails too often is parked, with all that comes after it in its
// aggregate; the others go on.
//
// Which events come next is the business of `consumer-reader.ts`, and those that are parked of `parked-events.ts`. Here is who has a lease,
// and what failed last. Leases are in memory. When another node leads, they have ended, and what was not acknowledged is handed out again.

import { blame } from '../core/blame.ts'
import { runningTime } from '../core/clock.ts'
import type { Metadata } from '../core/command.ts'
import { GlynError } from '../core/errors.ts'
import type { Positions } from '../core/position.ts'
import { eventIdOf, type StoredEvent } from '../core/record.ts'
import { createErrorMemory, type LastError } from '../plugin/error-text.ts'
import { seldom } from '../time/seldom.ts'
import { createOneAtATime } from '../time/waiting.ts'
import type { Checkpointer } from './checkpointer.ts'
import { consumerKey, type StoredConsumer } from './consumer.ts'
import { createConsumerReader, type Found } from './consumer-reader.ts'
import { createOrderedConsumerReader } from './ordered-consumer.ts'
import {
  createParkedEvents,
  type FailingEvent,
  isSame,
  keyOf,
  type ParkedEvent,
  type ParkedEvents,
  type ParkedOwner,
  parkedMax,
} from './parked-events.ts'
import { type ReactionEnvironment, retryDelayMs } from './reaction.ts'
import { type Restores, withRestore } from './restores.ts'

/** A store that cannot be read is tried again after this long. */
const readAgainMs = 1000

export interface PullOptions {
  /** Events at most; those of one command come together, though they are more. */
  readonly max: number
  readonly leaseMs: number
}

/** Events that somebody handles now. All of one partition. */
export interface Pulled {
  /** Names the lease: `<partition>.<term>.<generation>.<number>`. */
  readonly lease: string
  readonly leaseMs: number
  /** Of the first event: 1, 2, 3 …, as far as this leader knows. */
  readonly attempt: number
  readonly rows: readonly StoredEvent[]
}

/** What became of events of a lease. Events are named by id. */
export type Settlement =
  /** All are done; or those up to this one, and the lease begins anew for the others. */
  | { readonly type: 'ack'; readonly through?: string | undefined }
  /** Those before this one are done, the first one when left out; it failed with this error, or was not begun without one. */
  | { readonly type: 'nack'; readonly event?: string | undefined; readonly error?: string | undefined }
  | { readonly type: 'extend'; readonly leaseMs: number }

export interface ConsumerPartitionStatus {
  /** Entries after the last that is done, from the first on that the consumer wants. */
  readonly lag: number
  /**
   * By partition: everything through these indexes is done, or was not wanted. Null until it is known where the consumer is, and what is
   * parked. Of all partitions where they have one order, and none in the partitions that this is not read from.
   */
  readonly places: Positions | null
  /** Since the oldest event was made that is not done; 0 when there is none. */
  readonly lagMs: number
  readonly isLeased: boolean
  /** An event failed, and is tried again. */
  readonly isRetrying: boolean
  readonly parked: number
  /** Since somebody asked for events here, or since this node leads. */
  readonly silentMs: number
  readonly lastError: LastError | null
}

export interface ConsumerPartition extends ParkedOwner {
  readonly consumer: StoredConsumer
  /** By the clock's `now`, when it is worth to pull: 0 for now, infinity when nothing is known to come. */
  look(): Promise<number>
  /** Undefined when there is nothing, or somebody has it. Never rejects. */
  pull(options: PullOptions): Promise<Pulled | undefined>
  /** Resolves when it is durable. Throws LEASE_ENDED, INVALID_ARGUMENT for an event of another lease, OUTCOME_UNKNOWN. */
  settle(lease: string, settlement: Settlement): Promise<void>
  status(): Promise<ConsumerPartitionStatus>
}

/** Events that somebody handles now; those that are done leave it. */
interface Lease extends Found {
  readonly name: string
  readonly leaseMs: number
  readonly untilMs: number
  /** The last event that is done: its acknowledgement may come again. */
  readonly through?: string
}

export function createConsumerPartition(init: {
  readonly consumer: StoredConsumer
  readonly partition: number
  readonly term: number
  readonly environment: ReactionEnvironment
  readonly checkpointer: Checkpointer
  readonly restores: Restores
  /** How far everybody is, as the last leader knew. */
  readonly positions: Readonly<Record<string, number>>
  readonly commitIndex: () => number
  /** This node leads the partition no more. */
  readonly signal: AbortSignal
  /** What `look` said may be otherwise now. */
  readonly onNews: () => void
}): ConsumerPartition {
  const { consumer, partition, term, environment, signal, onNews } = init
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
    place: { owner: key, partition },
    term,
  })
  const reader = ordered ?? createConsumerReader({ ...init, position: init.positions[key], parked })
  const turns = createOneAtATime()
  const lastError = createErrorMemory(clock)
  /** After a recovery of the cluster, terms and generations may come again; times do not. */
  let lastLease = Math.floor(clock.wallTime())
  let lease: Lease | undefined
  /** The answer to its last acknowledgement may be lost: it is asked for again. */
  let lastDone: string | undefined
  /** The event that failed last, and how often. */
  let failing: { readonly event: string; readonly row: StoredEvent; readonly attempts: number } | undefined
  /** Nothing is handed out before, by `runningTime`. */
  let notBeforeMs = 0
  let lastPullMs = now()
  let isOpen = false

  async function open(): Promise<void> {
    if (isOpen) return
    await parked.open()
    await reader.open()
    isOpen = true
  }

  /** Before this attempt. */
  const attemptsAt = (row: StoredEvent, { released }: Pick<Found, 'released'>): number => {
    const known = released ?? failing
    return known?.event === eventIdOf(row) ? known.attempts : 0
  }

  async function take({ max, leaseMs }: PullOptions): Promise<Pulled | undefined> {
    if (now() < notBeforeMs) return undefined
    await open()
    await endLease()
    if (lease !== undefined || now() < notBeforeMs) return undefined
    const found = await reader.find(max)
    const first = found?.rows[0]
    if (found === undefined || first === undefined || signal.aborted) return undefined
    lastLease += 1
    const name = `${partition}.${term}.${consumer.generation}.${lastLease}`
    lease = { ...found, name, leaseMs, untilMs: now() + leaseMs }
    return { lease: name, leaseMs, attempt: attemptsAt(first, found) + 1, rows: found.rows.map(toHandOut) }
  }

  /** The program makes its idempotency key with it. */
  function toHandOut(row: StoredEvent): StoredEvent {
    const restore = reader.restoreBefore(row)
    if (restore === undefined) return row
    const metadata = withRestore(JSON.parse(row.metadata) as Metadata, restore)
    return { ...row, metadata: JSON.stringify(metadata) }
  }

  /** Whoever had the lease did not answer. */
  async function endLease(): Promise<void> {
    if (lease === undefined || now() < lease.untilMs) return
    const ended = lease
    const [first] = ended.rows
    lease = undefined
    if (first === undefined) return
    if (blame(ended.rows.length).next === 'singly') reader.suspect(ended)
    else await fail(first, ended, `nobody said within the lease of ${ended.leaseMs} ms what became of it`)
  }

  /** It is tried again after a while, or parked. What was parked before is parked again at once: somebody looks after it. */
  async function fail(
    row: StoredEvent,
    { released }: Pick<Found, 'released'>,
    message: string,
  ): Promise<void> {
    const event = eventIdOf(row)
    const before = attemptsAt(row, { released })
    const policy = { onError: 'park', attemptsMax: consumer.maxAttempts, attempts: before } as const
    const { next, attempts } = blame(1, policy)
    if (released !== undefined) return await parked.park(row, { message, attempts })
    lastError.remember({ message, stack: null })
    const text = `${key}: event ${event}: ${message}`
    const fields = { consumer: consumer.name, partition, index: row.index, attempt: attempts }
    failing = { event, row, attempts }
    notBeforeMs = now() + retryDelayMs(attempts)
    if (next !== 'park') {
      const tried = `${text}; tried again in ${retryDelayMs(attempts)} ms`
      seldom(log, clock, `${key}: ${message}`).warn(fields, tried)
    } else if (parked.count >= parkedMax) {
      log.error(fields, `${text}; not parked, because ${parkedMax} events of partition ${partition} are`)
    } else {
      await parked.park(row, { message, attempts })
      log.error(fields, `${text}; parked: glyn-node consumers parked ${consumer.name}`)
      notBeforeMs = 0
      await finish([row], undefined)
    }
  }

  /** Everything through the last of these events is done, and durable when this resolves. */
  async function finish(rows: readonly StoredEvent[], next: StoredEvent | undefined): Promise<void> {
    reader.done(rows, next)
    if (rows.some(row => eventIdOf(row) === failing?.event)) failing = undefined
    await keepPlace(rows.length)
  }

  async function keepPlace(performed: number): Promise<void> {
    if (!(await reader.keep(performed))) throw leadershipLost(partition)
  }

  /** The first so many events of the lease are done. Returns what is left of it. */
  async function finishHeld(held: Lease, count: number): Promise<Lease> {
    const done = held.rows.slice(0, count)
    const last = done.at(-1)
    if (last === undefined) return held
    const rows = held.rows.slice(count)
    if (held.released === undefined) await finish(done, rows[0] ?? held.next)
    else {
      // What was held back lies before the place, which the next leader has to know: it would hand it out again.
      await keepPlace(done.length)
      await parked.done(held.released, last)
    }
    lease = { ...held, rows, through: eventIdOf(last) }
    return lease
  }

  async function settleHeld(held: Lease, settlement: Settlement): Promise<void> {
    switch (settlement.type) {
      case 'extend':
        lease = { ...held, untilMs: now() + settlement.leaseMs }
        return
      case 'ack': {
        const { through } = settlement
        const isRepeated = through !== undefined && through === held.through
        const count = isRepeated ? 0 : through === undefined ? held.rows.length : placeOf(through, held) + 1
        const left = await finishHeld(held, count)
        lease = left.rows.length > 0 ? { ...left, untilMs: now() + held.leaseMs } : undefined
        if (lease === undefined) lastDone = held.name
        return
      }
      case 'nack': {
        const { event, error } = settlement
        const left = await finishHeld(held, event === undefined ? 0 : placeOf(event, held))
        const [row] = left.rows
        lease = undefined
        if (error !== undefined && row !== undefined) await fail(row, left, error)
      }
    }
  }

  async function hasNext(): Promise<boolean> {
    await open()
    return lease === undefined && (parked.hasReleased || (await reader.find(1)) !== undefined)
  }

  /** What fails here is tried again a moment later, and shows in the status until then. */
  async function tryAlone<Result>(action: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return await turns.run(action)
    } catch (error) {
      if (signal.aborted) return undefined
      const message = error instanceof Error ? error.message : String(error)
      lastError.remember({ message, stack: null })
      notBeforeMs = now() + readAgainMs
      const fields = { consumer: consumer.name, partition }
      seldom(log, clock, `${key}: ${message}`).warn(fields, `${key}: partition ${partition}: ${message}`)
      return undefined
    }
  }

  /** Of a lease some may be done. Events that were parked wait for somebody else. */
  const waitingSinceMs = (): number | null =>
    (lease?.released === undefined ? lease?.rows[0]?.timeMs : undefined) ?? reader.foundMs

  return {
    consumer,
    async look() {
      if (turns.isBusy) return Number.POSITIVE_INFINITY
      if (lease !== undefined) return toClockTime(lease.untilMs)
      if (notBeforeMs > now()) return toClockTime(notBeforeMs)
      if (isOpen && !parked.hasReleased && reader.lag() === 0) return Number.POSITIVE_INFINITY
      const found = await tryAlone(hasNext)
      if (signal.aborted) return Number.POSITIVE_INFINITY
      // Less than everything may have been looked at.
      if (found !== true && notBeforeMs <= now() && reader.lag() === 0) return Number.POSITIVE_INFINITY
      return found === true ? 0 : Math.max(toClockTime(notBeforeMs), reader.againMs)
    },
    async pull(options) {
      lastPullMs = now()
      if (turns.isBusy) return undefined
      return await tryAlone(() => take(options))
    },
    async settle(name, settlement) {
      try {
        await turns.run(async () => {
          if (settlement.type === 'ack' && name === lastDone) return
          if (lease?.name !== name) throw leaseEnded(name)
          await settleHeld(lease, settlement)
        })
      } finally {
        onNews()
      }
    },
    async status() {
      if (!turns.isBusy && notBeforeMs <= now()) await tryAlone(hasNext)
      const lag = reader.lag()
      return {
        lag,
        places: isOpen ? reader.places() : null,
        lagMs: lag === 0 ? 0 : Math.max(0, clock.wallTime() - (waitingSinceMs() ?? clock.wallTime())),
        isLeased: lease !== undefined && now() < lease.untilMs,
        isRetrying: failing !== undefined,
        parked: parked.count,
        silentMs: now() - lastPullMs,
        lastError: lastError.last,
      }
    },
    parked: () =>
      turns.run(async () => {
        await open()
        return parked.list()
      }),
    async handleParked(action, isChosen) {
      const count = await turns.run(async () => {
        await open()
        await endLease()
        // What somebody handles now is not taken from them.
        const handled = lease?.released?.aggregate
        const isFree = ({ aggregate }: ParkedEvent): boolean =>
          handled === undefined || !isSame(aggregate, handled)
        return await parked.handle(action, one => isChosen(one) && isFree(one))
      })
      onNews()
      return count
    },
    failing: failingNow,
    async urge(action, isChosen) {
      const count = await turns.run(async () => {
        const [event] = failingNow()
        // A program that is at work on it is not disturbed.
        if (event === undefined || failing === undefined || lease !== undefined || !isChosen(event)) return 0
        notBeforeMs = 0
        if (action === 'retry') return 1
        const { row } = failing
        await parked.park(row, event)
        await finish([row], undefined)
        return 1
      })
      onNews()
      return count
    },
  }

  function failingNow(): readonly FailingEvent[] {
    if (failing === undefined || lastError.last === null) return []
    const { event, row, attempts } = failing
    const { type, index } = row
    const about = { aggregate: keyOf(row), event, type, index, stopsAll: true }
    return [{ ...about, attempts, ...lastError.last }]
  }
}

/** Of a consumer that gets all partitions in one order: it is read from partition 1, and in others there is nothing for it. */
export const nothingHere = (consumer: StoredConsumer): ConsumerPartition => ({
  consumer,
  look: async () => Number.POSITIVE_INFINITY,
  pull: async () => undefined,
  async settle(lease) {
    throw leaseEnded(lease)
  },
  status: async () => ({
    ...{ lag: 0, places: new Map(), lagMs: 0, isLeased: false, isRetrying: false, parked: 0 },
    ...{ silentMs: Number.MAX_SAFE_INTEGER, lastError: null },
  }),
  parked: async () => [],
  handleParked: async () => 0,
  failing: () => [],
  urge: async () => 0,
})

function placeOf(event: string, { rows }: Lease): number {
  const found = rows.findIndex(row => eventIdOf(row) === event)
  if (found !== -1) return found
  const allowed = rows.map(eventIdOf)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `event is ${JSON.stringify(event)}; allowed: one of the lease, from ${allowed[0]} to ${allowed.at(-1)}`,
  )
}

export const leaseEnded = (lease: string): GlynError =>
  new GlynError(
    'LEASE_ENDED',
    `lease ${JSON.stringify(lease)} has ended: its time was over, or another node leads the partition now. Its events are handed out again: ask for events`,
  )

const leadershipLost = (partition: number): GlynError =>
  new GlynError(
    'OUTCOME_UNKNOWN',
    `leadership of partition ${partition} was lost before it was known that the place of the consumer is stored`,
  )
