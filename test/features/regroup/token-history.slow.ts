// A position token names its history, so that no reader mistakes it for a position of a restored or regrouped cluster.
import t from 'tap'
import { waitForProjection } from '../../../src/client/projection/wait-for-projection.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { exportToStream, runningSource } from '../../../src/features/export/index.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { catchUp, createMemoryDatabase, pay, till } from '../projections/memory-database.ts'
import { regroup } from './regrouping.ts'

const payments = defineQuery({
  name: 'payments',
  init: db => db.exec('create table if not exists payments (id text)'),
  handle: (id, _events, { db }) => void db.prepare('insert into payments values (?)').run(id),
  answer: { count: db => db.prepare('select count(*) from payments').pluck().get() },
})
const purse = { ...till, type: 'purse', grouped: true }
const layout = (partitions: number) => ({ aggregates: [till, purse], queries: [payments], partitions })
const truncated = { code: 'HISTORY_TRUNCATED' }
const withoutTag = (token: string) => token.split('@')[0]

const centsFrom = async (node, from: string, options = {}) =>
  (await Array.fromAsync(node.subscribe({ from, until: 'now', ...options }))).map(({ data }) => data.cents)

/** The backup has the first payment and lacks the second. The restored cluster has three others at its position. */
async function restoreAndContinue(world: World) {
  const old = await world.start('old', layout(1))
  const kept = await old.execute('till', 'ann', pay(1))
  const backup = await Array.fromAsync(old.backup())
  const lost = await old.execute('till', 'ann', pay(2))
  const events = old.subscribe({ from: 'start', until: 'now' })
  await Array.fromAsync(events)
  const { value: update } = await old.watch('payments', 'count', {}, { after: lost.token }).next()
  const consumer = await old.consumers.create('old', { from: 'now' })
  const all = { format: 'ndjson', from: '', types: null, signal: new AbortController().signal } as const
  const exported = await exportToStream(await runningSource(old), async () => {}, all)
  const lostTokens = [
    await old.heads(),
    events.token(),
    ...[lost, update, consumer, exported].map(one => one.token),
  ]
  world.kill('old')
  await fillStore(ReadableStream.from(backup), 'the backup', {
    store: world.diskOf('new').store,
    peerId: 'new',
    clusterId: '01900000-0001-7000-8000-000000000000',
    timeMs: world.clock.wallTime(),
    signal: new AbortController().signal,
  })
  const node = await world.start('new', { ...layout(1), bootstrap: [] })
  for (const cents of [10, 20, 30]) await node.execute('till', 'bob', pay(cents))
  return { node, kept: kept.token, lost: lost.token, lostTokens }
}

t.test('after a restore, a subscription continues from a kept token, and refuses a lost one', t =>
  onVirtualTime(t, async world => {
    const { node, kept, lost, lostTokens } = await restoreAndContinue(world)
    t.same(await centsFrom(node, kept), [10, 20, 30])
    for (const token of lostTokens) await t.rejects(centsFrom(node, token), truncated, token)
    await t.rejects(centsFrom(node, 'start', { until: lost }), truncated)
    t.same(await centsFrom(node, withoutTag(kept)), [10, 20, 30], 'a token of an earlier release still works')
    await t.rejects(centsFrom(node, '1:1@h0000000'), { ...truncated, message: /another cluster/ })
  }),
)

t.test('after a restore, questions, watches, conditions and consumers recognise a lost token', t =>
  onVirtualTime(t, async world => {
    const { node, kept, lost } = await restoreAndContinue(world)
    t.ok((await node.query('payments', 'count', {}, { after: kept })) >= 1)
    await t.rejects(node.query('payments', 'count', {}, { after: lost }), {
      ...truncated,
      message: /restored/,
    })
    t.match(await node.watch('payments', 'count', {}, { after: lost }).next(), { value: { isReset: true } })
    await t.rejects(node.consumers.create('mail', { from: lost }), truncated)
    await t.rejects(node.execute('purse', 'p', pay(1), { unless: { after: lost } }), {
      code: 'SEQUENCE_CONFLICT',
    })
    t.match(await node.execute('purse', 'p', pay(1), { unless: { after: kept }, after: lost }), {
      type: 'accepted',
    })

    const database = createMemoryDatabase()
    await catchUp(node, database, { name: 'sums' })
    await t.resolves(world.outside(() => waitForProjection(database.store, 'sums', kept)))
    await t.rejects(
      world.outside(() => waitForProjection(database.store, 'sums', lost)),
      truncated,
    )
  }),
)

t.test('after a regrouping, old tokens are translated, and a new one waits for the projection to switch', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('old', layout(1))
    let before = ''
    for (let n = 1; n <= 40; n += 1) before = (await old.execute('till', `t-${n}`, pay(1))).token
    const database = createMemoryDatabase()
    await catchUp(old, database, { name: 'sums' })
    const { node } = await regroup(world, old, 'new', layout(8))
    let outcome: { token: string; position: { partition: number } }
    let count = 40
    do outcome = await node.execute('till', `t-${++count}`, pay(1))
    while (outcome.position.partition !== 1)

    const wait = (token: string, options = {}) =>
      world.outside(() => waitForProjection(database.store, 'sums', token, options))
    await t.rejects(wait(outcome.token, { timeoutMs: 30 }), { code: 'QUERY_LAGGING' })
    await catchUp(node, database, { name: 'sums' })
    await t.resolves(wait(outcome.token))
    await t.resolves(wait(before))
    t.ok((await node.query('payments', 'count', {}, { after: before })) >= 40)
    t.equal((await centsFrom(node, before)).length, count - 40)
  }),
)
