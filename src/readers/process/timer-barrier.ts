// Holds a due timer back until its process manager has received all events that were stored before it was due, because
// one of them may cancel it. All partitions of a node share one barrier for each process manager.
//
// While a timer waits, the barrier polls the leaders. Each poll sets a mark: its start time, and the commit indexes that
// the leaders then report. Once the process has passed a mark, the timers that were due at its time may fire. Several
// marks can be open, so a process that always lags by a second delays its timers by about a second.
//
// An instance with a backlog does not keep the process from passing a mark. The mark records what that instance still has
// to receive, and only its timers wait for that. After a restore, no mark passes before the paused calls are made.
import { type Cancel, type Clock, runningTime } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { Alarm } from '../../time/alarm.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { catchingUp, type Obstacle, type ProgressReport, type ReadProgress } from './process-progress.ts'
import type { InstanceBarrier, Instant, Targets } from './timer-queue.ts'

/** A poll costs each partition a round of heartbeats, so the interval grows with their number. */
const intervalMsPerPartition = 3
const intervalMsMax = 1000
/** A longer wait is logged, and appears in `status`. */
export const stalledAfterMs = 10_000
const marksMax = 100
/** The wall clock counts whole milliseconds, so it never agrees exactly with the monotonic clock. */
const roundingMs = 2

export interface TimerBarrier extends InstanceBarrier {
  /**
   * Returns the latest moment whose events the process is known to have received, or undefined if there is none. It
   * disregards the instances that have targets.
   */
  passedAt(now: Instant): Instant | undefined
  /**
   * Calls the listener whenever that moment advances. The barrier polls only while it has a listener. `heldSinceMs` is set
   * if the listener only waits for targets, and is the start of its latest such wait.
   */
  wait(listener: () => void, heldSinceMs?: number): void
  stopWaiting(listener: () => void): void
  /** Returns the cause of a wait that has lasted for more than ten seconds. */
  stall(): Obstacle | undefined
}

interface Mark {
  readonly at: Instant
  /** The index that the process has yet to reach in each partition. It is undefined until the leader has answered. */
  readonly targets: Map<number, number | undefined>
  /** The instances that had not reached the index of a partition when all others had. */
  readonly behind: Map<string, Targets>
}

/** The last answer of a partition's leader. */
interface Progress {
  readonly positions: ReadonlyMap<string, number>
  readonly others: number
  readonly obstacleOf: (instance: string) => Obstacle
}

/** Exists while the barrier has listeners. */
interface Wait {
  /** Oldest first. */
  readonly marks: Mark[]
  readonly over: AbortController
  readonly unregister: Cancel | undefined
  isPolling: boolean
  /** Whether a partition owed calls at the last poll. */
  owedCalls?: boolean
  /** What keeps the process from passing the oldest mark. */
  obstacle: Obstacle | undefined
}

