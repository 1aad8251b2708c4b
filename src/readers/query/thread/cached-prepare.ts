// Caches prepared statements, because handlers prepare the same few statements for every aggregate.
import type { Database, Statement } from 'better-sqlite3'
import { LRUCache } from 'lru-cache'
import { uninterrupted } from '../../../plugin/end-thread.ts'

/** The maximum number of cached statements per read model. */
const statementsMax = 200

/**
 * Makes `db.prepare` return the same statement for the same SQL text. A statement is not reused after a call that
 * modifies it (`pluck`, `bind`, …), or while it is being iterated.
 */
export function cachePrepare(db: Database): void {
  const cache = new LRUCache<string, Statement>({ max: statementsMax })
  const prepare = db.prepare.bind(db)
  const defaultSafeIntegers = db.defaultSafeIntegers.bind(db)

  const prepareAndCache = (source: string): Statement => {
    const statement = prepare(source)
    for (const name of ['pluck', 'raw', 'expand', 'bind', 'safeIntegers'] as const) {
      const change = (statement[name] as (...values: unknown[]) => unknown).bind(statement)
      Object.defineProperty(statement, name, {
        value: (...values: unknown[]) => {
          if (cache.peek(source) === statement) cache.delete(source)
          if (name === 'expand') guardRows(statement)
          return change(...values)
        },
      })
    }
    cache.set(source, statement)
    return statement
  }

  db.prepare = ((source: string) => {
    const known = cache.get(source)
    return known === undefined || known.busy ? prepareAndCache(source) : known
  }) as Database['prepare']
  db.defaultSafeIntegers = (toggle = true) => {
    cache.clear()
    return defaultSafeIntegers(toggle)
  }
}

/** The thread must not be terminated while an expanded row is being built. See end-thread.ts. */
function guardRows(statement: Statement): void {
  const { get, all, iterate } = Object.getPrototypeOf(statement) as Statement
  const guarded: Pick<Statement, 'get' | 'all' | 'iterate'> = {
    get: (...values) => uninterrupted(() => get.apply(statement, values)),
    all: (...values) => uninterrupted(() => all.apply(statement, values)),
    iterate(...values) {
      const rows = iterate.apply(statement, values)
      const next = rows.next.bind(rows)
      return Object.defineProperty(rows, 'next', { value: () => uninterrupted(next) })
    },
  }
  for (const [name, value] of Object.entries(guarded))
    Object.defineProperty(statement, name, { value, configurable: true })
}
