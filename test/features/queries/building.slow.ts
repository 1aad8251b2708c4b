// A read model that is being built never answers as if it were complete, and `/readyz` waits for it after a restart.
// The queries are given in code, so no stored version answers meanwhile. See rolling-deployment.system.ts for that.
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { type AnyQuery, defineQuery } from '../../../src/readers/query/define-query.ts'
import type { ReplacePorts } from '../../../src/testing/cluster/virtual-world.ts'
import { counter } from '../../support/counter.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const ids = ['c-1', 'c-2', 'c-3', 'c-4', 'c-5', 'c-6']

/** Counts events. It throws at the aggregates in `failsAt`, which a test may change while the query runs. */
const counting = (fields: Partial<AnyQuery> = {}, failsAt = new Set<string>()): AnyQuery =>
  defineQuery({
    name: 'seen',
    init: db => void db.exec('create table if not exists seen (id text primary key)'),
    handle(id, events, { db }) {
      if (failsAt.has(id)) throw new Error(`cannot handle ${id}`)
      for (const event of events) db.prepare('insert into seen values (?)').run(event.id)
    },
    answer: { count: db => db.prepare('select count(*) from seen').pluck().get() },
    ...fields,
  })
const broken = (fields: Partial<AnyQuery> = {}): AnyQuery =>
  counting({ version: 2, ...fields }, new Set(['c-6']))

const count = (node: GlynNode, options = {}) => node.query('seen', 'count', {}, options)
const add = (node: GlynNode, id: string) => node.execute('counter', id, { type: 'Add', data: { by: 1 } })
const untilReady = (world: World, node: GlynNode) =>
  world.until(
    () => node.readiness().isReady,
    () => `${node.peerId} is ready: ${node.readiness().reason}`,
  )

/** Runs the body on a ready cluster whose read models are on disk and have seen one event for each of `ids`. */
function withCluster(
  t: Test,
  names: readonly string[],
  body: (cluster: {
    readonly world: World
    start(name: string, query: AnyQuery, options?: Partial<NodeOptions>): Promise<GlynNode>
    restart(name: string, query: AnyQuery): Promise<GlynNode>
  }) => Promise<void>,
): Promise<void> {
  const folder = directoryOf(t)
  return onVirtualTime(t, async world => {
    const start = (name: string, query: AnyQuery, options: Partial<NodeOptions> = {}) => {
      const onDisk: ReplacePorts = ports => ({
        openDirectory: async request => ({
          ...(await ports.openDirectory(request)),
          path: `${folder}/${name}`,
        }),
      })
      return world.start(name, { aggregates: [counter], queries: [query], ...options }, {}, onDisk)
    }
    const restart = async (name: string, query: AnyQuery) => {
      await world.stop(name)
      return await start(name, query)
    }
    for (const name of names) await untilReady(world, await start(name, counting()))
    const [first] = world.nodes()
    for (const id of ids) await add(first, id)
    for (const node of world.nodes())
      await world.until(async () => (await count(node)) === ids.length, 'the query has caught up')
    await body({ world, start, restart })
  })
}

t.test('a question waits for the build, and fails with the progress unless it accepts a partial answer', t =>
  withCluster(t, ['a'], async ({ world, restart }) => {
    const failsAt = new Set(['c-6'])
    const query = counting({ version: 2 }, failsAt)
    const lagging = {
      code: 'QUERY_LAGGING',
      message: /still being built on this node: it has processed \d+ of/,
    }
    let node = await restart('a', query)
    const startedMs = world.clock.now()
    const error = await count(node, { timeoutMs: 6000 }).catch(error => error)
    t.match(error, lagging)
    t.ok(world.clock.now() - startedMs >= 6000, 'it has waited until its deadline')
    t.ok(error.details.building.done < error.details.building.total)
    t.equal(await count(node, { partial: true }), ids.length - 1)
    await t.rejects(count(node, { partial: 'yes' }), { code: 'INVALID_ARGUMENT' })
    t.match((await node.status()).problems, [/query seen is retrying, and has no complete read model/])
    t.ok(node.readiness().isReady, 'a single node never withholds its readiness')

    node = await restart('a', query)
    await t.rejects(count(node), lagging, 'the mark survives a restart')
    const waiting = count(node, { timeoutMs: 60_000 })
    failsAt.clear()
    t.equal(await waiting, ids.length)
  }),
)

