// The limits of SQL statements on read models, and the messages exchanged with the child process.

export const sqlLimits = {
  /** The default number of rows in a result. */
  rowsDefault: 1000,
  rowsMax: 100_000,
  /** A result ends with the row that reaches this size as JSON. A single row that is larger is rejected. */
  bytesMax: 8 * 1024 * 1024,
  /** How much the memory of the child process may grow after it has started. */
  heapBytesMax: 256 * 1024 * 1024,
  statementCharactersMax: 100_000,
  timeoutMs: 10_000,
  /** The maximum number of concurrent statements per node. */
  atOnceMax: 4,
  /** How long to wait for a lock that a checkpoint of the write-ahead log holds. */
  busyMs: 2000,
}

/** A SQL value in JSON. Integers beyond 2^53 and infinite numbers become strings, and a blob becomes `{ base64 }`. */
export type SqlValue = string | number | null | { readonly base64: string }

/** The result of a SELECT. */
export interface SqlAnswer {
  /** The column names from the statement. A duplicate name gets a suffix: `id`, `id_2`. */
  readonly columns: readonly string[]
  readonly rows: readonly Readonly<Record<string, SqlValue>>[]
  /** Whether rows were omitted because of the row limit or the size limit. */
  readonly truncated: boolean
}

export type SqlParameter = string | number | boolean | null

export interface SqlStatement {
  readonly text: string
  readonly parameters: Readonly<Record<string, SqlParameter>>
  readonly rows: number
  readonly limits: typeof sqlLimits
}

export interface SqlRequest extends SqlStatement {
  readonly path: string
}

/** The input of the thread that monitors the memory of a statement. */
export interface MemoryWatch {
  readonly bytesMax: number
  /** The message that is written to stderr before the process is killed. */
  readonly complaint: string
  /** The id of the OS process that waits for the result. */
  readonly parent: number
}

export const tooMuchMemory = ({ heapBytesMax }: typeof sqlLimits): string =>
  `the statement needs more than ${heapBytesMax / 1024 ** 2} MiB of memory: select fewer rows or columns`

export type SqlReply =
  | { readonly type: 'answer'; readonly answer: SqlAnswer }
  /** The statement was rejected for this reason. */
  | { readonly type: 'refused'; readonly message: string }

export const whatIsAllowed = 'allowed: one select (or with … select, values, explain)'
