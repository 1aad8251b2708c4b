// Keeps answers from writing to the read model, also after an `await`.
//
// Answers share the connection of `handle`, because they may need the functions and temporary tables from `init`. So no
// transaction may stay open while an answer waits. Its synchronous part runs in one savepoint that is rolled back, and so
// does each later statement that could write. `pragma query_only` would make SQLite recompile every statement.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Database, Statement } from 'better-sqlite3'

/** The connection of the answer to which the running code belongs. */
const answering = new AsyncLocalStorage<Database>()

const gap = String.raw`(?:\s|--[^\n]*\n|/\*(?:[^*]|\*(?!/))*\*/)*`
const control = String.raw`(?:begin|commit|end|rollback|savepoint|release)\b`
const onlyControl = new RegExp(String.raw`^${gap}${control}[^;]*[;\s]*$`, 'i')
const anyControl = new RegExp(`(?:^|;)${gap}${control}`, 'i')

type Method = (...values: unknown[]) => unknown

/** Makes an answer's calls of a method go to `instead`. Other callers are not affected. */
function intercept(
  db: Database,
  [target, name]: readonly [Database, keyof Database] | readonly [Statement, keyof Statement],
  instead: (original: Method, values: unknown[]) => unknown,
): void {
  const original: Method = Reflect.get(target, name).bind(target)
  const value: Method = (...values) =>
    answering.getStore() === db ? instead(original, values) : original(...values)
  Object.defineProperty(target, name, { value, writable: true })
}

export interface AnswerGuard {
  /** Runs an answer. If it writes, its changes are undone and it fails. */
  readOnly<Result>(action: () => Result): Result
  /** Reads the remaining rows of the answers' iterators into memory, because an open iterator blocks every write. */
  drainIterators(): void
}

/** Call it before the query's code gets the connection. */
export function guardAnswers(db: Database): AnswerGuard {
  const [begin, undo, release] = ['savepoint', 'rollback to', 'release'].map(verb =>
    db.prepare(`${verb} glyn_answer`),
  ) as [Statement, Statement, Statement]
  const changes = db.prepare<[], number>('select total_changes()').pluck()
  const iterators: DrainableRows[] = []
  let isInSavepoint = false

  function drainIterators(): void {
    while (iterators.length > 0) iterators.pop()?.drain()
  }

  function inSavepoint<Result>(action: () => Result): Result {
    if (isInSavepoint) return action()
    drainIterators()
    const before = changes.get()
    begin.run()
    isInSavepoint = true
    try {
      const result = action()
      if (db.open && changes.get() !== before)
        throw new Error('it wrote to the read model; an answer must only read')
      return result
    } finally {
      isInSavepoint = false
      drainIterators()
      if (db.open && db.inTransaction) {
        undo.run()
        release.run()
      }
    }
  }

  const undone = (original: Method, values: unknown[]): unknown => inSavepoint(() => original(...values))

  function guardStatement(statement: Statement): Statement {
    // Query builders wrap reads in transactions, so these statements are skipped rather than refused.
    if (!statement.reader && onlyControl.test(statement.source))
      intercept(db, [statement, 'run'], () => ({ changes: 0, lastInsertRowid: 0 }))
    else if (!statement.readonly)
      for (const name of ['run', 'get', 'all'] as const) intercept(db, [statement, name], undone)
    intercept(db, [statement, 'iterate'], (original, values) => {
      const source = statement.readonly ? original(...values) : statement.all(...values).values()
      const rows = new DrainableRows(source as IterableIterator<unknown>)
      if (iterators.push(rows) === 1) queueMicrotask(drainIterators)
      return rows
    })
    return statement
  }

  const prepare = db.prepare.bind(db)
  db.prepare = ((source: string) => guardStatement(prepare(source))) as Database['prepare']
  intercept(db, [db, 'pragma'], undone)
  intercept(db, [db, 'exec'], (original, values) => {
    const source = String(values[0])
    if (onlyControl.test(source)) return db
    if (anyControl.test(source))
      throw new Error('it ran a script with a transaction; an answer must only read')
    return undone(original, values)
  })

  const readOnly = <Result>(action: () => Result): Result =>
    answering.run(db, () =>
      inSavepoint(() => {
        const result = action()
        if (!isThenable(result)) return result
        // A query builder may execute in `then`, which must therefore be called here.
        const settled = new Promise((resolve, reject) => result.then(resolve, reject))
        // If the synchronous part has written, the caller gets that error and never awaits this promise.
        settled.catch(() => {})
        return settled as Result
      }),
    )
  return { readOnly, drainIterators }
}

const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as PromiseLike<unknown> | null | undefined)?.then === 'function'

/** Streams the rows of a statement until it is drained, and then continues from memory. */
class DrainableRows implements IterableIterator<unknown> {
  #source: IterableIterator<unknown>
  #failure: { readonly error: unknown } | undefined

  constructor(source: IterableIterator<unknown>) {
    this.#source = source
  }

  drain(): void {
    try {
      this.#source = [...this.#source].values()
    } catch (error) {
      this.#failure = { error }
    }
  }

  next(): IteratorResult<unknown> {
    if (this.#failure !== undefined) throw this.#failure.error
    return this.#source.next()
  }

  return(): IteratorResult<unknown> {
    this.#source.return?.()
    this.#source = [].values()
    return this.#source.next()
  }

  [Symbol.iterator](): this {
    return this
  }
}
