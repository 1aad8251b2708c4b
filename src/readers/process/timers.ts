// Tracks and fires the pending timers of one partition. A timer is due by the leader's wall clock, but a new leader
// never waits longer than the timer's delay, whatever its clock skew. So each timer is in two priority queues, and only
// their heads are checked.

import { aggregateName } from '../../core/aggregate-name.ts'
import type { Cancel } from '../../core/clock.ts'
import type { AggregateKey, Metadata } from '../../core/command.ts'
import { isGlynError, messageOf } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/event.ts'
import { createPriorityQueue, type PriorityQueue } from '../../core/priority-queue.ts'
import { partIn, type StoredEvent } from '../../core/record.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { pause } from '../../time/waiting.ts'
import { type PendingTimer, timerKey } from '../reactions/checkpoint-aggregate.ts'
import { type ReactionEnvironment, retryDelayMs } from '../reactions/reaction.ts'
import { dueId } from './derived-id.ts'
import { instanceType, processOf, type Reacted } from './process-aggregate.ts'

/** The wall clock is polled at this interval, because it may be adjusted. */
const pollIntervalMs = 1000
/** The number of timers that fire concurrently. */
const firingMax = 32
/**
 * Up to this many timers that their instance refuses, because its code fails or its queue is full, are retried without
 * counting towards `firingMax`.
 */
const refusedMax = 10_000
/** Removed timers leave the queues when they reach the head, or when they outnumber the live ones by this many. */
const goneMax = 1000

export interface Timers {
  /**
   * The caller passes the {@link timerKey} if it has it, because building and hashing a million keys takes a second.
   */
  set(timer: PendingTimer, key?: string): void
  gone(key: string): void
  count(process: string): number
  /** Returns all of the process's timers, including those that are due. */
  of(process: string): readonly PendingTimer[]
  /** Returns the timers that cannot fire, because their process has no file here or their delivery fails. */
  stuck(): readonly StuckTimers[]
  stop(): void
}

export interface StuckTimers {
  readonly process: string
  readonly timers: number
  /** The last error, or null if no file defines the process. */
  readonly error: string | null
}

interface Waiting {
  readonly timer: PendingTimer
  /** Timers that are due at the same time fire in the order in which they were set. */
  readonly order: number
  /** The end of the delay by this leader's clock, counted from when it learned of the timer. */
  readonly delayedUntilMs: number
  /** False once the timer has fired, been removed or been replaced. */
  isWaiting: boolean
}

/** A moment by the wall clock and by the monotonic clock. */
interface Instant {
  readonly wallMs: number
  readonly ms: number
}

interface OfProcess {
  readonly process: string
  /** Timers for dates have separate queues. See `caughtUpAt`. */
  readonly isDated: boolean
  /** The process has received everything that was stored at this moment. */
  caughtUpAt: Instant | undefined
  isCatchingUp: boolean
  readonly byWallTime: PriorityQueue<Waiting>
  readonly byDelay: PriorityQueue<Waiting>
  /** The number of timers that have not fired. */
  waiting: number
  /** Also counts fired timers, until their step has been read back. */
  pending: number
}

