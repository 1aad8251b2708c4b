// Shares one connection between the node and a query's code. The node gets a handle of its own, and every statement of
// the query passes `guarded`, which applies the rules of the current phase.
import type { Database, Statement } from 'better-sqlite3'
import { LRUCache } from 'lru-cache'
import { refuseClockInSchema } from './clock-in-schema.ts'
import { namesPragma, ownConnection, type Settings } from './own-connection.ts'
import { guardAnswers } from './read-only.ts'
import { replaySql } from './replayed-sql.ts'
import { type StatementKind, shapeOf, statementAt, wordAt } from './split-script.ts'
import { type Effects, effectsOf } from './statement-effects.ts'
import { guardTransaction, type TransactionGuard } from './transaction-guard.ts'
import { UnsafeWrites } from './unsafe-writes.ts'
import { atCaller, type Compiled, type Method, type StatementOwner, UserStatement } from './user-statement.ts'

/** The maximum number of cached statements per read model. Handlers prepare the same few for every aggregate. */
const statementsMax = 200

/** The SQL for which `db.prepare` has thrown an error. */
export const uncompiledSql = new WeakMap<object, string>()

/** A rebuild cannot empty an attached file, so every event would count again there. */
const attachedWriteText =
  'a query must not write to an attached database, where a rebuild would count every event again. Create those tables in the read model instead'

export interface SharedConnection {
  /** The same connection, for the node's statements. The query's guards and settings do not apply to it. */
  readonly own: Database
  readonly unsafeWrites: UnsafeWrites
  hasAttachedFiles(): boolean
  /** Whether a write to an attached file was refused, even if the query has caught the error. */
  hasRefusedAttachedWrite(): boolean
  readonly withinTransaction: TransactionGuard
  /** Runs an action that must not write. If it writes, also after an `await`, its changes are rolled back and it fails. */
  readOnly<Result>(action: () => Result): Result
  drainIterators(): void
  /** Sets the function that commits the node's open transaction before a statement that needs none, as from a timer of `init`. */
  beforeOwnTransaction(commit: () => void): void
}

/** One statement, or several of a script that no rule needs to tell apart. */
interface Sql extends Pick<Statement, 'source' | 'readonly'> {
  readonly kind: StatementKind
  /** Its values are part of its text, so the same text may never run again. */
  readonly isScript?: boolean
}

const mayNeedNoTransaction = /\b(begin|vacuum|pragma|attach|detach)\b/i

const isOneSelect = (script: string): boolean =>
  wordAt(script, 0)[0] === 'select' && statementAt(script, 0).end === script.length

/** `pragma optimize` would also write statistics into attached files, so it is limited to the read model. */
function withOwnOptimize(source: string): string {
  const [first, end] = wordAt(source, 0)
  const isOptimize = first === 'pragma' && wordAt(source, end)[0] === 'optimize'
  return isOptimize ? `pragma main.${source.slice(end)}` : source
}

