// Makes better-sqlite3 safe in a thread that can be terminated. This changes the classes of the addon, so it covers
// the read model as well as any database that a query or a handler opens itself.
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { messageOf } from '../core/errors.ts'
import { interruptible, isUninterrupted, uninterrupted } from '../threads/guarded-worker.ts'
import { testGuard } from './guard-self-test.ts'
import { testedSqlite, testedSqliteAdvice } from './tested-sqlite.ts'
import { warnOperator } from './thread-output.ts'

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

interface AddonModule {
  readonly exports?: unknown
  /** The module that has required the addon. */
  readonly parent?: { readonly filename: string } | null | undefined
}

/** An installed copy of better-sqlite3, or of a fork. */
interface Driver {
  readonly manifest: string
  readonly name: string
  readonly version: string
}

const addonPath = /[\\/]better-sqlite3[\\/].*\.node$|better_sqlite3\.node$/

/** Call it once, before any plugin loads. */
export function guardSqlite(): void {
  const dlopen = process.dlopen.bind(process)
  process.dlopen = (...values) => {
    dlopen(...values)
    guardAddon(values[0], values[1])
  }
  // The tested version loads its addon with the first database, but another may do so when it is imported.
  const loaded = Object.entries(createRequire(import.meta.url).cache)
  for (const [file, module = {}] of loaded.filter(([file]) => file.endsWith('.node')))
    queueMicrotask(() => guardAddon(module, file))
}

/** An untested version keeps the patch only if it passes the self-test. Otherwise it runs unchanged, with a warning. */
function guardAddon(module: AddonModule, file: string): void {
  const { exports: addon } = module
  if (!isSqliteAddon(addon) && !addonPath.test(file)) return
  let driver: Driver | undefined
  let restore: (() => void) | undefined
  try {
    const own = findDriver(file)
    // With the option `nativeBinding`, the addon may lie outside its package.
    driver = own ?? findDriver(module.parent?.filename ?? file)
    if (!isSqliteAddon(addon)) throw new Error('its addon has other classes')
    restore = saveMethods(addon)
    guardClasses(addon)
    if (own?.name === 'better-sqlite3' && own.version === testedSqlite.driver) return
    if (driver === undefined) throw new Error('its package cannot be found')
    testGuard(createRequire(driver.manifest)('./'), addon)
  } catch (error) {
    restore?.()
    const what =
      driver === undefined ? file : `${driver.name} ${driver.version} in ${dirname(driver.manifest)}`
    warnOperator(
      `${what} failed a self-test (${messageOf(error)}), so the process may abort if this thread is terminated during a statement. ${testedSqliteAdvice}`,
    )
  }
}

/** Returns the package that contains `path`, if it is a driver. */
function findDriver(path: string): Driver | undefined {
  const folder = dirname(path)
  const manifest = join(folder, 'package.json')
  if (!existsSync(manifest)) return folder === path ? undefined : findDriver(folder)
  const { name = '', version = '' } = JSON.parse(readFileSync(manifest, 'utf8')) as Partial<Driver>
  return name.includes('better-sqlite3') ? { manifest, name, version } : undefined
}

/** Returns a function that undoes the patch. */
function saveMethods({ Database, Statement, StatementIterator }: SqliteAddon): () => void {
  const saved = [Database, Statement, StatementIterator].map(
    ({ prototype }) => [prototype, Object.getOwnPropertyDescriptors(prototype)] as const,
  )
  return () => {
    for (const [prototype, methods] of saved) Object.defineProperties(prototype, methods)
  }
}

function guardClasses(addon: SqliteAddon): void {
  const { Database, Statement, StatementIterator } = addon
  for (const { prototype } of [Database, Statement, StatementIterator]) guardMethods(prototype)
  keepCallbacksInterruptible(Database.prototype)

  // The native `all` keeps allocating rows in a terminated thread, until V8 aborts the process. This one can be
  // terminated between any two rows. A caller that defers termination anyway gets the native one, which is faster.
  const { iterate, all: nativeAll } = Statement.prototype
  Statement.prototype.all = function all(...values) {
    if (isUninterrupted()) return nativeAll.apply(this, values)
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