t.test('a new read model is complete only when the leaders have reported their heads', t =>
  withCluster(t, ['a', 'b', 'c'], async ({ world, start, restart }) => {
    await world.stop('a')
    await add(world.nodes()[0], 'c-7')
    await world.stop('b')
    await world.stop('c')
    let node = await start('a', counting())
    t.equal(await count(node), ids.length, 'a complete read model answers without a quorum')
    node = await restart('a', counting({ version: 2 }))
    await t.rejects(count(node), { code: 'QUERY_LAGGING', message: /waiting for the leaders/ })
    const waiting = count(node, { timeoutMs: 60_000 })
    await start('b', counting())
    t.equal(await waiting, ids.length + 1)
  }),
)

t.test('a query with a global order becomes complete while commands arrive', t =>
  withCluster(t, ['a'], async ({ restart }) => {
    const node = await restart('a', counting({ order: 'cluster' }))
    let answer: unknown
    const asking = count(node).then(
      result => (answer = result),
      error => (answer = error),
    )
    while (answer === undefined) await Promise.all([add(node, 'c-1'), node.heads(), add(node, 'c-2')])
    await asking
    t.ok(Number(answer) >= ids.length, `the answer is ${answer}`)
  }),
)

t.test('a rebuilt read model with more parked entries stays incomplete until they are dropped', t =>
  withCluster(t, ['a'], async ({ restart }) => {
    const parking = { onError: 'park', attempts: 1 } as const
    await restart('a', broken(parking))
    // A second rebuild must still compare with the last complete read model.
    const node = await restart('a', broken({ ...parking, version: 3 }))
    await t.rejects(count(node), {
      code: 'QUERY_LAGGING',
      message: /parked 1 entry, while .* replaces has parked 0/,
    })
    await node.queries.dropParked('seen', { all: true })
    t.equal(await count(node), ids.length - 1)
  }),
)

t.test('a restarted node is not ready until its changed query is built or paused, and then stays ready', t =>
  withCluster(t, ['a', 'b', 'c'], async ({ world, restart }) => {
    const failsAt = new Set(['c-6'])
    const a = await restart('a', counting({ version: 2 }, failsAt))
    await world.advance(20_000)
    t.match(a.readiness(), { isReady: false, reason: /1 of its queries is being built or does not load/ })
    t.match(await add(a, 'c-1'), { type: 'accepted' }, 'it accepts commands meanwhile')
    failsAt.clear()
    await untilReady(world, a)
    t.equal(await count(a, { timeoutMs: 1000 }), ids.length + 1)

    const b = await restart('b', broken())
    await world.advance(5000)
    t.notOk(b.readiness().isReady)
    await b.queries.pause('seen')
    t.ok(b.readiness().isReady, 'pausing the query ends the wait')
    await b.queries.resume('seen')
    await world.advance(5000)
    t.ok(b.readiness().isReady, 'it stays ready')
  }),
)

t.test('after a power cut with a broken query, at least half of the voting members become ready', t =>
  withCluster(t, ['a', 'b', 'c'], async ({ world, start }) => {
    for (const name of ['a', 'b', 'c']) await world.stop(name)
    const nodes = await Promise.all(['a', 'b', 'c'].map(name => start(name, broken())))
    await world.advance(15_000)
    t.ok(nodes.filter(node => node.readiness().isReady).length >= 2)
    t.match(world.logs.join('\n'), /reports ready although 1 of its queries is being built/)
  }),
)

t.test('a ready node with the role query does not count as a voting member', t =>
  withCluster(t, ['a', 'b', 'c'], async ({ world, start, restart }) => {
    await untilReady(world, await start('reader', counting(), { role: 'query' }))
    const a = await restart('a', broken())
    await world.advance(8000)
    t.notOk(a.readiness().isReady)
    await world.stop('b')
    await world.advance(10_000)
    t.ok(a.readiness().isReady, 'only c and the reader were ready')
  }),
)

t.test("with rebuildOn: 'version', only a new version, filter or order rebuilds the read model", t =>
  withCluster(t, ['a'], async ({ restart }) => {
    // This code stores nothing, so a rebuild empties the read model.
    const idle = { rebuildOn: 'version', handle() {} } as const
    const countAfter = async (fields: Partial<AnyQuery>) => count(await restart('a', counting(fields)))
    t.equal(await countAfter(idle), ids.length, 'the declaration and changed code keep it')
    t.equal(await countAfter({ ...idle, version: 2 }), 0)
    const filtered = { version: 2, filter: { eventTypes: ['Added'] } }
    t.equal(await countAfter({ ...filtered, rebuildOn: 'version' }), ids.length)
    t.equal(await countAfter({ ...filtered, ...idle, order: 'cluster' }), 0)
  }),
)
