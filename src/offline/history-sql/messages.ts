// The messages between `sql --events` and its child process. The child replies to each message exactly once.
import type { SqlReply, SqlStatement } from '../../readers/query/sql/sql-limits.ts'
import type { EventRow } from '../../store/sqlite/tables/events-table.ts'

export type ToChild =
  /** Compiles the statement against the empty table, so that a typo is reported before the history is read. */
  | { readonly type: 'check'; readonly statement: SqlStatement }
  | { readonly type: 'insert'; readonly rows: readonly EventRow[] }
  | { readonly type: 'run'; readonly statement: SqlStatement }

export type FromChild =
  | SqlReply
  | { readonly type: 'ready' }
  /** The temporary file could not be written. */
  | { readonly type: 'no-space'; readonly message: string }

export const whyReadOnly = 'the history cannot be changed'
