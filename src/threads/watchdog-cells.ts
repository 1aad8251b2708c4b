// The memory that a thread shares with its watchdog.

/** The indexes of the integers. */
export const cell = {
  /** The number of the running call, or one of the two values below. */
  call: 0,
  limitMs: 1,
  /** The last call that the watchdog has timed, and how long that has run. */
  timedCall: 2,
  timedMs: 3,
  /** 1 while the watchdog has no timer. The next call resets it, and wakes the watchdog with a message. */
  asleep: 4,
} as const

export const noCall = 0
/** The watchdog has decided to stop the running call. */
export const claimed = -1

export interface WatchdogData {
  readonly cells: Int32Array
  /** The id of the watched thread, which is 0 for the main thread. */
  readonly threadId: number
}