/** Turns `db` into the query's handle. */
export function shareConnection(db: Database): SharedConnection {
  const plain: Database = Object.create(Object.getPrototypeOf(db), Object.getOwnPropertyDescriptors(db))
  const settings: Settings = { hasSafeIntegers: false, pragmas: [] }
  const own = ownConnection(plain, settings)
  const unsafeWrites = new UnsafeWrites(own)
  const handling = guardTransaction(db, own, unsafeWrites)
  const answers = guardAnswers(db)
  const cache = new LRUCache<string, Compiled>({ max: statementsMax, memoMethod: compile })
  const effects = new LRUCache<string, Effects>({ max: statementsMax })
  const kinds = new LRUCache<string, StatementKind>({
    max: statementsMax,
    memoMethod: sql => statementAt(sql, 0).kind,
  })
  const kindOf = (source: string): StatementKind => kinds.get(source) ?? kinds.memo(source)
  const cached = (source: string): Compiled => cache.get(source) ?? cache.memo(source)
  const isReadOnly = db.readonly
  // A read-only connection only answers.
  const noticeTime = isReadOnly ? undefined : replaySql(plain, handling.drainIterators)
  let attachedFiles: readonly number[] = []
  let hasRefusedAttachedWrite = false
  let commitOpen: (() => void) | undefined

  function compile(source: string): Compiled {
    refuseClockInSchema(source)
    const { hasSafeIntegers } = settings
    return {
      statement: plain.prepare(withOwnOptimize(source)),
      shape: null,
      hasSafeIntegers,
      wasIterated: false,
    }
  }

  function readSetup(source: string): void {
    if (namesPragma.test(source)) settings.pragmas = undefined
    if (!/(at|de)tach/i.test(source) || !db.open) return
    effects.clear()
    const files = plain.prepare(`select seq from pragma_database_list where seq > 1 and file != ''`)
    attachedFiles = files.pluck().all().map(Number)
  }

  const isAnswering = (): boolean => !handling.isEntered() && answers.isAnswering()
  /** Only then is a statement compiled a second time, to learn its effects. */
  const hasAttachedFiles = (): boolean => attachedFiles.length > 0

  function checkAttached({ source, kind, isScript }: Sql): Effects | undefined {
    // `begin immediate` only locks.
    if (kind === 'control' || kind === 'ending') return { changesSetup: false, written: [] }
    const key = isScript && kind === 'other' ? shapeOf(source) : source
    let known = effects.get(key)
    if (known === undefined) {
      known = effectsOf(plain, source)
      effects.set(key, known)
    }
    if (!known?.written.some(seq => attachedFiles.includes(seq))) return known
    hasRefusedAttachedWrite = true
    throw new Error(attachedWriteText)
  }

  function guarded(sql: Sql, method: Method, run: () => unknown): unknown {
    const { kind } = sql
    const isAnswer = isAnswering()
    const known = hasAttachedFiles() ? checkAttached(sql) : undefined
    // Query builders wrap reads in transactions, so these statements are skipped rather than refused.
    if (isAnswer && (kind === 'control' || kind === 'ending')) return { changes: 0, lastInsertRowid: 0 }
    try {
      if (isAnswer) return sql.readonly ? run() : answers.undone(run)
      if (handling.isEntered()) return handling.inside(kind === 'ending', run)
      return handling.outside(method, kind === 'other' && !isOneSelect(sql.source), () => {
        if (mayNeedNoTransaction.test(sql.source)) commitOpen?.()
        return run()
      })
    } finally {
      if (known?.changesSetup !== false && effects.size > 0) effects.clear()
      if (kind === 'setup') readSetup(sql.source)
    }
  }

  /** Passes as many statements at once to SQLite as the rules allow. */
  function runScript(script: string): void {
    const isAnswer = isAnswering()
    refuseClockInSchema(script)
    if (!isAnswer) noticeTime?.(script)
    const isSingle = (kind: StatementKind): boolean =>
      kind === 'setup' ||
      hasAttachedFiles() ||
      isReadOnly ||
      (isAnswer ? kind !== 'other' : kind === 'ending' && handling.isEntered())
    let done = 0
    function runUpTo(end: number, kind: StatementKind): void {
      if (end === done) return
      const text = withOwnOptimize(script.slice(done, end))
      done = end
      // A read-only connection rewrites a `create` whose `drop` it has skipped.
      const source = isReadOnly && wordAt(text, 0)[0] === 'create' ? cached(text).statement.source : text
      // An answer's writes run in a savepoint, in which some pragmas fail or have no effect.
      const readonly = isAnswer && kind === 'setup' && cached(text).statement.readonly
      guarded({ source, kind, readonly, isScript: true }, 'run', () => plain.exec(source))
    }
    for (let start = 0; start < script.length;) {
      const { kind, end } = statementAt(script, start)
      if (isSingle(kind)) {
        runUpTo(start, 'other')
        runUpTo(end, kind)
      }
      start = end
    }
    runUpTo(script.length, 'other')
  }

  function execute(statement: Statement, method: Method, values: unknown[]): unknown {
    const isRead = statement.reader && statement.readonly
    const isAnswer = isAnswering()
    const isAnswerLoop = method === 'iterate' && isAnswer
    const run = (): unknown =>
      isAnswerLoop && !isRead ? statement.all(...values).values() : statement[method](...values)
    const { source, readonly } = statement
    if (!isAnswer) noticeTime?.(source, values)
    const result = isRead ? run() : guarded({ source, readonly, kind: kindOf(source) }, method, run)
    if (method !== 'iterate') return result
    return (isAnswerLoop ? answers : handling).track(result as IterableIterator<unknown>)
  }

  const owner: StatementOwner = { db, compile, execute }
  db.prepare = ((source: string) => {
    try {
      return new UserStatement(owner, cached(source), settings.hasSafeIntegers) as unknown as Statement
    } catch (error) {
      uncompiledSql.set(Object(error), source)
      throw atCaller(error, db.prepare)
    }
  }) as Database['prepare']
  db.exec = script => {
    if (typeof script !== 'string') throw new TypeError('db.exec expects a string')
    try {
      runScript(script)
    } catch (error) {
      throw atCaller(error, db.exec)
    }
    return db
  }
  db.pragma = (text, options) => {
    const source = withOwnOptimize(`pragma ${text}`)
    return guarded({ source, readonly: false, kind: 'setup' }, 'all', () =>
      plain.pragma(source.slice('pragma '.length), options),
    )
  }
  db.defaultSafeIntegers = (toggle = true) => {
    plain.defaultSafeIntegers(toggle)
    settings.hasSafeIntegers = toggle
    return db
  }
  function readOnly<Result>(action: () => Result): Result {
    unsafeWrites.checkWhole()
    return answers.readOnly(action)
  }
  const { drainIterators } = answers
  return {
    own,
    unsafeWrites,
    hasAttachedFiles,
    hasRefusedAttachedWrite: () => hasRefusedAttachedWrite,
    withinTransaction: handling.enter,
    readOnly,
    drainIterators,
    beforeOwnTransaction(commit) {
      commitOpen = commit
    },
  }
}
