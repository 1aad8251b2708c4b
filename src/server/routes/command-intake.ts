// Makes the lists of `POST /v1/commands` wait before their commands start. A started command holds kilobytes, and for a
// leader, refusing a fast one costs as much as deciding it. Here, both waiting and refusing cost almost nothing.

import type { Clock } from '../../core/clock.ts'
import {
  countRefusals,
  earlyRefusal,
  overloadedShare,
  type Refusals,
  waitingMax,
} from '../../core/failures/overload.ts'

/** Lists wait while this many commands are running. With more, turns and garbage collections grow long. */
const runningMax = 1024
/** Older commands no longer count. They may be waiting for a disk or a lost partition, and must not block others. */
const countedMsMax = { busy: 2000, idle: 50 }
const busyMin = 0.8
/** If no command is answered during this many polls, something other than the commands keeps the node busy. */
const silentPollsMax = 8
/** A turn of the event loop accepts only one connection, so lists wait for a turn without one, or for this long. */
const acceptingMsMax = 500
const pollIntervalMs = 25
const refusedPerPollMax = 4096
/** A longer gap between two polls is a stall, which is no sign of overload. */
const gapMsMax = 500

interface CommandList {
  readonly count: number
  /** The shortest timeout of its commands. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
  /** Is called once, and must not throw. It calls `onAnswer` for each command, also after a refusal. */
  start(waitedMs: number, refusal?: Error, onAnswer?: () => void): void
}

export interface CommandIntake {
  enter(list: CommandList): void
  noteConnection(): void
  /** Starts all waiting lists, so that a graceful stop finishes them. */
  flush(): void
  readonly refusals: Refusals
}

export function createCommandIntake(clock: Clock): CommandIntake {
  /** In order of arrival. `activeMs` is the wait without stalls. */
  const waiting = new Map<CommandList, { arrivedMs: number; latestMs: number; activeMs: number }>()
  const running = new Set<{ readonly startedMs: number; count: number }>()
  let waitingCount = 0
  /** The longest timeout that was missed since the queue was last empty. Until then, a burst may use most of its time. */
  let missedMs = 0
  let busyShare = 1
  let silentPolls = 0
  const lastMs = { poll: 0, release: 0, turn: 0, connection: 0 }
  /** Null while a turn is scheduled. */
  let cancelPoll: (() => void) | null = () => {}

  function enter(list: CommandList): void {
    const isFull = waitingCount >= waitingMax
    if (isFull) missedMs = Math.max(missedMs, list.timeoutMs)
    if (isFull || (waiting.size === 0 && hasRoomFor(list))) return void start(list, 0, isFull)
    const latestMs = clock.now() + list.timeoutMs - Math.min(1000, list.timeoutMs / 10)
    waiting.set(list, { arrivedMs: clock.now(), latestMs, activeMs: 0 })
    waitingCount += list.count
    schedule()
  }

  function hasRoomFor({ timeoutMs }: CommandList): boolean {
    const isIdle = waiting.size > 0 && (busyShare < busyMin || silentPolls >= silentPollsMax)
    const sinceMs = clock.now() - Math.min(countedMsMax[isIdle ? 'idle' : 'busy'], timeoutMs / 2)
    for (const run of running) if (run.startedMs < sinceMs) running.delete(run)
    return running.values().reduce((sum, { count }) => sum + count, 0) < runningMax
  }

  function start(list: CommandList, waitedMs: number, isRefused: boolean): void {
    const run = { startedMs: clock.now(), count: list.count }
    if (waiting.delete(list)) waitingCount -= list.count
    running.add(run)
    const refusal = isRefused ? earlyRefusal('node', waitingCount, waitedMs) : undefined
    list.start(waitedMs, refusal, () => {
      if (!isRefused) silentPolls = 0
      run.count -= 1
      if (run.count === 0 && running.delete(run)) schedule()
    })
  }

  function poll(nowMs: number): void {
    const gapMs = Math.min(nowMs - lastMs.poll, gapMsMax)
    const keptMin = waitingCount - refusedPerPollMax
    lastMs.poll = nowMs
    silentPolls += 1
    busyShare += (((clock.utilization?.() ?? 1) - busyShare) * gapMs) / gapMsMax
    for (const [list, wait] of waiting) {
      wait.activeMs += Math.min(gapMs, nowMs - wait.arrivedMs)
      const isLate = nowMs > wait.latestMs
      if (isLate && wait.activeMs > list.timeoutMs / 2) missedMs = Math.max(missedMs, list.timeoutMs)
      const isShed = list.timeoutMs <= 2 * missedMs && wait.activeMs > list.timeoutMs * overloadedShare
      if ((isLate || isShed || list.signal.aborted) && waitingCount > keptMin)
        start(list, nowMs - wait.arrivedMs, true)
    }
  }

  function schedule(): void {
    if (cancelPoll === null || waiting.size === 0) return
    cancelPoll()
    cancelPoll = null
    clock.soon(() => {
      const nowMs = clock.now()
      const isAccepting = lastMs.connection > lastMs.turn && nowMs - lastMs.release < acceptingMsMax
      lastMs.turn = nowMs
      if (nowMs - lastMs.poll >= pollIntervalMs) poll(nowMs)
      for (const [list, { arrivedMs, latestMs }] of waiting) {
        if (isAccepting || nowMs > latestMs || !hasRoomFor(list)) break
        start(list, nowMs - arrivedMs, false)
      }
      if (waiting.size === 0) missedMs = 0
      cancelPoll = clock.after(pollIntervalMs, schedule)
      if (isAccepting) schedule()
      else lastMs.release = nowMs
    })
  }

  function flush(): void {
    for (const [list, { arrivedMs }] of waiting) start(list, clock.now() - arrivedMs, false)
  }

  return {
    enter,
    flush,
    noteConnection: () => (lastMs.connection = clock.now()),
    refusals: countRefusals(clock),
  }
}
