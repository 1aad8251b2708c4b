// A runner on a manual clock, whose host is the test.
import Sqlite from 'better-sqlite3'
import type { Test } from 'tap'
import { normalizeQuery } from '../../../src/readers/query/query-declaration.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { startQueryRunner } from '../../../src/readers/query/thread/start-query-runner.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createMemorySource } from './memory-source.ts'

export const localLog = { path: 'glyn.db', readerModule: 'reader' }
export const close = { type: 'close', isUrgent: false }

/** `query` is a function query, or fields of a definition. The read model is a file only if `settings` has a path. */
export async function openRunner(t: Test, { query = {}, settings = {}, openReader, shareOf } = {}) {
  const clock = createManualClock()
  const source = createMemorySource(null, clock)
  const seen = { reports: [], handled: [], databases: [], isClosed: false, workedMs: 0, yields: 0 }
  const handle = (_id, events) => void seen.handled.push(...events.map(({ position }) => position.index))
  const definition = { name: 'counts', handle, answer: { count: () => seen.handled.length }, ...query }
  let receive: (message: unknown) => void
  startQueryRunner({
    port: {
      post: report => seen.reports.push(report),
      onMessage(listener) {
        receive = listener
      },
      close() {
        seen.isClosed = true
      },
    },
    load: async () => normalizeQuery(typeof query === 'function' ? query : definition),
    soon(action) {
      seen.yields += 1
      clock.soon(action)
    },
    after: clock.after,
    now: () => clock.now() + seen.workedMs,
    wallTime: clock.wallTime,
    buildLimits: { openMs: 200, logPages: 2000, shareOf },
    connect(path) {
      seen.databases.push(new Sqlite(settings.path === undefined ? ':memory:' : path))
      seen.databases.at(-1).exec('pragma synchronous = off; pragma journal_mode = wal')
      return seen.databases.at(-1)
    },
    openReader,
  })
  t.teardown(() => receive({ type: 'close', isUrgent: true }))

  /** Returns the types of the reports that the messages cause, without those of the calls into the query. */
  const send = async (...messages) => {
    const before = seen.reports.length
    for (const message of messages) receive(message)
    await clock.advance(0)
    return seen.reports.slice(before).flatMap(({ type }) => (type === 'begin' || type === 'end' ? [] : type))
  }
  const reports = (wanted: string) => seen.reports.filter(({ type }) => type === wanted)
  /** Appends entries, and returns the new head. */
  const append = (count: number, partition = 1) => {
    for (let done = 0; done < count; done += 1)
      source.append(partition, { id: `a-${partition}`, events: [['Added', {}]] })
    return { partition, index: source.heads().get(partition), readable: 0 }
  }
  await send()
  await send({
    type: 'open',
    ...queryLimits,
    path: 'counts.db',
    nextPath: null,
    hashes: { contentHash: 'hash', linkedHash: '' },
    upcasters: new Map(),
    history: 'test',
    parkedAlongside: null,
    localLog: null,
    resting: [],
    suspects: [],
    cacheBytes: 1 << 20,
    ...settings,
  })
  return {
    clock,
    source,
    seen,
    send,
    reports,
    append,
    /** Like `append`, but the head carries its events. */
    route(count: number, partition = 1) {
      const head = append(count, partition)
      const events = source
        .all()
        .filter(event => event.partition === partition)
        .slice(-count)
      return { ...head, routed: { afterIndex: head.index - count, events } }
    },
    /** Answers the last read, and sends these messages right behind the answer. */
    async serveRead(...messages) {
      const read = reports('read').at(-1)
      return await send(
        { type: 'events', id: read.id, ...(await source.read(read.partition, read)) },
        ...messages,
      )
    },
  }
}

export const heads = (...changed) => ({ type: 'heads', heads: changed })
export const ask = (question: string, fields = {}) => ({
  type: 'ask',
  id: 1,
  kind: 'question',
  question,
  parameters: '{}',
  ...fields,
})
export const watch = (questions: string[], limits = {}) => {
  const slice = { budgetMs: 10, bytesMax: 100, questions: questions.map(one => [one, '{}', '']), ...limits }
  return ask('', { kind: 'watch', parameters: JSON.stringify(slice) })
}

/** Routes one entry for each of these aggregates. */
export function routeEach(source, ids: string[]) {
  for (const id of ids) source.append(1, { id, events: [['Added', {}]] })
  return { partition: 1, index: ids.length, readable: 0, routed: { afterIndex: 0, events: source.all() } }
}

export const park = (partition: number, afterIndex = 0) => ({
  type: 'park',
  partition,
  afterIndex,
  failure: { message: 'broken', stack: null, time: '2024-01-01T00:00:00.000Z', attempts: 3 },
})

export const sqliteError = (code: string) => new Sqlite.SqliteError(code, `SQLITE_${code}`)

export function raise(error: unknown): never {
  throw error
}

/** Makes a statement such as `insert on glyn_checkpoint` fail. With `rollback`, SQLite ends the transaction, as a full disk may. */
export const failOn = (db, statement: string, how = 'abort') =>
  db.exec(`create temp trigger failing before ${statement} begin select raise(${how}, 'disk full'); end`)
