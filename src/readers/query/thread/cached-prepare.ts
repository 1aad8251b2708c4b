// Caches prepared statements, because handlers prepare the same few statements for every aggregate.
import type { Database, Statement } from 'better-sqlite3'
import { LRUCache } from 'lru-cache'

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
