// The limits of running queries. Times are in milliseconds.

import { type ThreadLimits, threadLimits } from '../../plugin/plugin-thread.ts'

export interface QueryLimits extends ThreadLimits {
  /**
   * The maximum number of events per read and transaction. A batch is smaller if the events are large, and larger only
   * if a single command emitted more.
   */
  readonly batchEventsMax: number
  /** After this time a transaction accepts no more aggregates. It roughly bounds how long a question waits. */
  readonly batchMs: number
  /** From this rate on, the batches of a complete read model share a transaction. */
  readonly busyEventsPerSecond: number
  /** How long questions wait for a query to repeat the batches that a crash has taken back. */
  readonly repeatMsMax: number
  /** A handler or answer that runs longer than this is assumed to loop, and its thread is restarted. */
  readonly batchMsMax: number
  /** The deadline from `loaded` until the read model is open. It is long because `init` may build an index. */
  readonly openMsMax: number
  /** How long questions wait for a newly opened query to catch up. */
  readonly firstLookMs: number
  /**
   * The minimum interval between batches, unless a request is waiting. The steps of a process manager arrive within
   * milliseconds of each other, and each would otherwise cost its own batch.
   */
  readonly paceMs: number
  /** The minimum interval between the batches of a query that was not asked in the last second. */
  readonly unreadPaceMs: number
  /** That interval grows by twice `paceMs` for each query on the node, up to this limit. */
  readonly unreadPaceMsMax: number
  /** The longest delay before entries that a query filters out are checkpointed. That costs as much as a small batch. */
  readonly checkpointMs: number
  /** The same delay while the query is watched, because the position token of a watch is its checkpoint. */
  readonly watchedCheckpointMs: number
  /** The deadline for one read from the source, which may have to find a remote replica first. */
  readonly readMsMax: number
  /** How long `start()` waits for slow queries. They continue to load in the background. */
  readonly startMsMax: number
  /**
   * A lagging query is restarted if it makes no progress for this long for no known reason. Must exceed `readMsMax`.
   */
  readonly stallMsMax: number
  /** How long a swap waits for the new version to reach the old one. After that, the swap is retried later. */
  readonly swapMsMax: number
  /** The process for the slow answers of a query exits after this time without a question. */
  readonly slowAnswersIdleMs: number
  /** How long the read model is kept after the query's file is removed. */
  readonly graceMs: number
  /** The SQLite page cache of all read models together. Each gets an equal share, up to `cacheBytesPerQueryMax`. */
  readonly cacheBytesMax: number
  readonly cacheBytesPerQueryMax: number
  /**
   * The maximum number of parked and held entries per query. A partition that would exceed it waits and reports the
   * reason.
   */
  readonly parkedMax: number
  /** The maximum number of pending questions per query. */
  readonly asksMax: number
  /** The maximum size of one answer as UTF-8 JSON. Defaults to the memory limit of the query's thread. */
  readonly answerBytesMax: number
  /** The maximum number and size of unfinished messages in a query's thread. Further messages are dropped. */
  readonly messagesMax: number
  readonly messageBytesMax: number
}

export const queryLimits: QueryLimits = {
  ...threadLimits,
  batchEventsMax: 2000,
  batchMs: 50,
  busyEventsPerSecond: 100,
  repeatMsMax: 10_000,
  batchMsMax: 10_000,
  openMsMax: 60_000,
  firstLookMs: 1000,
  paceMs: 10,
  unreadPaceMs: 100,
  unreadPaceMsMax: 1000,
  checkpointMs: 30_000,
  watchedCheckpointMs: 200,
  readMsMax: 30_000,
  startMsMax: 3000,
  stallMsMax: 60_000,
  swapMsMax: 5000,
  slowAnswersIdleMs: 60_000,
  graceMs: 24 * 60 * 60 * 1000,
  cacheBytesMax: 128 * 1024 * 1024,
  cacheBytesPerQueryMax: 16 * 1024 * 1024,
  parkedMax: 10_000,
  asksMax: 1000,
  answerBytesMax: threadLimits.memoryMbMax * 1024 * 1024,
  messagesMax: 1000,
  messageBytesMax: 4 * 1024 * 1024,
}
