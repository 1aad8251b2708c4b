// Aggregates that load from a slow disk delay only their own commands.
import t from 'tap'
import { pause } from '../../src/time/waiting.ts'
import { add, leaderOf, moveLeader, settle, startMember } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { counterAggregate } from './single-host.ts'

async function start(world, name, options) {
  const disk = { prefetch: () => undefined }
  world.diskOf(name).store.prefetch = request => disk.prefetch(request)
  return Object.assign(await startMember(world, name, options), { disk })
}

/** Makes each page of the aggregate `cold` wait, evicts that aggregate, and returns the requests. */
function slowDown(node, wait) {
  const requests = []
  node.disk.prefetch = request => {
    if (request.aggregate.id !== 'cold') return undefined
    requests.push(request)
    return wait()
  }
  node.parts.host.forget({ type: 'counter', id: 'cold' })
  return requests
}

t.test('other aggregates do not wait for a load, and its own commands keep their order', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, 'a', { partitions: 1 })
    await node.execute('counter', 'cold', add(1))
    const disk = Promise.withResolvers()
    const requests = slowDown(node, () => disk.promise)
    const waiting = Promise.all([1, 2, 3].map(by => node.execute('counter', 'cold', add(by))))
    t.match(await node.execute('counter', 'other', add(1)), { sequence: 1 })
    t.equal(await Promise.race([waiting, world.advance(100)]), undefined)
    disk.resolve()
    t.match(await waiting, [{ sequence: 2 }, { sequence: 3 }, { sequence: 4 }])
    t.equal(requests.length, 1)
  }),
)

t.test('a load that outlasts its leadership decides nothing', t =>
  onVirtualTime(
    t,
    async world => {
      for (const name of ['a', 'b', 'c']) await start(world, name, { partitions: 1 })
      await settle(world)
      const old = leaderOf(world, 1)
      await old.execute('counter', 'cold', add(1))
      const disk = Promise.withResolvers()
      const requests = slowDown(old, () => disk.promise)
      const waiting = old.execute('counter', 'cold', add(10), { timeoutMs: 120_000 })
      await world.until(() => requests.length > 0, 'the load has begun', { everyMs: 1 })
      const next = await moveLeader(world, 1)
      await next.execute('counter', 'cold', add(100))
      await settle(world)
      disk.resolve()
      t.match(await waiting, { type: 'accepted' })
      t.match(await old.loadAggregate('counter', 'cold'), { sequence: 3, state: { total: 111 } })
    },
    { engine: 'raft' },
  ),
)

for (const snapshotEvery of [undefined, 100]) {
  t.test(`a slow load reads one page after the other (snapshotEvery: ${snapshotEvery})`, t =>
    onVirtualTime(t, async world => {
      const counter = counterAggregate(snapshotEvery === undefined ? {} : { snapshotEvery })
      const { applied: _, ...definition } = counter
      const node = await start(world, 'a', { partitions: 1, aggregates: [definition] })
      const twice = { type: 'AddTwice', data: { by: 1 } }
      await Promise.all(Array.from({ length: 600 }, () => node.execute('counter', 'cold', twice)))
      await world.advance(1000)
      const requests = slowDown(node, () => pause(world.clock, 600))
      t.match(await node.loadAggregate('counter', 'cold'), { state: { total: 1200 } })
      t.same(
        requests.map(({ fromSequence }) => fromSequence),
        snapshotEvery === undefined ? [1, 1001] : [1],
      )
      t.same((await node.status()).problems, [])
    }),
  )
}
