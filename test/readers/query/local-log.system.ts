// Workers read the node's SQLite log by themselves, and never beyond what the host says is readable.
import { join } from 'node:path'
import t from 'tap'
import type { LocalLog } from '../../../src/readers/query/query.ts'
import { openSqliteStore } from '../../../src/store/sqlite/sqlite-store.ts'
import { batchOf, createChain } from '../../store/entries.ts'
import { createMemorySource } from './memory-source.ts'
import { countingQuery, directoryOf, until, withHost } from './with-host.ts'

t.test(
  'a query reads the log in its own thread, through what is readable; the host is asked for the rest',
  async t => {
    const directory = directoryOf(t)
    const path = join(directory, 'glyn.db')
    const store = await openSqliteStore({ path })
    t.teardown(() => store.close())
    const chain = createChain()
    const memory = createMemorySource()
    const append = (id: string, events: number): void => {
      chain.command(id, { events })
      memory.append(1, {
        id,
        events: Array.from({ length: events }, () => ['CustomerDepositedCash', { amount: 100 }]),
      })
    }
    const noop = (): void => {
      chain.noop()
      memory.appendNoop(1)
    }
    noop()
    for (let i = 0; i < 30; i += 1) {
      append(`acc-${i % 3}`, 1 + (i % 12))
      if (i % 5 === 0) noop()
    }
    noop()
    const committed = chain.entries.length
    append('acc-0', 3)
    const head = chain.entries.length
    chain.command('uncommitted')
    await store.write(batchOf({ partitions: [{ partition: 1, entries: chain.entries }] }))

    const localLog: LocalLog = {
      path,
      readerModule: new URL('../../../src/features/queries/log-reader.ts', import.meta.url).href,
      readableThrough: partition => (partition === 1 ? committed : 0),
    }
    const reads: number[] = []
    const source = {
      ...memory,
      localLog,
      read: (...[partition, range, options]: Parameters<typeof memory.read>) => {
        reads.push(range.afterIndex)
        return memory.read(partition, range, options)
      },
    }
    const { host, status } = await withHost(t, {
      files: { 'count.ts': countingQuery('count') },
      source,
      directory,
      limits: { batchEventsMax: 7 },
    })
    await until(() => status('count').lag === 0, { see: host.status })
    t.strictSame(
      await host.ask('count', 'ids', {}, { timeoutMs: 60_000 }),
      memory.all().map(event => `bank_account/${event.aggregateId}/${event.sequence}`),
      'every event once, in order, entries larger than a batch too',
    )
    await until(() => status('count').positions[1] === head, { see: host.status })
    t.strictSame(reads, [committed], 'one read from the host: what is committed elsewhere and not yet here')
  },
)

t.test('a log that was deleted since it could be read here is read through the host', async t => {
  const directory = directoryOf(t)
  const path = join(directory, 'glyn.db')
  const store = await openSqliteStore({ path })
  t.teardown(() => store.close())
  const chain = createChain()
  const localLog: LocalLog = {
    path,
    readerModule: new URL('../../../src/features/queries/log-reader.ts', import.meta.url).href,
    readableThrough: () => 5,
  }
  const source = createMemorySource(localLog)
  for (const id of ['a', 'b', 'c', 'd', 'e']) {
    chain.command(id)
    source.append(1, { id, events: [['CustomerDepositedCash', { amount: 100 }]] })
  }
  await store.write(batchOf({ partitions: [{ partition: 1, entries: chain.entries }] }))
  const hardState = { term: 1, vote: null, commit: 0 }
  await store.write(batchOf({ partitions: [{ partition: 1, hardState, truncateFrom: 3, isGivenUp: true }] }))
  const { host, status } = await withHost(t, {
    files: { 'count.ts': countingQuery('count') },
    source,
    directory,
  })
  await until(() => status('count').lag === 0, { see: host.status })
  t.strictSame(
    await host.ask('count', 'ids', {}, { timeoutMs: 60_000 }),
    ['a', 'b', 'c', 'd', 'e'].map(id => `bank_account/${id}/1`),
  )
})

t.test('a log that cannot be opened is said', async t => {
  const localLog: LocalLog = {
    path: join(t.testdir(), 'missing.db'),
    readerModule: new URL('../../../src/features/queries/log-reader.ts', import.meta.url).href,
    readableThrough: () => 1,
  }
  const { status } = await withHost(t, {
    files: { 'count.ts': countingQuery('count') },
    source: createMemorySource(localLog),
  })
  t.match(status('count'), { state: 'failed', lastError: { message: /missing\.db/ } })
})
