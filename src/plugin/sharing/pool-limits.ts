// The limits of the thread pool. Times are in milliseconds.

export interface PoolLimits {
  /** How long new code runs alone after it has loaded. */
  readonly trialMs: number
  /**
   * If more files than this are on trial, the oldest ones end their trials as soon as they have caught up. Otherwise a first
   * deployment would need as much memory as a thread per file.
   */
  readonly trialsMax: number
  /** Vacant trial threads end when no trial has begun for this long. Reusing one is much cheaper than starting one. */
  readonly vacantMs: number
  /** A file that keeps a shared thread busy for this long without a break gets a thread of its own. */
  readonly blockMsMax: number
  /** Replaces `blockMsMax` for a file that is loading, and for a thread that is stalled by no single file. */
  readonly stallMsMax: number
  /** The interval at which the pool checks which files should move. */
  readonly reviewMs: number
  /** How long the files of a terminated thread wait for its exit. After that, only the one that blocks it keeps waiting. */
  readonly exitMsMax: number
}

export const poolLimits: PoolLimits = {
  trialMs: 10_000,
  trialsMax: 4,
  vacantMs: 5000,
  blockMsMax: 2000,
  stallMsMax: 8000,
  reviewMs: 1000,
  exitMsMax: 500,
}
