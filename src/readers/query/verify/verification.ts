// The public types of a verification, which compares a read model with a replay of its history.

/**
 * A row, by column name. Each value is an SQL literal, so that `1`, `1.0` and `'1'` can be told apart. A long value is
 * shortened, and ends with its hash.
 */
export type SampleRow = Readonly<Record<string, string>>

/** A row that only one side has, or two rows that have the same primary key and differ. */
export interface RowDifference {
  readonly live: SampleRow | null
  readonly replay: SampleRow | null
}

/** How a table of a read model differs from a replay. Duplicate rows count. */
export interface TableDifference {
  readonly table: string
  /** @count */
  readonly liveRows: number
  /** @count */
  readonly replayRows: number
  /** The rows that only the replay has. @count */
  readonly missing: number
  /** The rows that only the live table has. @count */
  readonly extra: number
  /** The rows that have the same primary key and differ. Without a primary key, they count as missing and extra. @count */
  readonly changed: number
  /** The columns whose values or declared types differ, or that only one side has. */
  readonly columns: readonly string[]
  /** Up to five of the rows. Omitted in lists, after a restart or an erasure, and for a caller without the permission `sql`. */
  readonly samples?: readonly RowDifference[]
}

/** A table that differs, with the cause if the result is `different`. Both causes can apply to one table. */
export interface VerifiedTable extends TableDifference {
  /** Whether a rebuild would correct rows. */
  readonly isStale?: boolean
  /** False if two replays differ from each other, which a rebuild does not fix. */
  readonly isDeterministic?: boolean
}

/** Something that has affected a read model, and that a replay cannot repeat. With `unreadable`, a table that was not compared. */
export interface VerificationObstacle {
  /** `attached` occurs only in results that releases up to 0.13.0 have stored. */
  readonly kind: 'messages' | 'removed' | 'erased' | 'parked' | 'attached' | 'unreadable'
  readonly text: string
}

/** The progress of a verification, in pages while it copies, in log entries while it replays, and in tables while it compares. */
export interface VerificationProgress {
  readonly phase: 'copying' | 'replaying' | 'comparing' | 'replaying-again' | 'comparing-again'
  /** @count */
  readonly done: number
  /** @count */
  readonly total: number
}

/** A comparison of one node's read model with a replay of the history. */
export interface QueryVerification {
  readonly query: string
  /**
   * - `equal`: all tables have the same rows.
   * - `different`: see `tables` and `repair`.
   * - `cannot-compare`: see `obstacles`.
   * - `skipped`: a function query has no tables, and a replay would repeat its side effects. It is also the result of `accept`.
   * - `failed`: the verification did not finish. See `error`.
   * - `running`: see `progress`.
   */
  readonly result: 'equal' | 'different' | 'cannot-compare' | 'skipped' | 'failed' | 'running'
  /** True from a verification that finds stale rows until the read model is rebuilt, accepted or verified as equal. */
  readonly isStale: boolean
  /** The tables that differ. */
  readonly tables: readonly VerifiedTable[]
  readonly obstacles: readonly VerificationObstacle[]
  /** What to do about the result `different`, and otherwise null. */
  readonly repair: string | null
  /** Why the result is `failed`, and otherwise null. */
  readonly error: string | null
  /** Null unless the result is `running`. */
  readonly progress: VerificationProgress | null
  /** @format date-time */
  readonly startedAt: string
  /** The time that it has taken so far. @count */
  readonly tookMs: number
  /** Present if a node of an earlier release has started it, because of late entries. */
  readonly isAutomatic?: true
  /** The number of late entries that the result covers. Omitted if there are none, or if it says nothing about them. @count */
  readonly lateEntries?: number
  /** When an operator accepted the rows. Until they are verified as equal, the node does not rebuild them for late entries. @format date-time */
  readonly acceptedAt?: string
}

/** Whether it records that an operator has accepted the rows. */
export const isAcceptance = ({ acceptedAt, startedAt, result }: QueryVerification): boolean =>
  result === 'skipped' && acceptedAt === startedAt

export const withoutSamples = (verification: QueryVerification): QueryVerification => ({
  ...verification,
  tables: verification.tables.map(({ samples: _, ...table }) => table),
})
