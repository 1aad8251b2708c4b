// The timers of one partition that are not due yet, and their firing. A timer is due when the wall clock of the leader says
// so, and a new leader waits for no timer longer than its delay, however its clock differs. So each stands in two queues, and only
// those that are next in one of them are looked at, however many there are.
import type { Cancel } from '../core/clock.ts'
import type { AggregateKey, Metadata } from '../core/command.ts'
import { isGlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/event.ts'
import { createPriorityQueue, type PriorityQueue } from '../core/priority-queue.ts'
import { partIn, type StoredEvent } from '../core/record.ts'
import { toEventEnvelope } from '../store/event-envelope.ts'
import { seldom } from '../time/seldom.ts'
import { pause } from '../time/waiting.ts'
import { type PendingTimer, timerKey } from './checkpoint-aggregate.ts'
import { dueId } from './derived-id.ts'
import { instanceType, processOf, type Reacted } from './process-aggregate.ts'
import { type ReactionEnvironment, retryDelayMs } from './reaction.ts'

/** The wall clock is looked at so often: it may be set. */
const lookMs = 1000
/** Timers that are fired at the same time. */
const firingMax = 32
/** Those that their instance does not take, because of its code or of what waits there already, are tried again beside these. */
const refusedMax = 10_000
/** Timers that are gone leave the queues when they are next, or when they are so many and most of those that are there. */
const goneMax = 1000

export interface Timers {
  /** `key`: its {@link timerKey}, where the caller has it: to make and hash a million anew takes a second. */
  set(timer: PendingTimer, key?: string): void
  gone(key: string): void
  count(process: string): number
  /** All of them, those that are due included. */
  of(process: string): readonly PendingTimer[]
  /** Those that do not fire: their process has no file here, or its instances cannot be told. */
  stuck(): readonly StuckTimers[]
  stop(): void
}

export interface StuckTimers {
  readonly process: string
  readonly timers: number
  /** Null: no file defines the process. */
  readonly error: string | null
}

interface Waiting {
  readonly timer: PendingTimer
  /** Of those that are due at the same time, the first that was set is fired first. */
  readonly order: number
  /** By the clock of this leader, since it has heard of it. */
  readonly delayedUntilMs: number
  /** False when it was fired, is gone, or was set anew. */
  isWaiting: boolean
}

/** By the two clocks. */
interface Present {
  readonly wallMs: number
  readonly ms: number
}

interface OfProcess {
  readonly process: string
  /** Those for dates wait apart: see `toldBy`. */
  readonly isDated: boolean
  /** The process was told of everything that was stored then. */
  toldBy: Present | undefined
  isAsking: boolean
  readonly byWallTime: PriorityQueue<Waiting>
  readonly byDelay: PriorityQueue<Waiting>
  /** Not fired. */
  waiting: number
  /** What is fired counts until its step has been read back. */
  pending: number
}

export function createTimers(init: {
  readonly environment: ReactionEnvironment
  readonly partition: number
  readonly signal: AbortSignal
  readonly commitIndex: () => number
  /** Timers of a process whose file is missing here wait. */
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
  let lookAtMs = Number.POSITIVE_INFINITY
  /** Due, and tried in vain, with the last error: by key. */
  const failing = new Map<string, { readonly process: string; readonly error: string }>()
  /** Some are due and wait for those that are being fired. */
  let isFull = false
  const unregister = clock.skips?.register({
    isBusy: () => running + refused > 0 || delaysMs().some(ms => ms <= 0),
    dueInMs: () => Math.min(...delaysMs().filter(ms => ms > 0)),
    wake: look,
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

  /** An earlier look stays: timers that are set one after the other do not put it off. */
  function lookWithin(ms: number): void {
    const atMs = clock.now() + ms
    if (isStopped || lookAtMs <= atMs) return
    lookAtMs = atMs
    cancel?.()
    cancel = clock.after(ms, look)
  }

  function look(): void {
    cancel?.()
    lookAtMs = Number.POSITIVE_INFINITY
    if (isStopped) return
    isFull = false
    let waitMs = lookMs
    const now = { wallMs: clock.wallTime(), ms: clock.now() }
    for (const queues of processes.values()) {
      if (!init.isKnown(queues.process)) continue
      const mustAsk = queues.isDated && environment.whenTold !== undefined
      if (!mustAsk) waitMs = Math.min(waitMs, fireBoth(queues, now))
      else {
        if (queues.toldBy !== undefined) fireBoth(queues, queues.toldBy)
        const leftMs = leftOf(queues, now)
        if (leftMs > 0) waitMs = Math.min(waitMs, leftMs)
        else if (!isFull) void ask(queues, now)
      }
    }
    if (pending.size > 0) lookWithin(Math.ceil(waitMs))
  }

  const fireBoth = ({ byWallTime, byDelay }: OfProcess, { wallMs, ms }: Present): number =>
    Math.min(
      fireDue(byWallTime, ({ timer }) => timer.dueMs - wallMs),
      fireDue(byDelay, ({ delayedUntilMs }) => delayedUntilMs - ms),
    )

  const leftOf = ({ byWallTime, byDelay }: OfProcess, { wallMs, ms }: Present): number =>
    Math.min(
      (byWallTime.peek()?.timer.dueMs ?? Number.POSITIVE_INFINITY) - wallMs,
      (byDelay.peek()?.delayedUntilMs ?? Number.POSITIVE_INFINITY) - ms,
    )

  /** What it has not heard of yet may cancel a timer that is due. */
  async function ask(queues: OfProcess, now: Present): Promise<void> {
    if (queues.isAsking) return
    queues.isAsking = true
    try {
      await environment.whenTold?.(queues.process, signal)
      queues.toldBy = now
      queues.isAsking = false
      failing.delete(`${queues.process} dated`)
      lookWithin(0)
    } catch (error) {
      queues.isAsking = false
      if (signal.aborted) return
      const why = error instanceof Error ? error.message : String(error)
      const text = `process/${queues.process}: timers are due, and wait until it is known that it was told of all events: ${why}`
      failing.set(`${queues.process} dated`, { process: queues.process, error: why })
      seldom(log, clock, text).warn({ process: queues.process, partition }, text)
    }
  }

  /** Returns how long the next one has to wait. */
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

  /** What a timer leads to was caused by the event that set it. */
  async function readStep(
    aggregate: AggregateKey,
    { name, setBy }: PendingTimer,
  ): Promise<{ readonly metadata: Metadata; readonly asked: Asked }> {
    const range = { partition, fromSequence: setBy, throughIndex: init.commitIndex(), limit: 1 }
    const [row] = await environment.store.readAggregate(aggregate, range)
    if (row === undefined) return { metadata: {}, asked: {} }
    const asked = await askedBy(environment, row, { name, signal })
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
        if (attempt > 3)
          failing.set(key, { process, error: error instanceof Error ? error.message : String(error) })
        if (attempt > 3)
          seldom(log, clock, `process/${process}: ${String(error)}`).warn(
            { process, partition, attempt },
            text,
          )
        const isRefused = isGlynError(error) && !error.retryable && refused < refusedMax
        if (isRefused) {
          refused += 1
          makeRoom()
        }
        await pause(clock, retryDelayMs(attempt), signal)
        if (isRefused) {
          refused -= 1
          running += 1
        }
      }
    }
    makeRoom()
    failing.delete(key)
  }

  function makeRoom(): void {
    running -= 1
    // Not for each of them.
    if (isFull && running <= firingMax / 2) lookWithin(0)
  }

  function queuesOf({ process, dated }: PendingTimer): OfProcess {
    const isDated = dated === true
    const key = isDated ? `${process} dated` : process
    let found = processes.get(key)
    if (found === undefined) {
      found = {
        ...{ process, isDated, toldBy: undefined, isAsking: false },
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
      lookWithin(1)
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
        ...{ process, timers: all.length },
        error: all[0]?.error ?? '',
      })),
    ],
    stop,
  }
}

