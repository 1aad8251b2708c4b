// Tracks the pending timers of one partition, and checks when they are due. `timer-queue.ts` orders them, and
// `timer-firing.ts` delivers them to their instances.

import { messageOf } from '../../core/errors.ts'
import { Alarm } from '../../time/alarm.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import type { WorkMeter } from '../../time/work-meter.ts'
import { type PendingTimer, timerKey } from '../reactions/checkpoint-aggregate.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import { createTimerFiring, type TimerFailure } from './timer-firing.ts'
import { type Instant, type QueuedTimer, TimerQueue } from './timer-queue.ts'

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

const queueKey = (process: string, isDated: boolean): string => (isDated ? `${process} dated` : process)

export function createTimers(init: {
  readonly environment: ReactionEnvironment
  readonly partition: number
  readonly signal: AbortSignal
  readonly commitIndex: () => number
  /** Timers wait while their process's file is missing on this node. */
  readonly isKnown: (process: string) => boolean
  readonly meterOf: (process: string) => WorkMeter
}): Timers {
  const { environment, partition, signal } = init
  const { clock, log } = environment
  /** All timers by {@link timerKey}. A fired timer stays until its step has been read back. */
  const pending = new Map<string, QueuedTimer>()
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

  /** The time until the next timer of each process. */
  function delaysMs(): readonly number[] {
    const now = { wallMs: clock.wallTime(), ms: clock.now() }
    return [...queues.values()].flatMap(queue => (init.isKnown(queue.process) ? queue.leftMs(now) : []))
  }

  function stop(): void {
    isStopped = true
    unregister?.()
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
    for (const queue of queues.values()) {
      if (!init.isKnown(queue.process) || firing.isSaturated(queue.process)) continue
      const mustCatchUp = queue.isDated && environment.whenCaughtUp !== undefined
      if (!mustCatchUp) waitMs = Math.min(waitMs, queue.fireDue(now, firing))
      else {
        if (queue.caughtUpAt !== undefined) queue.fireDue(queue.caughtUpAt, firing)
        const leftMs = queue.leftMs(now)
        if (leftMs > 0) waitMs = Math.min(waitMs, leftMs)
        else if (!firing.hasBacklog()) void awaitCatchUp(queue, now)
      }
    }
    if (pending.size > 0) checkWithin(Math.ceil(waitMs))
  }

  /** Waits until the process has caught up, because an event that it has not received yet may cancel a due timer. */
  async function awaitCatchUp(queue: TimerQueue, now: Instant): Promise<void> {
    if (queue.isCatchingUp) return
    queue.isCatchingUp = true
    try {
      await environment.whenCaughtUp?.(queue.process, signal)
      queue.caughtUpAt = now
      queue.isCatchingUp = false
      failing.delete(`${queue.process} dated`)
      checkWithin(0)
    } catch (error) {
      queue.isCatchingUp = false
      if (signal.aborted) return
      const why = messageOf(error)
      const text = `process/${queue.process}: timers are due, but wait until the process manager has received all events: ${why}`
      failing.set(`${queue.process} dated`, { process: queue.process, error: why })
      throttledLog(log, clock, text).warn({ process: queue.process, partition }, text)
    }
  }

  function queueOf({ process, dated }: PendingTimer): TimerQueue {
    const isDated = dated === true
    const key = queueKey(process, isDated)
    let queue = queues.get(key)
    if (queue === undefined) {
      queue = new TimerQueue(process, isDated)
      queues.set(key, queue)
    }
    return queue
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
    count: process =>
      [false, true].reduce((sum, isDated) => sum + (queues.get(queueKey(process, isDated))?.pending ?? 0), 0),
    of: process => [...pending.values()].flatMap(({ timer }) => (timer.process === process ? [timer] : [])),
    stuck: () => [
      ...[...queues.values()].flatMap(({ process, pending: timers }) =>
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
