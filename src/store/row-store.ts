// The public interface of a database that holds the log: ordered rows of text, which change atomically and conditionally.

/** A row of a {@link Store}. */
export interface Row {
  /** Printable ASCII, at most 255 bytes. Keys are compared byte for byte, so case and trailing spaces count. */
  readonly key: string
  /** Well-formed Unicode without NUL, at most 8 MiB in UTF-8. The store must return the identical string. */
  readonly value: string
}

/** One change in a write of a {@link Store}. */
export interface RowChange {
  readonly key: string
  /** Null deletes the row, whether or not it exists. */
  readonly value: string | null
  /**
   * The exact value that the row must have, or null if it must not exist. If omitted, the change has no condition. A
   * change with a condition never deletes.
   */
  readonly expected?: string | null
}

/** The first `limit` rows with `from` <= key < `to`. The limit is between 1 and 1,000. */
export interface RowRange {
  readonly from: string
  readonly to: string
  readonly limit: number
}

/** The options of `read` and `write` of a {@link Store}. */
export interface StoreCallOptions {
  /**
   * Aborted when the node gives up on the call. The store must then reject, and release what the call holds. Close its
   * connection, which may never answer again. The result of such a write is unknown, but must be all or nothing.
   */
  readonly signal?: AbortSignal | undefined
}

/**
 * A database that holds the log of a cluster, with every feature. Each node has its own object, calls it concurrently,
 * and gives up on a call after 10 seconds. Test an implementation with `checkStore` of `glyn-node/testing`.
 */
export interface Store {
  /** The display name, without secrets. */
  readonly location: string
  /** The SQLite file that the store opens in the node's process, if any. The node protects its locks. */
  readonly file?: string
  /**
   * Returns the rows of the range, ordered by the bytes of their keys. It shows every write that has resolved, on any
   * node, none that can still be lost, and never a part of one.
   */
  read(range: RowRange, options?: StoreCallOptions): Promise<readonly Row[]>
  /**
   * Makes all changes, and resolves with true once they are durable. If a condition fails, it makes none and resolves
   * with false. It may also do that after a conflict with a concurrent write. If it throws, the result counts as
   * unknown, but must still be all or nothing. There is at least one change. The keys are distinct and sorted, so locking
   * the rows in this order cannot deadlock.
   */
  write(changes: readonly RowChange[], options?: StoreCallOptions): Promise<boolean>
  /** The node calls it once, when it stops. */
  close(): Promise<void>
}