const queueBy = (timeOf: (waiting: Waiting) => number): PriorityQueue<Waiting> =>
  createPriorityQueue((a, b) => timeOf(a) < timeOf(b) || (timeOf(a) === timeOf(b) && a.order < b.order))

const readTimeoutMs = 10_000

interface Asked {
  readonly event?: EventEnvelope
  readonly part?: number
}

/** The event with which `react` is asked again, for the command of the timer that this step has set. */
export async function askedBy(
  { readEvent, log }: Pick<ReactionEnvironment, 'readEvent' | 'log'>,
  step: Pick<StoredEvent, 'data' | 'aggregateType' | 'aggregateId'>,
  { name, signal }: { readonly name: string; readonly signal: AbortSignal },
): Promise<Asked> {
  const place = (JSON.parse(step.data) as Reacted).timers?.find(timer => timer.name === name)?.again
  if (place === undefined) return {}
  const [row] = await readEvent(place, { timeoutMs: readTimeoutMs, signal })
  if (row !== undefined) return { event: toEventEnvelope(row), ...partIn(row) }
  const [process, instance] = [processOf(step.aggregateType), step.aggregateId]
  const event = `${place.aggregate.type}/${place.aggregate.id}/${place.sequence}`
  const text = `process/${process}: timer ${name} of ${instance} does nothing: its event ${event} is removed, or left out by upcast`
  log.warn({ process, instance }, text)
  return {}
}
