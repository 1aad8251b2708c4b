// A node that may have missed an erasure refuses every read of its own copies, whoever asks.
import t from 'tap'
import { glynStore } from '../../src/index.ts'
import { add, record, totals } from '../features/live-queries/totals.ts'
import { placedCluster } from '../features/placed-queries/placed-cluster.ts'
import { addOnce, onDatabase, start, totalOf } from './database-world.ts'

const outdated = { code: 'UNAVAILABLE', message: /out of touch with the database/ }
const firstOf = stream => stream[Symbol.asyncIterator]().next()
const cutOff = (world, name: string) =>
  world.database.intercept(({ node }) => (node === name ? 'fail' : undefined))

t.test(
  'every way to read is refused after 30 s without the database, but diagnosis and commands work',
  onDatabase(async (t, world) => {
    await start(world, 'other')
    const store = glynStore({ topic: 'test', scope: 'default' }, world.database.storeFor('cut'))
    const node = await start(world, 'cut', { store, queries: [totals()] })
    await addOnce(world, node, 'c', 'first')
    const opened = node.subscribe({ from: 'start' })
    const repair = cutOff(world, 'cut')
    await world.advance(29_000)
    t.type(await node.query('totals', 'of', { id: 'c' }), 'number')
    await world.advance(2000)

    const reads = {
      query: () => node.query('totals', 'of', { id: 'c' }),
      queryJson: () => node.queryJson('totals', 'of', { id: 'c' }),
      sql: () => node.queries.sql('totals', 'select 1'),
      watch: () => firstOf(node.watch('totals', 'of', { id: 'c' })),
      watchJson: () => firstOf(node.watchJson('totals', 'of', { id: 'c' })),
      subscribe: async () => node.subscribe({ from: 'start' }),
      backup: () => firstOf(node.backup()),
      story: () => node.story('first'),
      find: () => node.find('c'),
      snapshot: () => node.latestSnapshot('counter', 'c'),
      projection: () => node.projections.read('any', {}),
      consumer: () => node.consumers.pull('any'),
      failures: () => node.failures.list(),
      'parked entries': () => node.queries.parked('totals'),
      'parked events': () => node.handlers.parked('any'),
      'refused commands': () => node.processes.refused('any'),
      'log of glynStore': () => store.readLog(1, { afterIndex: 0, limit: 9 }),
      'snapshot of glynStore': () => store.latestSnapshot({ type: 'counter', id: 'c' }),
    }
    for (const [name, read] of Object.entries(reads)) await t.rejects(read(), outdated, name)

    const { members, rpc } = world.partsOf('cut')
    members.method('feature.new', 'open-in-outage', () => 'no data')
    members.method('reactions.new', 'closed-in-outage', () => 'data')
    rpc.serve('cluster.undeclared', () => new Uint8Array())
    const ask = (method: string) =>
      world.partsOf('other').rpc.request('cut', method, new Uint8Array(), { timeoutMs: 1000 })
    await t.resolves(ask('feature.new'), 'the declaration decides, not the name')
    for (const method of [
      ...['queries.ask', 'queries.sql', 'queries.ask-unless-parked'],
      ...['feed.fetch', 'log.entries', 'failures.list', 'aggregate.snapshot'],
      ...['reactions.new', 'cluster.undeclared'],
    ]) {
      await t.rejects(ask(method), outdated, `a member's call of ${method}`)
    }

    t.match((await node.status()).database.problem, { kind: 'unreachable' })
    t.match(node.readiness(), { isReady: false })
    t.ok(node.timings().command, 'the metrics have their sources')
    t.match((await world.nodes()[0].status()).problems.join(), /node \S*cut cannot commit/)
    await addOnce(world, node, 'c', 'second')
    t.equal(await totalOf(node, 'c'), 2, 'the leader loads the aggregate')

    const event = firstOf(opened)
    t.equal(await Promise.race([event, world.advance(2000)]), undefined, 'an open subscription waits')
    repair()
    t.match(await event, { value: { aggregate: { id: 'c' } } })
    t.equal(await node.query('totals', 'of', { id: 'c' }, { after: 'now' }), 2)
  }),
)

t.test(
  'a forwarded question goes to a copy that is in touch',
  onDatabase(async (t, world) => {
    const cluster = placedCluster(world)
    const { holders, others } = await cluster.startAll('a', 'b', 'c')
    const ask = () => cluster.node(others[0]).query('totals', 'node', {})
    const preferred = await ask()
    cutOff(world, preferred)
    await world.advance(31_000)
    t.equal(
      await ask(),
      holders.find(name => name !== preferred),
    )
  }),
)

t.test(
  'an open watch on a query node pauses, although events still reach the node',
  onDatabase(async (t, world) => {
    const full = await start(world, 'full')
    const node = await start(world, 'query', { role: 'query', queries: [totals()] })
    const seen = record(node.watch('totals', 'of', { id: 'c' }))
    const repair = cutOff(world, 'query')
    await world.advance(31_000)
    await add(full, 'c')
    await world.advance(3000)
    t.same(seen.answers, [0])
    repair()
    await world.until(() => seen.answers.at(-1) === 1, 'the watch resumes')
  }),
)
