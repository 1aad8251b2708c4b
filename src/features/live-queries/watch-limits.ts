// The limits of live queries. docs/connect/live-queries.md states them for users.

export const watchLimits = {
  /** The maximum number of watches per node, including identical ones. */
  watchesMax: 10_000,
  /** The maximum size of one watched answer as UTF-8 JSON. */
  answerBytesMax: 1024 ** 2,
  /** The maximum length of all distinct answers that a node keeps for its watches. */
  keptCharactersMax: 256 * 1024 ** 2,
  /** The minimum interval between the runs of one watched question, on average. */
  intervalMs: 100,
  /** After a late run, the next one may come this much sooner. Otherwise one delay would shift all later runs of a busy watch. */
  catchUpMs: 50,
  /** A watch that a change has skipped, because it had other keys, is rerun this long afterwards. */
  recheckMs: 5000,
  /** A slice that only fetches the changed keys starts at least this long after the previous slice. */
  keysIntervalMs: 5,
  /** A new watch shares the result of an identical one only if its run started at most this long ago. */
  firstAnswerAgeMsMax: 1000,
  /** The minimum interval between two updates of a watch that only move its token. */
  tokenIntervalMs: 1000,
  /** The largest share of the time of a query's thread that its watches use. */
  threadShare: 0.5,
  /** A slice is one request to the query's thread. No further question of a slice starts after this time. */
  sliceMs: 4,
  sliceQuestionsMax: 100,
  /**
   * Watches end if their query gives no answer for this long. It exceeds the time in which a looping answer is detected and
   * the thread restarted.
   */
  stallMsMax: 30_000,
  /** The delay before a slice is retried. */
  retryMs: 100,
} as const

/** The watches of visitors are counted and scheduled apart from all others, so that they can neither displace nor delay those. */
export const visitorWatchLimits = { keptCharactersMax: 64 * 1024 ** 2, threadShare: 0.25 } as const
