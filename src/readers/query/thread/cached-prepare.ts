// Caches prepared statements, because handlers prepare the same few statements for every aggregate.
import type { Database, Statement } from 'better-sqlite3'
import { LRUCache } from 'lru-cache'

/** The maximum number of cached statements per read model. */
const statementsMax = 200

/** Only these statements can be busy. Asking the addon is a noticeable part of a short `handle`. */
const iterated = new WeakSet<Statement>()
const isBusy = (statement: Statement): boolean => iterated.has(statement) && statement.busy

/** Makes `db.prepare` compile each SQL text once. Its results still behave as independent statements. */
export function cachePrepare(db: Database): void {
  const cache = new LRUCache<string, Statement>({ max: statementsMax })
  const original = db.prepare.bind(db)
  /** A later copy of a statement must get the integer mode of its first compilation. */
  const preparing =
    (isSafe: boolean) =>
    (source: string): Statement =>
      original(source).safeIntegers(isSafe)
  let prepare = preparing(false)
  const defaultSafeIntegers = db.defaultSafeIntegers.bind(db)

  db.prepare = ((source: string) => {
    let shared = cache.get(source)
    if (shared === undefined || isBusy(shared)) {
      shared = prepare(source)
      cache.set(source, shared)
    }
    return new CopyOnWrite(shared, prepare) as unknown as Statement
  }) as Database['prepare']
  db.defaultSafeIntegers = (toggle = true) => {
    cache.clear()
    prepare = preparing(toggle)
    return defaultSafeIntegers(toggle)
  }
}

const modifiers = ['pluck', 'raw', 'expand', 'bind', 'safeIntegers'] as const

/**
 * Stands for the shared statement until a call would modify it or finds it busy, and for its own statement from then on.
 * A query creates one for each event, so a `Proxy` would slow down rebuilds.
 */
class CopyOnWrite {
  #current: Statement
  /** Undefined once the statement is no longer shared. */
  #prepare: ((source: string) => Statement) | undefined

  constructor(shared: Statement, prepare: (source: string) => Statement) {
    this.#current = shared
    this.#prepare = prepare
  }

  static {
    for (const name of [...modifiers, 'run', 'get', 'all', 'iterate', 'columns', 'toString'] as const) {
      const modifies = modifiers.some(modifier => modifier === name)
      function value(this: CopyOnWrite, ...values: unknown[]): unknown {
        if (this.#prepare !== undefined && (modifies || isBusy(this.#current))) {
          this.#current = this.#prepare(this.#current.source)
          this.#prepare = undefined
        }
        if (name === 'iterate') iterated.add(this.#current)
        const result: unknown = Reflect.apply(this.#current[name], this.#current, values)
        return modifies ? this : result
      }
      Object.defineProperty(CopyOnWrite.prototype, name, { value, writable: true })
    }
    for (const name of ['database', 'source', 'reader', 'readonly', 'busy'] as const)
      Object.defineProperty(CopyOnWrite.prototype, name, {
        get(this: CopyOnWrite): unknown {
          return this.#current[name]
        },
      })
  }
}
