// Raft's timing for nodes on the real clock.

/** Fast enough for tests, slow enough for a busy machine. */
export const testTiming = { tickMs: 20, electionTicks: 10, heartbeatTicks: 1 }
