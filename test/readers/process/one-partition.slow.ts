// With one partition, a process manager keeps its order without a search for earlier rows.
import t from 'tap'
import { leaderOf, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { createApp, emit, inputsOf, sequencesOf, tripsOf } from './order-app.ts'

async function startScene(world) {
  const { options, code } = createApp({ onError: 'retry' })
  const start = (name: string) => startMember(world, name, { ...options, partitions: 1 })
  for (const name of ['a', 'b', 'c']) await start(name)
  await settle(world)
  return { start, code, node: leaderOf(world, 1) }
}

t.test('a rejection follows a backlog of earlier events', t =>
  onVirtualTime(t, async world => {
    const { node } = await startScene(world)
    const trips = tripsOf('stop', 4)
    const vouchers = tripsOf('voucher', 30)
    await node.processes.pause('saga')
    for (const trip of trips) {
      await emit(node, 'trip', 'StopRequested', trip)
      for (const event of vouchers) await emit(node, 'voucher', event, trip)
      await emit(node, 'parcel', 'Ship', trip)
    }
    await node.processes.resume('saga')
    const expected = ['StopRequested', ...vouchers, 'Packed', 'Shipped', 'rejection']
    t.same(await sequencesOf(world, node, trips, expected.length), [expected.join(' ')])
  }),
)

t.test('a rejection waits for a failing event, also after a long loss of quorum, and status says so', t =>
  onVirtualTime(t, async world => {
    const { start, code, node } = await startScene(world)
    await node.processes.pause('saga')
    await emit(node, 'parcel', 'Ship', 'x')
    for (const event of ['StopRequested', 'Poison']) await emit(node, 'trip', event, 'x')
    await node.processes.resume('saga')
    await world.advance(15_000)
    const before = ['Packed', 'Shipped', 'StopRequested']
    t.same(await inputsOf(node, 'x'), before)
    t.match((await node.processes.list())[0].orderWait?.cause, /instance x waits: .*no such currency/)

    for (const name of ['a', 'b', 'c']) world.kill(name)
    const restarted = await start(node.peerId)
    await t.resolves(restarted.subscribe({ from: 'now', until: 'now' })[Symbol.asyncIterator]().next())
    await world.advance(70_000)
    for (const name of ['a', 'b', 'c']) if (name !== node.peerId) await start(name)
    await world.advance(15_000)
    t.same(await inputsOf(restarted, 'x'), before)
    code.isBroken = false
    t.same(await sequencesOf(world, restarted, ['x'], 5), [[...before, 'Poison', 'rejection'].join(' ')])
  }),
)
