// Opens the PostgreSQL adapter of LogStore without a node.
import assert from 'node:assert/strict'
import type { Test } from 'tap'
import { type Log, silentLog } from '../../src/core/log.ts'
import type { Append, LogStore } from '../../src/log-engine/log-store.ts'
import { createPostgresLogStore } from '../../src/log-engine/postgres/postgres-log-store.ts'
import { checkPostgresOptions, type PostgresOptions } from '../../src/store/postgres/postgres-options.ts'
import { first, logOf, settings, takeOver } from '../log-engine/log-store-conformance.ts'
import { eventually } from './eventually.ts'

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

/** Forms the cluster unless it exists, and takes a partition over. */
export async function openLeader(t: Test, options: PostgresOptions, partition = 1) {
  const store = openLogStore(t, options)
  await whenAvailable(() => store.form(settings, first))
  const { next } = await takeOver(
    openLogStore(t, { ...options, connectTimeoutMs: 60_000, statementTimeoutMs: 60_000 }),
    partition,
  )
  const commit = async (append: Append): Promise<boolean> =>
    (await store.commit('a', [append])).has(partition)
  /** Commits as a node does: until it knows that the entry is stored. A commit whose reply was lost is refused the next time. */
  async function write(append = next()): Promise<void> {
    if (await whenAvailable(() => commit(append))) return
    const stored = (await whenAvailable(() => logOf(store, partition))).at(-1)
    assert.deepEqual(Buffer.from(stored?.hash ?? []), Buffer.from(append.entries.at(-1)?.hash ?? []))
  }
  return { store, next, commit, write }
}

/** Repeats a call that fails with UNAVAILABLE, as a node does. */
export async function whenAvailable<Result>(call: () => Promise<Result>): Promise<Result> {
  let outcome: { readonly result: Result } | undefined
  await eventually(
    async () => {
      outcome = await call().then(
        result => ({ result }),
        error => (error.code === 'UNAVAILABLE' ? undefined : Promise.reject(error)),
      )
      return outcome !== undefined
    },
    'the database answers',
    120_000,
  )
  return (outcome as { readonly result: Result }).result
}
