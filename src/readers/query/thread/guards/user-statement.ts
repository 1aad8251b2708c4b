// What `db.prepare` returns to a query. Statements with the same text share one compilation, but behave independently.
import Sqlite, { type Database, type Statement } from 'better-sqlite3'
import { hasDependencyText } from '../../../../core/foreign-texts/dependencies.ts'

export type Method = 'run' | 'get' | 'all' | 'iterate'
type Shape = 'pluck' | 'raw' | 'expand' | null

/** A compiled statement, with the modes that its last user has left. */
export interface Compiled {
  readonly statement: Statement
  shape: Shape
  hasSafeIntegers: boolean
  /** Only then can it be busy. Asking the addon is a noticeable part of a short `handle`. */
  wasIterated: boolean
}

export interface StatementOwner {
  readonly db: Database
  compile(source: string): Compiled
  execute(statement: Statement, method: Method, values: unknown[]): unknown
}

/** Starts the stack of SQLite's error at the caller of `method`. A stack has ten frames, and ours would displace the query's. */
export function atCaller(error: unknown, method: (...values: never[]) => unknown): unknown {
  if (!(error instanceof Error)) return error
  const hasWrongType = hasDependencyText(error, 'unbindableValue')
  if (hasWrongType) error.message += '. Convert a boolean to 0 or 1, and a Date or an object to a string'
  if (hasWrongType || hasDependencyText(error, 'wrongParameters') || error instanceof Sqlite.SqliteError)
    Error.captureStackTrace(error, method)
  return error
}

/** A query creates one for each event, so a `Proxy` would slow down rebuilds. */
export class UserStatement {
  readonly #owner: StatementOwner
  #compiled: Compiled
  #isShared = true
  #shape: Shape = null
  #hasSafeIntegers: boolean

  constructor(owner: StatementOwner, shared: Compiled, hasSafeIntegers: boolean) {
    this.#owner = owner
    this.#compiled = shared
    this.#hasSafeIntegers = hasSafeIntegers
  }

  get database(): Database {
    return this.#owner.db
  }

  #call(name: keyof Statement, values: unknown[]): unknown {
    // A compilation learns of a changed table only when it runs, so a shared one may have outdated columns.
    const needsOwn = name === 'bind' || name === 'columns'
    if (this.#isShared && (needsOwn || (this.#compiled.wasIterated && this.#compiled.statement.busy))) {
      this.#compiled = this.#owner.compile(this.#compiled.statement.source)
      this.#isShared = false
    }
    const compiled = this.#compiled
    const { statement } = compiled
    if (compiled.shape !== this.#shape)
      statement[this.#shape ?? compiled.shape ?? 'raw'](this.#shape !== null)
    if (compiled.hasSafeIntegers !== this.#hasSafeIntegers) statement.safeIntegers(this.#hasSafeIntegers)
    compiled.shape = this.#shape
    compiled.hasSafeIntegers = this.#hasSafeIntegers
    compiled.wasIterated ||= name === 'iterate'
    if (name === 'run' || name === 'get' || name === 'all' || name === 'iterate')
      return this.#owner.execute(statement, name, values)
    const result: unknown = Reflect.apply(statement[name] as () => unknown, statement, values)
    const isOn = values[0] !== false
    if (name === 'safeIntegers') compiled.hasSafeIntegers = this.#hasSafeIntegers = isOn
    else if ((name === 'pluck' || name === 'raw' || name === 'expand') && (isOn || this.#shape === name))
      compiled.shape = this.#shape = isOn ? name : null
    return result === statement ? this : result
  }

  static {
    for (const name of 'run get all iterate pluck raw expand bind safeIntegers columns toString'.split(' ')) {
      function value(this: UserStatement, ...values: unknown[]): unknown {
        try {
          return this.#call(name as keyof Statement, values)
        } catch (error) {
          throw atCaller(error, value)
        }
      }
      Object.defineProperty(UserStatement.prototype, name, { value, writable: true })
    }
    for (const name of ['source', 'reader', 'readonly', 'busy'] as const)
      Object.defineProperty(UserStatement.prototype, name, {
        get(this: UserStatement): unknown {
          return this.#compiled.statement[name]
        },
      })
  }
}
