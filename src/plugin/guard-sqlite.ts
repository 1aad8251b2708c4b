// Makes better-sqlite3 safe in a thread that can be terminated. This changes the classes of the addon, so it covers
// the read model as well as any database that a query or a handler opens itself.
import { interruptible, uninterrupted } from '../threads/guarded-worker.ts'

type Method = (this: unknown, ...values: unknown[]) => unknown

interface NativeClass<Name extends string = never> {
  readonly prototype: Record<Name, Method> & Record<string, unknown>
}

interface SqliteAddon {
  readonly Database: NativeClass<'function' | 'aggregate' | 'table'>
  readonly Statement: NativeClass<'all' | 'iterate'>
  readonly StatementIterator: NativeClass
}

/** What the addon expects from the factory of a virtual table. */
type TableDefinition = [sql: string, rows: (...values: unknown[]) => Iterator<unknown>, ...rest: unknown[]]

function isSqliteAddon(addon: unknown): addon is SqliteAddon {
  const classes = Object(addon) as Record<string, unknown>
  return ['Database', 'Statement', 'StatementIterator'].every(name => typeof classes[name] === 'function')
}

/** Call it once, before the addon loads. */
export function guardSqlite(): void {
  const dlopen = process.dlopen.bind(process)
  process.dlopen = (...values) => {
    dlopen(...values)
    const { exports } = values[0] as { readonly exports?: unknown }
    if (isSqliteAddon(exports)) guardClasses(exports)
  }
}

function guardClasses(addon: SqliteAddon): void {
  const { Database, Statement, StatementIterator } = addon
  for (const { prototype } of [Database, Statement, StatementIterator]) guardMethods(prototype)
  keepCallbacksInterruptible(Database.prototype)

  // The native `all` keeps allocating rows in a terminated thread, until V8 aborts the process. This one can be
  // terminated between any two rows.
  const { iterate } = Statement.prototype
  Statement.prototype.all = function all(...values) {
    const rows: unknown[] = []
    for (const row of iterate.apply(this, values) as Iterable<unknown>) rows.push(row)
    return rows
  }
}

/** Defers termination during native calls. This delays nothing, because SQLite cannot be interrupted anyway. */
function guardMethods(prototype: Record<string, unknown>): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    if (name === 'constructor' || typeof value !== 'function') continue
    prototype[name] = function guarded(this: unknown, ...values: unknown[]): unknown {
      return uninterrupted(() => (value as Method).apply(this, values))
    }
  }
}

/**
 * User-defined functions, aggregates and virtual tables may loop, so they must stay interruptible. That is safe: the
 * addon treats a termination inside a callback like an exception, and abandons the statement.
 */
function keepCallbacksInterruptible(prototype: SqliteAddon['Database']['prototype']): void {
  const wrap = (value: unknown): unknown =>
    typeof value === 'function' ? (...values: unknown[]) => interruptible(() => value(...values)) : value
  for (const name of ['function', 'aggregate'] as const) {
    const define = prototype[name]
    prototype[name] = function defineInterruptible(...values) {
      return define.apply(this, values.map(wrap))
    }
  }

  const { table } = prototype
  prototype.table = function defineInterruptible(factory, ...options) {
    const connect = (...values: unknown[]): TableDefinition => {
      const [sql, rows, ...rest] = interruptible(() => (factory as Method)(...values)) as TableDefinition
      const scan = (...parameters: unknown[]): Iterator<unknown> => {
        const iterator = rows(...parameters)
        return { next: () => interruptible(() => iterator.next()) }
      }
      return [sql, scan, ...rest]
    }
    return table.call(this, connect, ...options)
  }
}
