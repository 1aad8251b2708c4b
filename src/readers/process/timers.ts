// Tracks the pending timers of one partition, and checks when they are due. `timer-queue.ts` orders them,
// `timer-barrier.ts` holds them back for earlier events, and `timer-firing.ts` delivers them to their instances.

import { Alarm } from '../../time/alarm.ts'
import { type PendingTimer, timerKey } from '../reactions/checkpoint/checkpoint-aggregate.ts'
import { stalledAfterMs, type TimerBarrier } from './timer-barrier.ts'
import type { TimersContext } from './timer-firing.ts'
import { createTimerFiring, type TimerFailure } from './timer-firing.ts'
import { type HeldTimer, type QueuedTimer, TimerQueue } from './timer-queue.ts'

/** The wall clock is polled at this interval, because it may be adjusted. */
const pollIntervalMs = 1000
export interface Timers {
  /**
   * The caller passes the {@link timerKey} if it has it, because building and hashing a million keys takes a second.
   */
  set(timer: PendingTimer, key?: string): void
  gone(key: string): void
  count(process: string): number
  /** Returns all of the process's timers, including those that are due. */
  of(process: string): readonly PendingTimer[]
  /** Returns the timers that cannot fire, because their process has no file here or is stalled, or their delivery fails. */
  stuck(): readonly StuckTimers[]
  /** Returns undefined unless the timer is pending. */
  workOf(timer: Pick<PendingTimer, 'process' | 'instance' | 'name'>): TimerWork | undefined
  stop(): void
}

export interface TimerWork extends Pick<PendingTimer, 'name' | 'dueMs'> {
  readonly failure: TimerFailure | undefined
  /** Why it does not fire, although it is due. */
  readonly obstacle: string | undefined
}

export interface StuckTimers {
  readonly process: string
  readonly timers: number
  /** The last error, or null if no file defines the process. */
  readonly error: string | null
  /** Set if the timers wait for earlier events. `error` is then the cause. */
  readonly wait?: { readonly isFault: boolean }
  /** Set if only the timers of this instance wait. */
  readonly instance?: string
}

interface TimersInit extends TimersContext {
  /** Timers wait while their process's file is missing on this node. */
  readonly isKnown: (process: string) => boolean
  readonly barrierOf: (process: string) => TimerBarrier
}

export function createTimers(init: TimersInit): Timers {
  const { environment, signal, barrierOf } = init
  const { clock } = environment
  /** All timers by {@link timerKey}. A fired timer stays until its step has been read back. */
  const pending = new Map<string, QueuedTimer>()
  /** By process. */
  const queues = new Map<string, TimerQueue>()
  /** The due timers that keep failing, with their last error, by key. */
  const failing = new Map<string, TimerFailure>()
  const alarm = new Alarm(clock, check)
  const firing = createTimerFiring({
    ...init,
    failing,
    isStopped: () => isStopped,
    onRoom: () => checkWithin(0),
  })
  let isStopped = false
  const unregister = clock.skips?.register({
    isBusy: () => firing.isBusy() || delaysMs().some(ms => ms <= 0),
    dueInMs: () => Math.min(...delaysMs().filter(ms => ms > 0)),
    wake: check,
  })
  signal.addEventListener('abort', stop)

  const isRunning = (process: string): boolean => init.isKnown(process) && !init.isPaused(process)

  /** The time until the next timer of each process whose timers can fire. */
  function delaysMs(): readonly number[] {
    const now = { wallMs: clock.wallTime(), ms: clock.now() }
    return [...queues].flatMap(([process, queue]) => {
      if (!isRunning(process) || barrierOf(process).stall() !== undefined) return []
      const isHeldBriefly = now.ms - (queue.lastHeldMs ?? Number.NEGATIVE_INFINITY) <= stalledAfterMs
      return isHeldBriefly ? 0 : queue.leftMs(now)
    })
  }

  function stop(): void {
    isStopped = true
    unregister?.()
    for (const process of queues.keys()) barrierOf(process).stopWaiting(check)
    alarm.cancel()
  }

  function checkWithin(ms: number): void {
    if (!isStopped) alarm.within(ms)
  }

  function check(): void {
    alarm.cancel()
    if (isStopped) return
    firing.beginRound()
    let waitMs = pollIntervalMs
    const now = { wallMs: clock.wallTime(), ms: clock.now() }
    for (const [process, queue] of queues) {
      const barrier = barrierOf(process)
      const mayFire = isRunning(process) && !firing.isSaturated(process)
      const passedAt = barrier.passedAt(now)
      if (mayFire && passedAt !== undefined) queue.fireDue(passedAt, firing, barrier)
      const leftMs = mayFire ? queue.leftMs(now) : pollIntervalMs
      if (leftMs <= 0) barrier.wait(check)
      else {
        if (mayFire && queue.lastHeldMs !== undefined) barrier.wait(check, queue.lastHeldMs)
        else barrier.stopWaiting(check)
        waitMs = Math.min(waitMs, leftMs)
      }
    }
    if (pending.size > 0) checkWithin(Math.ceil(waitMs))
  }

  function queueOf({ process }: PendingTimer): TimerQueue {
    return queues.getOrInsertComputed(process, () => new TimerQueue())
  }

  function findBlocked(process: string, { pending: timers, held }: TimerQueue): readonly StuckTimers[] {
    if (timers === 0) return []
    if (!init.isKnown(process)) return [{ process, timers, error: null }]
    if (init.isPaused(process)) return []
    const stall = barrierOf(process).stall()
    if (stall !== undefined) return [{ process, timers, error: stall.text, wait: { isFault: stall.isFault } }]
    return [...held].flatMap(([instance, own]) => {
      const [{ targets, sinceMs }] = [...own.values()] as [HeldTimer]
      const obstacle =
        clock.now() - sinceMs > stalledAfterMs && barrierOf(process).obstacleOf(instance, targets)
      if (!obstacle) return []
      return {
        process,
        instance,
        timers: own.size,
        error: obstacle.text,
        wait: { isFault: obstacle.isFault },
      }
    })
  }

  function gone(key: string): void {
    const known = pending.get(key)
    if (known === undefined) return
    pending.delete(key)
    queueOf(known.timer).remove(known)
  }

  return {
    set(timer, key = timerKey(timer)) {
      gone(key)
      pending.set(key, queueOf(timer).add(timer, clock.now()))
      checkWithin(1)
    },
    gone,
    count: process => queues.get(process)?.pending ?? 0,
    of: process => [...pending.values()].flatMap(({ timer }) => (timer.process === process ? [timer] : [])),
    stuck: () => [
      ...[...queues].flatMap(([process, queue]) => findBlocked(process, queue)),
      ...[...Map.groupBy(failing.values(), ({ process }) => process)].map(([process, all]) => ({
        process,
        timers: all.length,
        error: all[0]?.error ?? '',
      })),
    ],
    workOf(id) {
      const known = pending.get(timerKey(id))
      if (known === undefined) return undefined
      const { name, dueMs } = known.timer
      const blocked = dueMs > clock.wallTime() ? [] : findBlocked(id.process, queueOf(known.timer))
      const error = blocked.find(({ instance = id.instance }) => instance === id.instance)?.error
      const obstacle =
        error === null ? 'the leader has no file with the active version of its process' : error
      return { name, dueMs, failure: failing.get(timerKey(id)), obstacle }
    },
    stop,
  }
}
