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

/** Returns a store that raises the format after it has formed a cluster, as the first node does. */
export const inNewestFormat = (store: LogStore): LogStore => ({
  ...store,
  async form(...input) {
    const row = await store.form(...input)
    await store.confirm()
    await store.useLevel(row.settings.clusterId, Number.POSITIVE_INFINITY)
    return row
  },
})

/** The store is closed when the test ends. Its default timeout for connecting suits a slow machine. */
export function openLogStore(t: Test, options: PostgresOptions, log: Log = silentLog): LogStore {
  const store = createPostgresLogStore(checkPostgresOptions({ connectTimeoutMs: 60_000, ...options }), log)
  t.teardown(() => store.close())
  return store
}
