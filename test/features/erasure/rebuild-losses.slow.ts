// A rebuild that the node starts loses no amount, whatever the load, and is not refused if it loses nothing.
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { writeOlderEvents } from './older-events.ts'
import { ask, customer, pay, peopleQuery } from './shop.ts'

const test = (name, run) => t.test(name, t => onVirtualTime(t, world => run(t, world)))
const options = { aggregates: [customer, counter], partitions: 1 }
const start = (world, fields, ports?) =>
  world.start('a', { ...options, queries: [peopleQuery(fields)] }, {}, ports)
const patient = { timeoutMs: 30_000 }
const blockedBy = (kind: string) => ({
  complete: false,
  readModels: [{ state: 'blocked', text: new RegExp(`only copy of events that were ${kind}\\. `) }],
})

async function deleteAnn(node): Promise<void> {
  await pay(node, 'ann', 5000)
  await pay(node, 'bob', 7)
  await ask(node, 'revenue')
  await node.deleteAggregate('customer', 'ann')
}

/** A build then ends a few events ahead of the version that it replaces. */
async function underLoad(node, run) {
  let isBusy = true
  const payers = ['c', 'd', 'e'].map(async id => {
    while (isBusy) await pay(node, id)
  })
  const result = await run()
  isBusy = false
  await Promise.all(payers)
  return result
}

test('the amounts of a deleted aggregate stay under load', async (t, world) => {
  const node = await start(world, { keepsRevenue: true })
  await deleteAnn(node)
  const paced = { execute: (...command) => world.advance(20).then(() => node.execute(...command)) }
  t.match(await underLoad(paced, () => node.forget('bob', { timeoutMs: 4000 })), blockedBy('deleted'))
  t.equal(await ask(node, 'revenue'), 5007)
})

test('they also stay in a read model of 0.13.0, and across a restart', async (t, world) => {
  const path = directoryOf(t)
  const ports = own => ({ openDirectory: async request => ({ ...(await own.openDirectory(request)), path }) })
  await deleteAnn(await start(world, { keepsRevenue: true }, ports))
  await world.advance(2000)
  await world.stop('a')
  new Sqlite(join(path, 'queries', 'people.db'))
    .exec('alter table glyn_query drop column missedDeletions')
    .close()
  const node = await start(world, { keepsRevenue: true }, ports)
  await node.forget('bob', { until: 'due' })
  // The comparison copies a file in real time.
  await world.until(() => world.logs.some(line => line.includes('is discarded')), 'the build is judged', {
    withinMs: 3600_000,
  })
  t.match((await node.forgetStatus('bob')).readModels, [{ state: 'blocked', text: /that were deleted/ }])
  t.equal(await ask(node, 'revenue'), 5007)
})

test('a query that has deleted all rows of the aggregate is rebuilt', async (t, world) => {
  const node = await start(world, {})
  await deleteAnn(node)
  t.match(await node.forget('bob'), { complete: true })
  t.same(await ask(node, 'names'), ['former'])
})

test('so is one that has handled no event of the deleted aggregate', async (t, world) => {
  const node = await start(world, { keepsRevenue: true })
  await node.execute('counter', 'c-1', add(1))
  await pay(node, 'bob', 7)
  await ask(node, 'revenue')
  await node.deleteAggregate('counter', 'c-1')
  t.match(await node.forget('bob'), { complete: true })
  t.same([await ask(node, 'names'), await ask(node, 'revenue')], [['former'], 7])
})

test('a loss that an operator has accepted blocks no later erasure, but the next deletion does', async (t, world) => {
  const node = await start(world, { keepsRevenue: true })
  await deleteAnn(node)
  await node.queries.rebuild('people')
  await world.advance(2000)
  for (const id of ['cyd', 'dee']) await pay(node, id, 100)
  await ask(node, 'revenue')
  t.match(await node.forget('bob'), { complete: true })
  await node.deleteAggregate('customer', 'cyd')
  t.match(await node.forget('dee'), blockedBy('deleted'))
  t.equal(await ask(node, 'revenue'), 207)
})

for (const [keepsRevenue, result, names, revenue] of [
  [false, { complete: true }, ['former', 'olderb'], 0],
  [true, blockedBy('erased'), ['cyd', 'olderb'], 5107],
])
  test(`after the erasure of older events, a query that ${keepsRevenue ? 'keeps their amounts is blocked' : 'deletes their rows is rebuilt'}`, async (t, world) => {
    await writeOlderEvents(world, options, async old => {
      await pay(old, 'olderann', 5000)
      await pay(old, 'olderbob', 7)
    })
    const node = await start(world, { keepsRevenue })
    await pay(node, 'cyd', 100)
    await ask(node, 'names')
    t.match(await node.forget('olderann', patient), { complete: true })
    t.match(await node.forget('cyd'), result)
    t.same([await ask(node, 'names'), await ask(node, 'revenue')], [names, revenue])
  })
