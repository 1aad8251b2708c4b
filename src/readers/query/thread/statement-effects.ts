// Asks SQLite where the statements of a script end, and what a statement would do.
import Sqlite, { type Database } from 'better-sqlite3'

export interface Effects {
  /** It begins or ends a transaction or a savepoint. */
  readonly isControl: boolean
  readonly endsTransaction: boolean
  /** It changes the schema, the attached databases or a pragma, and so possibly the effects of other statements. */
  readonly changesSetup: boolean
  /** The databases that it writes, also through triggers, by their `seq` in `pragma database_list`. */
  readonly written: readonly number[]
}

type Instruction = { readonly opcode: string; readonly p1: number | bigint; readonly p2: number | bigint }

export function effectsOf(db: Database, source: string): Effects {
  const program = programOf(db, source)
  const has = (...opcodes: string[]): boolean => program.some(({ opcode }) => opcodes.includes(opcode))
  const isControl = has('AutoCommit', 'Savepoint')
  const writes = program.filter(
    ({ opcode, p2 }) => opcode === 'Vacuum' || (opcode === 'Transaction' && p2 > 0),
  )
  return {
    isControl,
    endsTransaction: program.some(({ opcode, p1 }) => opcode === 'AutoCommit' && p1 > 0),
    changesSetup: has('Expire', 'SetCookie'),
    // `begin immediate` only locks.
    written: isControl ? [] : writes.map(({ p1 }) => Number(p1)),
  }
}

/** Empty if the statement is itself an EXPLAIN, or no longer compiles. */
function programOf(db: Database, source: string): readonly Instruction[] {
  try {
    return (db as Database & { explain(source: string): Instruction[] }).explain(source)
  } catch (error) {
    if (!(error instanceof Sqlite.SqliteError) || error.code !== 'SQLITE_ERROR') throw error
    // A statement may follow empty ones, which EXPLAIN does not accept.
    const next = source.indexOf(';') + 1
    return next === 0 ? [] : programOf(db, source.slice(next))
  }
}

/** The semicolon, and the tokens of SQL that can contain one. Compiling up to each of those would take quadratic time. */
const withSemicolon = /'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|--[^\n]*|\/\*.*?(?:\*\/|$)|;/gs

function* possibleEnds(script: string): Generator<number> {
  for (const { 0: token, index } of script.matchAll(withSemicolon))
    if (token === ';' && index + 1 < script.length) yield index + 1
  yield script.length
}

/** Compiles each statement only after the previous one has run. A semicolon ends a statement if the text up to it compiles. */
export function* statementsOf<Compiled>(
  script: string,
  compile: (source: string) => Compiled,
): Generator<Compiled> {
  function attempt(source: string): Compiled | Error {
    try {
      return compile(source)
    } catch (error) {
      return error as Error
    }
  }
  let [start, previous] = [0, 0]
  for (const end of possibleEnds(script)) {
    const isFirstAttempt = start === previous
    previous = end
    const found = attempt(script.slice(start, end))
    if (found instanceof Sqlite.SqliteError) {
      // The rest of the script compiles up to its first statement's end, unless that statement is really wrong.
      const rest = isFirstAttempt || end === script.length ? attempt(script.slice(start)) : undefined
      if (rest instanceof Sqlite.SqliteError) throw rest
      continue
    }
    start = end
    // A RangeError means that there were only comments.
    if (!(found instanceof Error)) yield found
    else if (!(found instanceof RangeError)) throw found
  }
}
