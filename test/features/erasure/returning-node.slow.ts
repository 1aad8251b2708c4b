// With the log in a database, `forget` does not wait for a node that has been down for long. That node returns with its old read models.
import t from 'tap'
import { readingOwnWrites } from '../../../src/api/commands/reading-own-writes.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { readModelsOnDisk } from '../queries/read-models-on-disk.ts'
import { ask, countRebuilds, customer, onlyPayments, pay, peopleQuery } from './shop.ts'

const test = (name, run) =>
  t.test(name, t => onVirtualTime(t, world => run(t, world), { engine: 'database' }))
const withheld = { code: 'QUERY_LAGGING', message: /erased while this node was no member/ }
const brief = { timeoutMs: 500 }

/** The node b has read Ann's name, and has then left the cluster. While `isSlow` is set, its rebuild does not finish. */
async function startScene(t, world, { fields = {}, beforeLeaving = async (_a, _b) => {} } = {}) {
  const scene = { isSlow: false }
  const before = ({ isErased }): void => {
    if (isErased && scene.isSlow)
      throw Object.assign(new Error('not yet'), { code: 'ENOMEM', syscall: 'read' })
  }
  const ports = readModelsOnDisk(t)
  const optionsWith = own => ({
    aggregates: [customer],
    queries: [peopleQuery({ ...onlyPayments, ...fields, ...own })],
    partitions: 1,
  })
  const startB = (own = {}, queriesWith = queries => queries) => {
    const options = optionsWith({ before, ...own })
    return world.start('b', { ...options, queries: queriesWith(options.queries) }, {}, ports)
  }
  const a = await world.start('a', optionsWith({}))
  const b = await startB()
  for (const id of ['ann', 'bob']) await pay(a, id)
  await world.advance(5000)
  await beforeLeaving(a, b)
  await world.stop('b')
  await world.advance(15_000)
  return Object.assign(scene, { a, startB })
}

test('no kind of question gets her name, also after another restart', async (t, world) => {
  const scene = await startScene(t, world)
  t.match(await scene.a.forget('ann'), { complete: true })
  scene.isSlow = true
  let b = await scene.startB()
  await t.rejects(b.query('people', 'names', {}, brief), withheld)
  await t.rejects(b.query('people', 'names', {}, { ...brief, partial: true }), withheld)
  await t.rejects(b.queries.sql('people', 'select * from people', {}, { ...brief, partial: true }), withheld)
  await t.rejects(b.watch('people', 'names', {}, brief)[Symbol.asyncIterator]().next(), withheld)
  await world.stop('b')
  b = await scene.startB()
  await t.rejects(b.query('people', 'names', {}, brief), withheld)
  scene.isSlow = false
  t.same(await ask(b, 'names', { timeoutMs: 30_000 }), ['former', 'bob'])
})

test('a node that stops between joining and its check makes the check at its next start', async (t, world) => {
  const scene = await startScene(t, world)
  t.match(await scene.a.forget('ann'), { complete: true })
  scene.isSlow = true
  await scene.startB({
    init() {
      throw new Error('it does not open')
    },
  })
  await world.advance(5000)
  await world.stop('b')
  await t.rejects((await scene.startB()).query('people', 'names', {}, brief), withheld)
})

for (const hasChecked of [false, true])
  test(`a start without the query skips no check, ${hasChecked ? 'after' : 'before'} the first`, async (t, world) => {
    const scene = await startScene(t, world)
    t.match(await scene.a.forget('ann'), { complete: true })
    scene.isSlow = true
    if (hasChecked) {
      await t.rejects((await scene.startB()).query('people', 'names', {}, brief), withheld)
      await world.stop('b')
    }
    await scene.startB({}, () => [])
    await world.advance(3000)
    await world.stop('b')
    await t.rejects((await scene.startB()).query('people', 'names', {}, brief), withheld)
  })

test('a read model that has passed is not checked again, although another query never opens', async (t, world) => {
  const scene = await startScene(t, world)
  await scene.a.forget('ann')
  const broken = peopleQuery({ name: 'broken', init: db => db.exec('no SQL') })
  const startB = () => scene.startB({}, queries => [...queries, broken])
  t.same(await ask(await startB(), 'names', { timeoutMs: 30_000 }), ['former', 'bob'])
  scene.isSlow = true
  t.match(await scene.a.forget('bob'), { complete: false })
  world.kill('b')
  t.same(await (await startB()).query('people', 'names', {}, brief), ['former', 'bob'])
})

test('another copy answers for a placed query', async (t, world) => {
  const scene = await startScene(t, world, { fields: { copies: 2 } })
  t.match(await scene.a.forget('ann'), { complete: true })
  scene.isSlow = true
  const b = await scene.startB()
  for (let round = 0; round < 5; round += 1) {
    t.same(await b.query('people', 'names'), ['former', 'bob'])
    await world.advance(2000)
  }
})

test('a read model without her answers, and is not rebuilt', async (t, world) => {
  const scene = await startScene(t, world)
  await pay(scene.a, 'cyd')
  await ask(scene.a, 'names')
  await scene.a.forget('cyd')
  t.same(await ask(await scene.startB(), 'names', brief), ['ann', 'bob', 'former'])
  t.equal(countRebuilds(world), 1)
})

const accept = node => node.queries.verify('people', { accept: true })

test('a read model that needs an operator stays out of service until its rebuild', async (t, world) => {
  const scene = await startScene(t, world, { beforeLeaving: (_a, b) => accept(b) })
  t.match(await scene.a.forget('ann'), { complete: true })
  const b = await scene.startB()
  await t.rejects(ask(b, 'names'), withheld)
  t.match((await b.status()).problems.join('\n'), /accepted its rows.*queries rebuild people/)
  await b.queries.rebuild('people')
  t.same(await ask(b, 'names'), ['former', 'bob'])
})

test('while it is out of service and busy, it can still be compared with a replay', async (t, world) => {
  const scene = await startScene(t, world, { beforeLeaving: (_a, b) => accept(b) })
  await scene.a.forget('ann')
  const b = await scene.startB()
  for (let tenth = 0; tenth < 25; tenth += 1) {
    await Promise.all(Array.from({ length: 20 }, () => pay(scene.a, 'bob')))
    await world.advance(100)
  }
  t.match(await b.queries.verify('people'), { error: null })
  await t.rejects(ask(b, 'names'), withheld)
})

test('but it answers if another member still has her, because forget has not succeeded', async (t, world) => {
  const scene = await startScene(t, world, { beforeLeaving: (...nodes) => Promise.all(nodes.map(accept)) })
  t.match(await scene.a.forget('ann'), { complete: false })
  t.same(await ask(await scene.startB(), 'names'), ['ann', 'bob'])
})

t.test('a question waits through a fault of the key store', t =>
  onVirtualTime(
    t,
    async world => {
      const options = { aggregates: [customer], queries: [peopleQuery()], partitions: 1 }
      const a = await world.start('a', options)
      const b = await world.start('b', { ...options, role: 'query' })
      await ask(b, 'names')
      const end = world.database.intercept(({ node, name }) =>
        node === 'b' && name.startsWith('keys.') ? 'fail' : undefined,
      )
      world.clock.after(3000, end)
      const client = readingOwnWrites({ ...b, execute: a.execute })
      await pay(client, 'ann')
      t.same(await client.query('people', 'names'), ['ann'])
      t.match(await b.queries.list(), [{ lastError: { fault: 'source' } }])
    },
    { engine: 'database' },
  ),
)
