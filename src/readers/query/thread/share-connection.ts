// Shares one connection between the node and a query's code. The node gets a handle of its own, and every statement of
// the query passes `guarded`, which applies the rules of the current phase.
import type { Database, Statement } from 'better-sqlite3'
import { LRUCache } from 'lru-cache'
import { changedPragmas, ownConnection, type Settings } from './own-connection.ts'
import { guardAnswers } from './read-only.ts'
import { type Effects, effectsOf, statementsOf } from './statement-effects.ts'
import { guardTransaction, type TransactionGuard } from './transaction-guard.ts'
import { UnsafeWrites } from './unsafe-writes.ts'
import { atCaller, type Compiled, type Method, type StatementOwner, UserStatement } from './user-statement.ts'

/** The maximum number of cached statements per read model. Handlers prepare the same few for every aggregate. */
const statementsMax = 200

/** The SQL for which `db.prepare` has thrown an error. */
export const uncompiledSql = new WeakMap<object, string>()

export interface SharedConnection {
  /** The same connection, for the node's statements. The query's guards and settings do not apply to it. */
  readonly own: Database
  readonly unsafeWrites: UnsafeWrites
  readonly withinTransaction: TransactionGuard
  /** Runs an action that must not write. If it writes, also after an `await`, its changes are rolled back and it fails. */
  readOnly<Result>(action: () => Result): Result
  drainIterators(): void
}

/** Turns `db` into the query's handle. */
export function shareConnection(db: Database, refusesAttachedWrites: boolean): SharedConnection {
  const plain: Database = Object.create(Object.getPrototypeOf(db), Object.getOwnPropertyDescriptors(db))
  const settings: Settings = { hasSafeIntegers: false, pragmas: [] }
  const own = ownConnection(plain, settings)
  const unsafeWrites = new UnsafeWrites(own)
  const handling = guardTransaction(db, own, () => unsafeWrites.add('late'))
  const answers = guardAnswers(db)
  const cache = new LRUCache<string, Compiled>({ max: statementsMax, memoMethod: compile })
  const effects = new LRUCache<string, Effects>({
    max: statementsMax,
    memoMethod: sql => effectsOf(plain, sql),
  })
  const cached = (source: string): Compiled => cache.get(source) ?? cache.memo(source)
  let attachedFiles: readonly number[] = []

  function compile(source: string): Compiled {
    const { hasSafeIntegers } = settings
    return { statement: plain.prepare(source), shape: null, hasSafeIntegers, wasIterated: false }
  }

  function readSetup(): void {
    effects.clear()
    settings.pragmas = changedPragmas(plain)
    const files = plain.prepare(`select seq from pragma_database_list where seq > 1 and file != ''`)
    attachedFiles = files.pluck().all().map(Number)
  }

  function guarded(sql: Pick<Statement, 'source' | 'readonly'>, method: Method, run: () => unknown): unknown {
    const isAnswer = !handling.isEntered() && answers.isAnswering()
    // SQLite calls `commit`, `attach` and pragmas read-only. An ordinary write is not compiled a second time.
    const known = sql.readonly || isAnswer || attachedFiles.length > 0 ? effects.memo(sql.source) : undefined
    if (known?.written.some(seq => attachedFiles.includes(seq))) {
      if (refusesAttachedWrites || handling.isEntered()) unsafeWrites.add('attached')
      if (refusesAttachedWrites) throw new Error('a replay must not write to an attached database')
    }
    // Query builders wrap reads in transactions, so these statements are skipped rather than refused.
    if (isAnswer && known?.isControl) return { changes: 0, lastInsertRowid: 0 }
    try {
      if (isAnswer) return sql.readonly ? run() : answers.undone(run)
      return handling.isEntered()
        ? handling.inside(known?.endsTransaction, run)
        : handling.outside(method, run)
    } finally {
      if (known?.changesSetup && db.open) readSetup()
    }
  }

  function execute(statement: Statement, method: Method, values: unknown[]): unknown {
    const isRead = statement.reader && statement.readonly
    const isAnswerLoop = method === 'iterate' && !handling.isEntered() && answers.isAnswering()
    const run = (): unknown =>
      isAnswerLoop && !isRead ? statement.all(...values).values() : statement[method](...values)
    const result = isRead ? run() : guarded(statement, method, run)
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
      for (const { statement } of statementsOf(script, cached))
        guarded(statement, 'run', () => plain.exec(statement.source))
    } catch (error) {
      throw atCaller(error, db.exec)
    }
    return db
  }
  db.pragma = (source, options) => {
    const result = guarded({ source: `pragma ${source}`, readonly: false }, 'all', () =>
      plain.pragma(source, options),
    )
    readSetup()
    return result
  }
  db.defaultSafeIntegers = (toggle = true) => {
    plain.defaultSafeIntegers(toggle)
    settings.hasSafeIntegers = toggle
    return db
  }
  const { readOnly, drainIterators } = answers
  return { own, unsafeWrites, withinTransaction: handling.enter, readOnly, drainIterators }
}
