// The pace of the log engine. It affects only how soon a failure is noticed, never safety.

/** Silence is counted in the observer's own successful heartbeats, so an outage of the database makes no node silent. */
export interface LogTiming {
  readonly heartbeatMs: number
  /** A node that is silent for this many heartbeats loses its partitions. A leader steps down after as long without one. */
  readonly deadBeats: number
  /** A node that is silent for this many heartbeats is removed from the cluster. */
  readonly removedBeats: number
  /** A node that has stopped gracefully is removed sooner. If it restarts before then, it keeps its identity. */
  readonly stoppedBeats: number
}

export const defaultLogTiming: LogTiming = {
  heartbeatMs: 250,
  deadBeats: 8,
  removedBeats: 240,
  stoppedBeats: 40,
}

/** The delay before a statement is repeated that the database has refused. */
export const refusedRetryMs = 1000
