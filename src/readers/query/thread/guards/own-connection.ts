// The node's handle on the connection that it shares with a query's code. The query's settings do not affect it.
import type { Database } from 'better-sqlite3'

/** The pragmas that would change the result of the node's statements, with their defaults. */
const defaults = { query_only: 0, full_column_names: 0, short_column_names: 1, reverse_unordered_selects: 0 }

/** What the query has changed. */
export interface Settings {
  hasSafeIntegers: boolean
  /** Undefined if they must be read again. */
  pragmas: readonly (readonly [name: string, byDefault: number])[] | undefined
}

/** Matches each statement that could change one of them. */
export const namesPragma = new RegExp(Object.keys(defaults).join('|'), 'i')

const changedPragmas = (db: Database): NonNullable<Settings['pragmas']> =>
  Object.entries(defaults).filter(
    ([name, value]) => Number(db.prepare(`pragma ${name}`).pluck().get()) !== value,
  )

export function ownConnection(plain: Database, settings: Settings): Database {
  function withDefaults<Values extends unknown[], Result>(method: (...values: Values) => Result) {
    return (...values: Values): Result => {
      settings.pragmas ??= changedPragmas(plain)
      const { hasSafeIntegers, pragmas } = settings
      if (!hasSafeIntegers && pragmas.length === 0) return method(...values)
      plain.defaultSafeIntegers(false)
      for (const [name, value] of pragmas) plain.exec(`pragma ${name} = ${value}`)
      try {
        return method(...values)
      } finally {
        plain.defaultSafeIntegers(hasSafeIntegers)
        for (const [name, value] of pragmas) plain.exec(`pragma ${name} = ${1 - value}`)
      }
    }
  }
  const prepare = withDefaults((source: string) => plain.prepare(source))
  const own: Database = Object.create(plain)
  return Object.assign(own, {
    exec: withDefaults(plain.exec.bind(own)),
    pragma: withDefaults(plain.pragma.bind(plain)),
    prepare(source: string) {
      const statement = prepare(source)
      for (const name of ['run', 'get', 'all'] as const)
        Object.defineProperty(statement, name, { value: withDefaults(statement[name].bind(statement)) })
      return statement
    },
  })
}
