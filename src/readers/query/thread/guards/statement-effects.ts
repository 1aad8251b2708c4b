// Asks SQLite which databases a statement would write.
import Sqlite, { type Database } from 'better-sqlite3'

export interface Effects {
  /** It changes the schema or a pragma, and so possibly the effects of other statements. */
  readonly changesSetup: boolean
  /** The databases that it writes, also through triggers, by their `seq` in `pragma database_list`. */
  readonly written: readonly number[]
}

type Instruction = { readonly opcode: string; readonly p1: number | bigint; readonly p2: number | bigint }

const firesMoreTriggers = /\b(?:foreign_keys|recursive_triggers)\b/i

/** Returns undefined if the statement is itself an EXPLAIN, or does not compile. */
export function effectsOf(db: Database, source: string): Effects | undefined {
  const program = programOf(db, source)
  if (program === undefined) return undefined
  const writes = program.filter(
    ({ opcode, p2 }) => opcode === 'Vacuum' || (opcode === 'Transaction' && p2 > 0),
  )
  return {
    changesSetup: program.some(({ opcode }) => opcode === 'SetCookie') || firesMoreTriggers.test(source),
    written: writes.map(({ p1 }) => Number(p1)),
  }
}

function programOf(db: Database, source: string): readonly Instruction[] | undefined {
  try {
    return (db as Database & { explain(source: string): Instruction[] }).explain(source)
  } catch (error) {
    if (!(error instanceof Sqlite.SqliteError) || error.code !== 'SQLITE_ERROR') throw error
    // A statement may follow empty ones, which EXPLAIN does not accept.
    const [empty] = /^(?:\s|--[^\n]*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*;/.exec(source) ?? []
    return empty === undefined ? undefined : programOf(db, source.slice(empty.length))
  }
}
