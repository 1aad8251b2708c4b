// Caches prepared statements, because handlers prepare the same few statements for every aggregate.
import type { Database, Statement } from 'better-sqlite3'
import { LRUCache } from 'lru-cache'

/** The maximum number of cached statements per read model. */
const statementsMax = 200

/** Makes `db.prepare` compile each SQL text once. Its results still behave as independent statements. */
export function cachePrepare(db: Database): void {
  const cache = new LRUCache<string, Statement>({ max: statementsMax })
  const prepare = db.prepare.bind(db)
  const defaultSafeIntegers = db.defaultSafeIntegers.bind(db)

  db.prepare = ((source: string) => {
    let shared = cache.get(source)
    if (shared === undefined || shared.busy) {
      shared = prepare(source)
      cache.set(source, shared)
    }
    return copyOnWrite(shared, prepare)
  }) as Database['prepare']
  db.defaultSafeIntegers = (toggle = true) => {
    cache.clear()
    return defaultSafeIntegers(toggle)
  }
}

const modifiers: ReadonlySet<PropertyKey> = new Set(['pluck', 'raw', 'expand', 'bind', 'safeIntegers'])

/** Stands for the shared statement until a call would modify it or finds it busy, and for its own statement from then on. */
function copyOnWrite(shared: Statement, prepare: (source: string) => Statement): Statement {
  let current = shared
  // The target holds only what the query assigns.
  return new Proxy({} as Statement, {
    has: (assigned, name) => name in assigned || name in current,
    get(assigned, name, handle) {
      if (Object.hasOwn(assigned, name)) return Reflect.get(assigned, name)
      const value: unknown = Reflect.get(current, name)
      if (typeof value !== 'function') return value
      return (...values: unknown[]): unknown => {
        if (current === shared && (modifiers.has(name) || shared.busy)) current = prepare(shared.source)
        const result: unknown = Reflect.apply(Reflect.get(current, name), current, values)
        return result === current ? handle : result
      }
    },
  })
}
