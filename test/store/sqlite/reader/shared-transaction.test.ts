// The loads of a group of commands share one read transaction, and still see every acknowledged write.
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { openSqliteStore } from '../../../../src/store/sqlite/sqlite-store.ts'
import { batchOf, createChain } from '../../entries.ts'

t.test('loads share a transaction and its checks until the next microtask', async t => {
  const store = await openSqliteStore({ path: join(t.testdir(), 'glyn.db') })
  t.teardown(() => store.close())
  const chain = createChain()
  const ids = ['a', 'b', 'c', 'd']
  const write = () =>
    store.write(batchOf({ partitions: [{ partition: 1, entries: ids.map(id => chain.command(id)) }] }))
  function load(id: string): number {
    const aggregate = { type: 'bank_account', id }
    store.latestSnapshot(aggregate)
    return store.readAggregate(aggregate, { partition: 1, fromSequence: 1, throughIndex: 99, limit: 99 })
      .length
  }
  const other = new Database(':memory:')
  const statements = Object.getPrototypeOf(other.prepare('select 1'))
  other.close()
  const sources: string[] = []
  for (const method of ['run', 'get']) {
    const original = statements[method]
    t.capture(statements, method, function (...parameters) {
      sources.push(this.source)
      return original.apply(this, parameters)
    })
  }
  for (const events of [1, 2, 3]) {
    await write()
    sources.length = 0
    t.same(ids.map(load), [events, events, events, events])
    await Promise.resolve()
    const count = (pattern: RegExp) => sources.filter(source => pattern.test(source)).length
    t.same([/^begin/, /from removals/, /from tail_state/, /^rollback/].map(count), [1, 1, 1, 1])
  }
  load('a')
  await t.resolves(store.close(), 'the store closes within a transaction')
})