export function createTimerBarrier(init: {
  /** The original name. */
  readonly process: string
  readonly clock: Clock
  readonly log: Log
  readonly readProgress: ReadProgress
}): TimerBarrier {
  const { process, clock, log } = init
  const listeners = new Map<() => void, number | undefined>()
  const progress = new Map<number, Progress>()
  const alarm = new Alarm(clock, pollNow)
  let passed: Mark | undefined
  let wait: Wait | undefined
  let lastPoll = { startMs: Number.NEGATIVE_INFINITY, intervalMs: 0 }

  const waitedMs = (): number => clock.now() - (wait?.marks[0]?.at.ms ?? clock.now())
  const stall = (): Obstacle | undefined => (waitedMs() > stalledAfterMs ? wait?.obstacle : undefined)

  function pollNow(): void {
    alarm.cancel()
    if (wait?.isPolling === false) void poll(wait)
  }

  function schedulePoll(): void {
    if (wait === undefined || wait.isPolling) return
    // A long wait is polled less often.
    const heldMs = Math.min(...[...listeners.values()].map(sinceMs => clock.now() - (sinceMs ?? clock.now())))
    const intervalMs = Math.min(intervalMsMax, Math.max(lastPoll.intervalMs, heldMs / 10))
    alarm.within(Math.max(0, lastPoll.startMs + intervalMs - runningTime(clock)))
  }

  async function poll(current: Wait): Promise<void> {
    const { marks, over } = current
    const at = { wallMs: clock.wallTime(), ms: clock.now() }
    const startMs = runningTime(clock)
    current.isPolling = true
    const reports = await init.readProgress(process, over.signal)
    current.isPolling = false
    if (over.signal.aborted) return
    if (marks.length === marksMax) marks.pop()
    // A node that has just started may not know the partitions yet.
    if (reports.length > 0)
      marks.push({
        at,
        targets: new Map(reports.map(({ partition }) => [partition, undefined])),
        behind: new Map(),
      })
    for (const report of reports) progress.set(report.partition, toProgress(report))
    // The results of owed calls may reach any partition, so all targets come from a poll that began after the last of them.
    const owesCalls = reports.some(({ obstacle }) => obstacle?.owesCalls === true)
    for (const mark of marks)
      if (owesCalls || current.owedCalls === true)
        for (const { partition } of reports) mark.targets.set(partition, undefined)
      else applyReports(mark, reports)
    current.owedCalls = owesCalls
    const reached = marks.splice(0, marks.findLastIndex(({ targets }) => targets.size === 0) + 1).at(-1)
    current.obstacle = marks[0] && findObstacle(marks[0], reports)
    lastPoll = {
      startMs,
      intervalMs: Math.max((reports.length || 1) * intervalMsPerPartition, waitedMs() / 10),
    }
    logStall()
    passed = reached ?? passed
    if (reached !== undefined) for (const listener of [...listeners.keys()]) listener()
    schedulePoll()
  }

  function logStall(): void {
    const obstacle = stall()
    if (obstacle === undefined) return
    const text = `process/${process}: timers are due, but wait for earlier events`
    throttledLog(log, clock, text).warn({ process }, `${text}: ${obstacle.text}`)
  }

  return {
    stall,
    // If the wall clock has been set back since, the old reading would release timers that are not even due.
    passedAt: now =>
      passed && {
        ms: passed.at.ms,
        wallMs: Math.min(passed.at.wallMs, now.wallMs - (now.ms - passed.at.ms) + roundingMs),
      },
    targetsOf: instance => passed?.behind.get(instance),
    obstacleOf(instance, targets) {
      const obstacles = [...targets].flatMap(([partition, index]) => {
        const { positions, others, obstacleOf } = progress.get(partition) as Progress
        return Math.min(positions.get(instance) ?? others, others) >= index ? [] : obstacleOf(instance)
      })
      return obstacles.find(({ isFault }) => isFault) ?? obstacles[0]
    },
    wait(listener, heldSinceMs) {
      const isSooner =
        (heldSinceMs ?? Number.POSITIVE_INFINITY) > (listeners.get(listener) ?? Number.POSITIVE_INFINITY)
      const isNew = !listeners.has(listener)
      listeners.set(listener, heldSinceMs)
      if (wait !== undefined) return isNew || isSooner ? schedulePoll() : undefined
      // A test cluster skips time during a stall, and must learn at once when the stall is over.
      const unregister = clock.skips?.register({
        isBusy: () => false,
        dueInMs: () => Number.POSITIVE_INFINITY,
        wake: pollNow,
      })
      wait = { marks: [], over: new AbortController(), unregister, isPolling: false, obstacle: undefined }
      schedulePoll()
    },
    stopWaiting(listener) {
      if (!listeners.delete(listener) || listeners.size > 0) return
      alarm.cancel()
      wait?.over.abort()
      wait?.unregister?.()
      wait = undefined
    },
  }
}

function toProgress(report: ProgressReport): Progress {
  const { instances, position = 0 } = 'position' in report ? report : {}
  const own = new Map(instances?.obstacles)
  const common = (instances === undefined && report.obstacle) || catchingUp(report.partition)
  return {
    positions: new Map(instances?.owners),
    others: instances?.others ?? position,
    obstacleOf: instance => own.get(instance) ?? common,
  }
}

function applyReports({ targets, behind }: Mark, reports: readonly ProgressReport[]): void {
  for (const report of reports) {
    if (!('position' in report) || !targets.has(report.partition)) continue
    const { partition, instances } = report
    const target = targets.get(partition) ?? report.commitIndex
    targets.set(partition, target)
    if ((instances?.others ?? report.position) < target) continue
    targets.delete(partition)
    for (const [instance, position] of instances?.owners ?? [])
      if (position < target) behind.set(instance, new Map(behind.get(instance)).set(partition, target))
  }
}

function findObstacle({ targets }: Mark, reports: readonly ProgressReport[]): Obstacle | undefined {
  const obstacles = reports
    .filter(({ partition }) => targets.has(partition))
    .sort((a, b) => a.partition - b.partition)
    .map(({ partition, obstacle }) => obstacle ?? catchingUp(partition))
  return obstacles.find(({ isFault, owesCalls }) => isFault || owesCalls) ?? obstacles[0]
}
