// Opens the PostgreSQL adapter of LogStore without a node.
import type { Test } from 'tap'
import { type Log, silentLog } from '../../src/core/log.ts'
import type { LogStore } from '../../src/log-engine/log-store.ts'
import { createPostgresLogStore } from '../../src/log-engine/postgres/postgres-log-store.ts'
import { checkPostgresOptions, type PostgresOptions } from '../../src/store/postgres/postgres-options.ts'

let schemas = 0

export function newSchema(): string {
  schemas += 1
  return `log_${schemas}`
}

/** The store is closed when the test ends. Its default timeout for connecting suits a slow machine. */
export function openLogStore(t: Test, options: PostgresOptions, log: Log = silentLog): LogStore {
  const store = createPostgresLogStore(checkPostgresOptions({ connectTimeoutMs: 60_000, ...options }), log)
  t.teardown(() => store.close())
  return store
}