export function createTimers(init: {
  readonly environment: ReactionEnvironment
  readonly partition: number
  readonly signal: AbortSignal
  readonly commitIndex: () => number
  /** Timers wait while their process's file is missing on this node. */
  readonly isKnown: (process: string) => boolean
}): Timers {
  const { environment, partition, signal } = init
  const { clock, log } = environment
  const pending = new Map<string, Waiting>()
  const processes = new Map<string, OfProcess>()
  let set = 0
  let running = 0
  let refused = 0
  let isStopped = false
  let cancel: Cancel | undefined
  let nextCheckMs = Number.POSITIVE_INFINITY
  /** The due timers that keep failing, with their last error, by key. */
  const failing = new Map<string, { readonly process: string; readonly error: string }>()
  /** True if due timers wait for a free slot. */
  let isFull = false
  const unregister = clock.skips?.register({
    isBusy: () => running + refused > 0 || delaysMs().some(ms => ms <= 0),
    dueInMs: () => Math.min(...delaysMs().filter(ms => ms > 0)),
    wake: check,
  })
  signal.addEventListener('abort', stop)

  /** The time until the next timer of each process. */
  function delaysMs(): readonly number[] {
    const now = { wallMs: clock.wallTime(), ms: clock.now() }
    return [...processes.values()].flatMap(queues =>
      init.isKnown(queues.process) ? leftOf(queues, now) : [],
    )
  }

  function stop(): void {
    isStopped = true
    unregister?.()
    cancel?.()
    cancel = undefined
  }

  /** An earlier check is kept, so setting timers in quick succession cannot postpone it. */
  function checkWithin(ms: number): void {
    const atMs = clock.now() + ms
    if (isStopped || nextCheckMs <= atMs) return
    nextCheckMs = atMs
    cancel?.()
    cancel = clock.after(ms, check)
  }

  function check(): void {
    cancel?.()
    nextCheckMs = Number.POSITIVE_INFINITY
    if (isStopped) return
    isFull = false
    let waitMs = pollIntervalMs
    const now = { wallMs: clock.wallTime(), ms: clock.now() }
    for (const queues of processes.values()) {
      if (!init.isKnown(queues.process)) continue
      const mustCatchUp = queues.isDated && environment.whenTold !== undefined
      if (!mustCatchUp) waitMs = Math.min(waitMs, fireBoth(queues, now))
      else {
        if (queues.caughtUpAt !== undefined) fireBoth(queues, queues.caughtUpAt)
        const leftMs = leftOf(queues, now)
        if (leftMs > 0) waitMs = Math.min(waitMs, leftMs)
        else if (!isFull) void awaitCatchUp(queues, now)
      }
    }
    if (pending.size > 0) checkWithin(Math.ceil(waitMs))
  }

  const fireBoth = ({ byWallTime, byDelay }: OfProcess, { wallMs, ms }: Instant): number =>
    Math.min(
      fireDue(byWallTime, ({ timer }) => timer.dueMs - wallMs),
      fireDue(byDelay, ({ delayedUntilMs }) => delayedUntilMs - ms),
    )

  const leftOf = ({ byWallTime, byDelay }: OfProcess, { wallMs, ms }: Instant): number =>
    Math.min(
      (byWallTime.peek()?.timer.dueMs ?? Number.POSITIVE_INFINITY) - wallMs,
      (byDelay.peek()?.delayedUntilMs ?? Number.POSITIVE_INFINITY) - ms,
    )

  /** Waits until the process has caught up, because an event that it has not received yet may cancel a due timer. */
  async function awaitCatchUp(queues: OfProcess, now: Instant): Promise<void> {
    if (queues.isCatchingUp) return
    queues.isCatchingUp = true
    try {
      await environment.whenTold?.(queues.process, signal)
      queues.caughtUpAt = now
      queues.isCatchingUp = false
      failing.delete(`${queues.process} dated`)
      checkWithin(0)
    } catch (error) {
      queues.isCatchingUp = false
      if (signal.aborted) return
      const why = messageOf(error)
      const text = `process/${queues.process}: timers are due, and wait until it is known that it was told of all events: ${why}`
      failing.set(`${queues.process} dated`, { process: queues.process, error: why })
      throttledLog(log, clock, text).warn({ process: queues.process, partition }, text)
    }
  }

  /** Fires the due timers and returns the time until the next one. */
  function fireDue(queue: PriorityQueue<Waiting>, leftMsOf: (waiting: Waiting) => number): number {
    for (let next = queue.peek(); next !== undefined; next = queue.peek()) {
      const leftMs = next.isWaiting ? leftMsOf(next) : 0
      if (leftMs > 0) return leftMs
      if (next.isWaiting && running >= firingMax) {
        isFull = true
        break
      }
      queue.pop()
      if (!next.isWaiting) continue
      endWait(next)
      void fire(next.timer)
    }
    return Number.POSITIVE_INFINITY
  }

  function endWait(waiting: Waiting): void {
    if (!waiting.isWaiting) return
    const queues = queuesOf(waiting.timer)
    waiting.isWaiting = false
    queues.waiting -= 1
    for (const queue of [queues.byWallTime, queues.byDelay])
      if (queue.size > 2 * queues.waiting + goneMax) queue.keep(({ isWaiting }) => isWaiting)
  }

  /** A timer's effects inherit the causation of the event that set it. */
  async function readStep(
    aggregate: AggregateKey,
    { name, setBy }: PendingTimer,
  ): Promise<{ readonly metadata: Metadata; readonly asked: TimerEvent }> {
    const range = { partition, fromSequence: setBy, throughIndex: init.commitIndex(), limit: 1 }
    const [row] = await environment.store.readAggregate(aggregate, range)
    if (row === undefined) return { metadata: {}, asked: {} }
    const asked = await timerEventOf(environment, row, { name, signal })
    return { metadata: JSON.parse(row.metadata) as Metadata, asked }
  }

  async function fire(timer: PendingTimer): Promise<void> {
    const { process, instance, name, setBy } = timer
    running += 1
    const key = timerKey(timer)
    const aggregate = { type: instanceType(process), id: instance }
    for (let attempt = 1; !isStopped; attempt += 1) {
      try {
        const { metadata, asked } = await readStep(aggregate, timer)
        await environment.execute(partition, {
          aggregate,
          command: { type: 'Fire', data: { name, setBy, ...asked } },
          commandId: dueId(process, instance, { setBy, name }),
          metadata,
        })
        break
      } catch (error) {
        if (isStopped) break
        const text = `process/${process}: timer ${name} of ${instance} is due: ${String(error)}; tried again`
        if (attempt > 3) failing.set(key, { process, error: messageOf(error) })
        if (attempt > 3)
          throttledLog(log, clock, `process/${process}: ${String(error)}`).warn(
            { process, partition, attempt },
            text,
          )
        const isRefused = isGlynError(error) && !error.retryable && refused < refusedMax
        if (isRefused) {
          refused += 1
          releaseSlot()
        }
        await pause(clock, retryDelayMs(attempt), signal)
        if (isRefused) {
          refused -= 1
          running += 1
        }
      }
    }
    releaseSlot()
    failing.delete(key)
  }

  function releaseSlot(): void {
    running -= 1
    // The queues are checked once half of the slots are free, not after every timer.
    if (isFull && running <= firingMax / 2) checkWithin(0)
  }

  function queuesOf({ process, dated }: PendingTimer): OfProcess {
    const isDated = dated === true
    const key = isDated ? `${process} dated` : process
    let found = processes.get(key)
    if (found === undefined) {
      found = {
        process,
        isDated,
        caughtUpAt: undefined,
        isCatchingUp: false,
        byWallTime: queueBy(({ timer }) => timer.dueMs),
        byDelay: queueBy(({ delayedUntilMs }) => delayedUntilMs),
        waiting: 0,
        pending: 0,
      }
      processes.set(key, found)
    }
    return found
  }

  function gone(key: string): void {
    const known = pending.get(key)
    if (known === undefined) return
    pending.delete(key)
    queuesOf(known.timer).pending -= 1
    endWait(known)
  }

  return {
    set(timer, key = timerKey(timer)) {
      gone(key)
      set += 1
      const waiting = { timer, order: set, delayedUntilMs: clock.now() + timer.delayMs, isWaiting: true }
      const queues = queuesOf(timer)
      pending.set(key, waiting)
      queues.pending += 1
      queues.waiting += 1
      queues.byWallTime.push(waiting)
      queues.byDelay.push(waiting)
      checkWithin(1)
    },
    gone,
    count: process =>
      [...processes.values()].reduce((sum, one) => sum + (one.process === process ? one.pending : 0), 0),
    of: process => [...pending.values()].flatMap(({ timer }) => (timer.process === process ? [timer] : [])),
    stuck: () => [
      ...[...processes.values()].flatMap(({ process, pending: timers }) =>
        timers === 0 || init.isKnown(process) ? [] : [{ process, timers, error: null }],
      ),
      ...[...Map.groupBy(failing.values(), ({ process }) => process)].map(([process, all]) => ({
        process,
        timers: all.length,
        error: all[0]?.error ?? '',
      })),
    ],
    stop,
  }
}

