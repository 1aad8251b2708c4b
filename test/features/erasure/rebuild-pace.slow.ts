// The rebuilds after erasures draw on a budget that saves up, and a query that fails does not wait for it.
import t from 'tap'
import { readingOwnWrites } from '../../../src/api/commands/reading-own-writes.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { ask, countRebuilds, customer, onlyPayments, pay, peopleQuery } from './shop.ts'

const [minute, hour] = [60_000, 3600_000]
const test = (name, run) => t.test(name, t => onVirtualTime(t, world => run(t, world)))

/** A rebuild takes at least `buildMs`, because the events cannot be read until then. */
async function startShop(world, ids: readonly string[], fields = {}) {
  let readyAtMs = 0
  const before = ({ isErased }): void => {
    if (isErased && world.clock.now() < readyAtMs)
      throw Object.assign(new Error('not yet'), { code: 'ENOMEM', syscall: 'read' })
  }
  const queries = [peopleQuery({ ...onlyPayments, before, ...fields })]
  const node = readingOwnWrites(await world.start('a', { aggregates: [customer], queries, partitions: 1 }))
  for (const id of ids) await pay(node, id)
  await ask(node, 'names')
  function forget(id: string, buildMs: number) {
    readyAtMs = world.clock.now() + 1000 + buildMs
    return node.forget(id, { timeoutMs: buildMs + 15_000 })
  }
  return { node, forget }
}

test('each of twenty erasures in a row is clean within seconds, and so is a deletion', async (t, world) => {
  const ids = Array.from({ length: 20 }, (_, at) => `c-${at}`)
  const { node, forget } = await startShop(world, ids)
  const unfinished = []
  for (const id of ids) if (!(await forget(id, 3000)).complete) unfinished.push(id)
  t.same([unfinished, countRebuilds(world)], [[], 20])
  await node.deleteAggregate('customer', 'c-0')
  await world.advance(15_000)
  t.equal((await ask(node, 'names')).length, 19)
})

test('a watch loses her within seconds', async (t, world) => {
  const { node, forget } = await startShop(world, ['ann', 'bob'])
  const updates = node.watch('people', 'names')[Symbol.asyncIterator]()
  await updates.next()
  for (const id of ['ann', 'bob']) await forget(id, 3000)
  await world.advance(1000)
  t.same((await updates.next()).value.answer, ['former', 'former'])
  await updates.return()
})

test('beyond its savings of six hours, a query rests a hundred times as long as it builds', async (t, world) => {
  const { node, forget } = await startShop(world, ['ann', 'bob'])
  world.turnCalendar(1000 * hour)
  const beganMs = world.clock.now()
  await forget('ann', 4 * minute)
  const buildMs = world.clock.now() - beganMs
  const { readModels } = await node.forget('bob')
  t.match(readModels, [{ state: 'due', text: /starts at 20/ }])
  const restMs = Date.parse(readModels[0].notBefore) - world.clock.wallTime()
  t.ok(Math.abs(restMs - (100 * buildMs - 6 * hour)) < 5 * minute, `it rests for ${restMs} ms`)
  world.turnCalendar(restMs)
  t.match(await node.forget('bob'), { complete: true })
})

for (const onError of ['retry', 'park', 'stop'])
  test(`a customer who signs up again ends the rest, with onError: '${onError}'`, async (t, world) => {
    const { node, forget } = await startShop(world, ['ann', 'bob'], { onError })
    await forget('bob', 4 * minute)
    t.match((await node.forget('ann')).readModels, [{ state: 'due', notBefore: String }])
    await pay(node, 'ann-2', 0, 'ann')
    if (onError !== 'retry') await world.advance(5000)
    t.same(await node.query('people', 'names'), ['former', 'ann', 'former'])
    t.match(await node.queries.list(), [{ state: 'running', parked: 0 }])
  })

test('a failure starts no rebuild that has an obstacle', async (t, world) => {
  const { node } = await startShop(world, ['ann'])
  await node.queries.verify('people', { accept: true })
  await node.forget('ann', { until: 'due' })
  await pay(node, 'ann-2', 0, 'ann')
  await t.rejects(node.query('people', 'names'), { code: 'QUERY_FAILED', message: /UNIQUE/ })
  await world.advance(minute)
  t.equal(countRebuilds(world), 0)
})
