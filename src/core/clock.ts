// Time and chance as arguments. Nothing in the cluster code reads a clock or a dice of its own.

/** Stops what was scheduled. Calling it again, or after it ran, does nothing. */
export type Cancel = () => void

export interface Clock {
  /** Monotonic milliseconds. For every timer and deadline. */
  now(): number
  /** Milliseconds since 1970 UTC. Only ever data, never an order or a timer. */
  wallTime(): number
  /** Runs `action` once after `delayMs`, however long that is. */
  after(delayMs: number, action: () => void): Cancel
  /** Runs `action` once, after the I/O that is already waiting has been taken in (`setImmediate`). */
  soon(action: () => void): Cancel
  /** Only the clock of a test cluster skips idle time. */
  readonly skips?: TimeSkips
}

/**
 * A skip moves `wallTime` forward, but neither `now` nor the timers. Heartbeats, timeouts and failure detectors therefore do not notice it.
 * Code that waits for hours or days registers here, so that no skip passes the end of its wait.
 */
export interface TimeSkips {
  /** The sum of all skips so far. */
  totalMs(): number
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
