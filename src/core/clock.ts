// Time and randomness are injected. Cluster code never uses the global clock or random number generator.

/** Cancels a scheduled action. It does nothing if the action has already run or was cancelled. */
export type Cancel = () => void

/**
 * Marks a timer as periodic, so that the system clock may move it to the nearest shared beat (`time/beats.ts`). Never mark a deadline.
 * - `poll`: any number of them run together.
 * - `tick`: no two run together, because nodes in one process would then split their votes more often.
 */
export type Cadence = 'poll' | 'tick'

export interface Clock {
  /** Returns monotonic milliseconds. All timers and deadlines use this time. */
  now(): number
  /** Returns milliseconds since 1970 UTC. Use it only as data, never for ordering or timers. */
  wallTime(): number
  /** Runs `action` once after `delayMs`. The delay has no upper limit. */
  after(delayMs: number, action: () => void, cadence?: Cadence): Cancel
  /** Runs `action` once, after pending I/O has been processed (`setImmediate`). */
  soon(action: () => void): Cancel
  /** Like `now`, but it stops while the process is paused. Only a real clock has it, for `codeDeadlines`. */
  readonly activeTime?: () => number
  /** The share of the last moments in which the event loop was busy, from 0 to 1. Only a real clock has it. */
  readonly utilization?: () => number
  /** The CPU times of the calling thread, if they can be read. Only a real clock has them. */
  readonly threadTimes?: () => ThreadTimes | undefined
  /** Only the clock of a test cluster skips idle time. */
  readonly skips?: TimeSkips
}

/** How long a thread has run since its start, and how long it was ready to run without getting a CPU. */
export interface ThreadTimes {
  readonly ranMs: number
  readonly waitedMs: number
}

/**
 * A skip moves `wallTime` forward, but neither `now` nor the timers. Heartbeats, timeouts and failure detectors therefore do not notice it.
 * Code that waits for hours or days registers here, so that no skip passes the end of its wait.
 */
export interface TimeSkips {
  /** The sum of all skips so far. */
  totalMs(): number
  /** True if skipped time also counts for the backoff of ordered reactions. Otherwise a skip thins out their retries. */
  readonly hasExactRetries?: boolean
  register(sleeper: Sleeper): Cancel
}

/** A part of a node that waits for a time which may be far away. */
export interface Sleeper {
  /** True while it has work to do at the present time. */
  isBusy(): boolean
  /** The time until it next has work. It is positive, and infinite if nothing is scheduled. */
  dueInMs(): number
  /** Asks it to check for work now. Called before and after each skip. */
  wake(): void
}

/** Like `clock.now()`, but skipped time counts. Use it for durations that users set, such as a retention period. */
export const runningTime = (clock: Clock): number => clock.now() + (clock.skips?.totalMs() ?? 0)

/** A number in [0, 1). */
export type Random = () => number
