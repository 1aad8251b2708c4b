// A query blocks the removal of an aggregate only if it reads that aggregate. These queries run in real threads, so that they can hang.
import { existsSync, globSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t, { type Test } from 'tap'
import type { Deletion } from '../../../src/api/history/deletion.ts'
import { orderKeptFor, tryToDelete } from '../../node/shop.ts'
import { eventually } from '../../support/eventually.ts'
import { startQueryNode } from '../../support/query-node.ts'

/** Starts a node whose query has parked an event of `till/poisoned`. */
async function startWithParked(t: Test, filter: string) {
  const query = `
import { existsSync, writeFileSync } from 'node:fs'
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'tills', filter: ${filter}, onError: 'park', attempts: 1, needsEnded: false, init() {},
  handle(id, [{ data }]) {
    if (id === 'poisoned') throw new Error('poison')
    if (id !== 'hanging') return
    writeFileSync(data.file, '')
    while (existsSync(data.file)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  },
  answer: { one: () => 1 },
})`
  const started = await startQueryNode(
    t,
    { 'tills.ts': query },
    { aggregates: [orderKeptFor('0s')], partitions: 1 },
  )
  const pay = (id: string, data = {}) => started.node.execute('till', id, { type: 'Pay', data })
  await pay('early')
  await pay('poisoned')
  await eventually(async () => (await started.node.queries.list())[0]?.parked === 1, 'the event is parked')
  return { ...started, pay }
}

for (const filter of ["{ aggregateTypes: ['till'] }", "{ eventTypes: ['Paid'] }"]) {
  t.test(`a hanging query with the filter ${filter} blocks only what it reads`, async t => {
    const { node, folder, pay } = await startWithParked(t, filter)
    const file = join(folder, 'hanging')
    await pay('hanging', { file })
    await eventually(() => existsSync(file), 'the query hangs until this file is removed')
    await node.execute('order', 'deleted', { type: 'Placed', data: {} })

    t.match(await node.deleteAggregate('order', 'deleted', { timeoutMs: 4000 }), { isDeleted: true })
    t.match(await tryToDelete(node, 'till', 'early'), {
      isDeleted: false,
      waitsFor: { length: 1, 0: { text: /^query tills .*has parked events and cannot list them/ } },
    })
    rmSync(file)
  })
}

t.test('a deletion does not load parked events', async t => {
  const { node, folder } = await startWithParked(t, '{}')
  const [path = ''] = globSync(join(folder, 'data', '**', 'tills.db'))
  const readModel = new Database(path, { fileMustExist: true })
  t.equal(readModel.prepare("update glyn_parked set events = 'loading this would throw'").run().changes, 1)
  readModel.close()

  t.match(await node.deleteAggregate('till', 'early'), { isDeleted: true })
  // A query that does not list its parked events within half a second is reported as hanging.
  let deletion: Deletion | undefined
  await eventually(async () => {
    deletion = await tryToDelete(node, 'till', 'poisoned')
    return !deletion?.waitsFor.some(({ text }) => text.includes('did not answer'))
  }, 'the query has answered')
  t.match(deletion, {
    isDeleted: false,
    waitsFor: [
      {
        text: /^query tills has parked events of this aggregate: glyn-node queries retry tills \w+\/\S+, or drop/,
      },
    ],
  })
})

t.test('a deletion succeeds while a query commits late, and only after the commit of its rows', async t => {
  const query = `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'tills', filter: { aggregateTypes: ['till'], eventTypes: ['Paid'] },
  init: db => db.exec('create table if not exists paid (till text)'),
  handle: (id, _events, { db }) => void db.prepare('insert into paid values (?)').run(id),
  answer: { count: db => db.prepare('select count(distinct till) from paid').pluck().get() },
})`
  const { node, folder } = await startQueryNode(t, { 'tills.ts': query }, { partitions: 1 })
  const pay = (id: string) => node.execute('till', id, { type: 'Pay', data: {} })
  await node.query('tills', 'count')
  const [path = ''] = globSync(join(folder, 'data', '**', 'tills.db'))
  const file = new Database(path, { readonly: true })
  t.teardown(() => file.close())
  const isStored = (id: string) => file.prepare('select 1 from paid where till = ?').get(id) !== undefined

  let isLoading = true
  const load = Array.from({ length: 32 }, async (_, lane) => {
    while (isLoading) await pay(`busy-${lane}`)
  })
  try {
    let tills = 0
    await eventually(async () => {
      await pay(`till-${++tills}`)
      await node.query('tills', 'count')
      return !isStored(`till-${tills}`)
    }, 'an answer has a till that the file lacks')
    t.match(await node.deleteAggregate('till', `till-${tills}`, { timeoutMs: 60_000 }), { isDeleted: true })
    t.ok(isStored(`till-${tills}`), 'a crash cannot take the row back')
  } finally {
    isLoading = false
    await Promise.all(load)
  }
})
