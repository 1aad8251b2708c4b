// Where the copies of a query run, and how they move.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { defineQuery } from '../../../src/index.ts'
import { orderKeptFor } from '../../node/shop.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { exitOf } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, totals } from '../live-queries/totals.ts'
import { placedCluster } from './placed-cluster.ts'

const problemsOf = async (node): Promise<string> => (await node.status()).problems.join('\n')

t.test('copies must be a positive integer', async t => {
  for (const copies of [0, 1.5, '2', null])
    t.throws(() => defineQuery({ name: 'q', copies, handle() {} }), {
      code: 'INVALID_ARGUMENT',
      message: /copies is/,
    })
})

t.test('a query runs on its copies, one in each zone, and the default is everywhere', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world)
    for (const [name, zone] of Object.entries({ a: 'east', b: 'east', c: 'east', d: 'west' }))
      await cluster.start(name, { zone, queries: [cluster.queryOn(name), totals({}, { name: 'all' })] })
    await world.until(() => cluster.placement()?.holders.includes('d'), 'the other zone gets a copy')
    const { holders, others } = await cluster.settled()
    const other = cluster.node(others[0])
    t.match(await other.queries.list(), [
      { name: 'all', copies: undefined },
      {
        name: 'totals',
        state: 'running',
        copies: { wanted: 2, nodes: holders, retiring: [], answeredBy: holders[0] },
      },
    ])
    t.same(
      (await other.subscribers()).map(({ name, queries }) => [name, queries.length]),
      ['a', 'b', 'c', 'd'].map(name => [name, holders.includes(name) ? 2 : 1]),
    )
    t.same(other.definitions().queries, ['all', 'totals'])
    await world.advance(6000)
    const status = await other.status()
    t.same([status.problems, other.readiness().isReady], [[], true])
    t.equal(new Set(status.members.map(({ codeVersion }) => codeVersion)).size, 1, 'all run the same code')
    for (const call of ['rebuild', 'pause', 'resume', 'parked'])
      await t.rejects(other.queries[call]('totals'), {
        code: 'INVALID_ARGUMENT',
        details: { nodes: holders },
      })
  }),
)

t.test('a lost copy is reported and rebuilt elsewhere, and its node drops it on return', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, {}, { replaceAfterMs: 20_000 })
    const { holders, others } = await cluster.startAll('a', 'b', 'c')
    const [lost] = holders
    const other = cluster.node(others[0])
    await add(other, 'c-1', 5)
    world.kill(lost)
    await world.advance(10_000)
    t.match(await problemsOf(other), `query totals has 1 of its 2 copies, because ${lost} cannot be reached`)
    t.same(cluster.placement().holders, holders, 'a restart moves nothing')
    await cluster.settled()
    t.equal(await other.query('totals', 'node', {}), other.peerId)
    t.equal(await other.query('totals', 'of', { id: 'c-1' }), 5)
    t.notMatch(await problemsOf(other), /query totals/)
    await cluster.start(lost)
    t.same((await cluster.settled()).others, [lost])
  }),
)

t.test('a leaving node keeps its copy, and stays, until the successor has caught up', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, { copies: 1 })
    const { holders, others } = await cluster.startAll('a', 'b', 'c', 'd')
    const [leaver, other] = [cluster.node(holders[0]), cluster.node(others[0])]
    await add(other, 'c-1', 5)
    for (const name of others) cluster.broken.add(name)
    const exit = exitOf(world, leaver)
    let waitsFor = []
    const left = leaver.leave({ onProgress: progress => ({ waitsFor } = progress) })
    await world.advance(20_000)
    t.same(waitsFor, [
      'query totals must first catch up on another node, and park no more events there than here (glyn-node queries)',
    ])
    t.match((await other.status()).notes.join(), `it stays on ${leaver.peerId} until`)
    for (const name of others) t.equal(await cluster.node(name).query('totals', 'node', {}), leaver.peerId)
    cluster.broken.clear()
    await Promise.all([left, exit])
    t.equal(await other.query('totals', 'of', { id: 'c-1' }, { timeoutMs: 100 }), 5)
  }),
)

t.test('a successor that has parked more entries does not replace a copy', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, { onError: 'park', attempts: 1 })
    const a = await cluster.start('a', { zone: 'east' })
    await cluster.start('b', { zone: 'east' })
    await add(a, 'c-1', 5)
    await cluster.settled()
    cluster.broken.add('c')
    const c = await cluster.start('c', { zone: 'west' })
    await world.advance(20_000)
    t.same(await cluster.running(), ['a', 'b', 'c'])
    cluster.broken.clear()
    await c.queries.retryParked('totals', { all: true })
    t.ok((await cluster.settled()).holders.includes('c'))
  }),
)

t.test('changing the number keeps the read models that stay, and deletes the others', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world)
    const names = ['a', 'b', 'c']
    const folder = directoryOf(t)
    const onDisk = name => ports => ({
      openDirectory: async request => ({ ...(await ports.openDirectory(request)), path: join(folder, name) }),
    })
    const files = () => names.filter(name => existsSync(join(folder, name, 'queries', 'totals.db')))
    // Only the original read models have the first factor.
    let factor = 7
    const handle = (id, _events, { db }) =>
      void db.prepare('replace into totals values (?, ?)').run(id, factor)
    async function deploy(copies): Promise<void> {
      for (const name of names) {
        await world.stop(name)
        await cluster.start(name, { queries: [cluster.queryOn(name, { copies, handle })] }, {}, onDisk(name))
        await world.advance(2000)
      }
    }
    await deploy(undefined)
    await world.nodes()[0].execute('counter', 'c', { type: 'Add', data: { by: 1 } })
    await world.advance(2000)
    factor = 8
    await deploy(1)
    const { holders, others } = await cluster.settled(1)
    t.same(files(), holders)
    t.equal(await cluster.node(others[0]).query('totals', 'of', { id: 'c' }), 7)
    await deploy(2)
    t.same((await cluster.settled(2)).holders, files())
    await deploy(undefined)
    await world.until(() => cluster.placement() === undefined, 'the placement is removed')
    t.same([await cluster.running(), files()], [names, names])
  }),
)

t.test('retention respects a query whose last copy is gone, and is not blocked by nodes without a copy', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world, { copies: 1 }, { aggregates: [orderKeptFor('1s')], partitions: 1 })
    const { holders, others } = await cluster.startAll('a', 'b', 'c')
    const typesOf = async () =>
      (await cluster.node(others[0]).loadEvents('order', 'o-1')).map(({ type }) => type)
    await world.stop(holders[0])
    await cluster.start(holders[0], { queries: [] })
    for (const type of ['Placed', 'Delivered'])
      await cluster.node(others[0]).execute('order', 'o-1', { type, data: {} })
    await world.advance(25_000)
    t.same([await cluster.running(), await typesOf()], [[], ['Placed', 'Delivered']])
    for (const name of ['a', 'b', 'c']) {
      await world.stop(name)
      await cluster.start(name, { queries: [cluster.queryOn(name, { needsEnded: false })] })
    }
    await world.until(async () => (await typesOf()).join() === 'glyn.Removed', 'the events are removed')
  }),
)