const queueBy = (timeOf: (waiting: Waiting) => number): PriorityQueue<Waiting> =>
  createPriorityQueue((a, b) => timeOf(a) < timeOf(b) || (timeOf(a) === timeOf(b) && a.order < b.order))

const readTimeoutMs = 10_000

interface TimerEvent {
  readonly event?: EventEnvelope
  readonly part?: number
}

/** Returns the event with which a timer set by this step calls `react` again. */
export async function timerEventOf(
  { readEvent, log }: Pick<ReactionEnvironment, 'readEvent' | 'log'>,
  step: Pick<StoredEvent, 'data' | 'aggregateType' | 'aggregateId'>,
  { name, signal }: { readonly name: string; readonly signal: AbortSignal },
): Promise<TimerEvent> {
  const reference = (JSON.parse(step.data) as Reacted).timers?.find(timer => timer.name === name)?.again
  if (reference === undefined) return {}
  const [row] = await readEvent(reference, { timeoutMs: readTimeoutMs, signal })
  if (row !== undefined) return { event: toEventEnvelope(row), ...partIn(row) }
  const [process, instance] = [processOf(step.aggregateType), step.aggregateId]
  const event = `${aggregateName(reference.aggregate)}/${reference.sequence}`
  const text = `process/${process}: timer ${name} of ${instance} does nothing: its event ${event} is removed, or left out by upcast`
  log.warn({ process, instance }, text)
  return {}
}
