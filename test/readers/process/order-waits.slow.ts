// What the causal order of a process manager waits for, for how long, and what `status` says about it.
import t from 'tap'
import { partitionOf, partitionOfGroup } from '../../../src/core/partitions/partition-of.ts'
import { createTestCluster } from '../../../src/testing/index.ts'
import { healAll, isolate, leaderOf, settle, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { bookAll, createApp, emit, inputsOf, partitions, sequencesOf, tripsOf } from './order-app.ts'

t.setTimeout(180_000)

/** Returns the problems and notes that match. Those that a node repeats from others can be outdated, and are left out. */
async function findingsOf(world, pattern: RegExp): Promise<string[]> {
  const all = await Promise.all(world.nodes().map(node => node.status()))
  return all
    .flatMap(({ problems, notes }) => [...problems, ...notes])
    .filter(text => pattern.test(text) && !text.startsWith('on '))
}

t.test('a failing event delays only its own instance, and status names it', t =>
  onVirtualTime(t, async world => {
    const { options, code } = createApp({ onError: 'retry' })
    const [node] = await startCluster(world, 3, options)
    const ids = tripsOf('voucher', 12)
    await emit(node, 'trip', 'Poison', 'x')
    for (const id of ids) await emit(node, 'voucher', 'Redeemed', 'x', id)
    const others = tripsOf('other', 8)
    await bookAll(node, others)
    t.same(await sequencesOf(world, node, others, 2), ['Booked Redeemed'])
    await world.advance(12_000)
    t.same(await inputsOf(node, 'x'), [])
    const [{ orderWait }] = await node.processes.list()
    t.match(
      (await findingsOf(world, /for earlier events/))[0],
      /process saga has waited .*: instance x waits/,
    )
    t.match(orderWait.cause, /instance x waits: trip\/x\/1 of partition \d fails: .*no such currency/)
    code.isBroken = false
    t.same(await sequencesOf(world, node, ['x'], 13), [['Poison', ...ids.map(() => 'Redeemed')].join(' ')])
    t.same(await findingsOf(world, /for earlier events/), [])
  }),
)

t.test('rejections that wait for failing events leave the slots to the commands of other instances', t =>
  onVirtualTime(t, async world => {
    const { options } = createApp({ onError: 'retry' })
    const [node] = await startCluster(world, 1, { ...options, partitions: 1 })
    const stuck = tripsOf('stuck', 40)
    await node.processes.pause('saga')
    for (const trip of [...stuck, 'free']) {
      await emit(node, 'parcel', 'Ship', trip)
      await emit(node, 'trip', 'StopRequested', trip)
      if (trip !== 'free') await emit(node, 'trip', 'Poison', trip)
    }
    await node.processes.resume('saga')
    t.same(await sequencesOf(world, node, ['free'], 4), ['Packed Shipped StopRequested rejection'])
    t.same(await sequencesOf(world, node, stuck, 3), ['Packed Shipped StopRequested'])
  }),
)

t.test('a rejection behind a full queue is listed, so that the queue can empty', t =>
  onVirtualTime(t, async world => {
    const [node] = await startCluster(world, 1, createApp().options)
    await node.processes.pause('saga')
    await emit(node, 'parcel', 'Ship', 'x')
    for (const event of ['StopRequested', 'Poison']) await emit(node, 'trip', event, 'x')
    await Promise.all(tripsOf('voucher', 1005).map(id => emit(node, 'voucher', 'Redeemed', 'x', id)))
    await node.processes.resume('saga')
    const listed = async () => (await node.processes.refused('saga')).map(({ command }) => command)
    await world.until(async () => (await listed()).length >= 2, 'the rejection and the event are listed')
    t.same((await listed()).sort(), ['Poison', 'Stop'])
  }),
)

t.test('all instances wait for a leader that lacks the file, however long that takes', t =>
  onVirtualTime(t, async world => {
    const { options } = createApp({ startFrom: 'beginning' })
    await startCluster(world, 3, { ...options, processes: [] })
    const trips = tripsOf('early', 12)
    await bookAll(world.nodes()[0], trips)
    async function deploy(name: string) {
      await world.stop(name)
      return await startMember(world, name, options)
    }
    await deploy('node-1')
    const node = await deploy('node-2')
    await world.advance(75_000)
    t.match((await findingsOf(world, /for earlier events/))[0], /partition \d has not loaded the process/)
    await deploy('node-3')
    t.same(await sequencesOf(world, node, trips, 2), ['Booked Redeemed'])
  }),
)

t.test('a wait for a leader with another version is reported as that', t =>
  onVirtualTime(t, async world => {
    const optionsOf = (version: number) => ({ ...createApp({ version }).options, replicas: 1 })
    const node = await startMember(world, 'a', optionsOf(1))
    await startMember(world, 'b', optionsOf(2))
    await settle(world)
    await bookAll(node, tripsOf('trip', 12))
    await world.advance(12_000)
    const [{ waits, orderWait }] = (await node.status()).reactions
    t.has(waits, { version: 0 })
    t.match(orderWait, { cause: /partition \d wait for a leader with the active version/, isFault: false })
  }),
)

/** Starts five nodes, and finds two whose loss costs some partitions their quorum, but not the one to `spare`. */
async function startFragileCluster(world, options, spare = 0) {
  const nodes = await startCluster(world, 5, options)
  const { parts } = nodes[0]
  const lostWith = pair =>
    parts
      .dataPartitions()
      .filter(one => pair.every(node => parts.state().wanted.get(one).voters.includes(node.parts.engine.id)))
  const [victims] = nodes
    .flatMap((one, at) => nodes.slice(at + 1).map(other => [one, other]))
    .filter(pair => lostWith(pair).length > 0 && !lostWith(pair).includes(spare))
    .sort((a, b) => lostWith(a).length - lostWith(b).length)
  const lost = lostWith(victims)
  const isLost = (type: string, id: string): boolean => lost.includes(partitionOf({ type, id }, partitions))
  return {
    node: nodes.find(one => !victims.includes(one)),
    names: victims.map(one => one.peerId),
    lost,
    isLost,
  }
}

t.test(
  'after a minute without a partition, instances continue, and status names those with a late event',
  t =>
    onVirtualTime(t, async world => {
      const { options, code } = createApp({ onError: 'retry' })
      const { node, names, lost, isLost } = await startFragileCluster(world, options)
      const reachable = tripsOf('trip', 100).filter(
        id => !isLost('glyn.process.saga', id) && !isLost('voucher', id),
      )
      const [late, unharmed, next] = reachable
      // The booking is still undelivered when its partition is lost.
      await emit(
        node,
        'trip',
        'Poison',
        late,
        tripsOf('trip', 100).find(id => isLost('trip', id)),
      )
      for (const name of names) world.kill(name)
      code.isBroken = false
      for (const trip of [late, unharmed]) await emit(node, 'voucher', 'Redeemed', trip)
      await world.advance(45_000)
      t.same(await inputsOf(node, unharmed), [])
      t.match(
        (await findingsOf(world, /for earlier events/))[0],
        new RegExp(`partition ${lost[0]} is unavailable`),
      )

      await world.advance(20_000)
      await emit(node, 'voucher', 'Redeemed', next)
      // A node that has had no event so far needs four seconds to notice the outage.
      await world.advance(5000)
      for (const trip of [late, unharmed, next]) t.same(await inputsOf(node, trip), ['Redeemed'])
      t.match(
        (await findingsOf(world, /continues without/))[0],
        `process saga continues without partition ${lost[0]}`,
      )

      await Promise.all(names.map(name => startMember(world, name, options)))
      t.same(await sequencesOf(world, node, [late], 2), ['Redeemed Poison'])
      await world.advance(5000)
      const [{ lateInstances }] = await node.processes.list()
      t.same(lateInstances, { count: 1, instances: [late] })
      t.match(
        [...new Set(await findingsOf(world, /process saga/))],
        [new RegExp(`1 instance .* after a later one: ${late}\\b`)],
      )
    }),
)

t.test('nodes that were cut off for more than a minute keep the order when they reconnect', t =>
  onVirtualTime(t, async world => {
    const { options, code } = createApp({ onError: 'retry' })
    const nodes = await startCluster(world, 3, options)
    const [node] = nodes
    const trips = tripsOf('trip', 6)
    for (const trip of trips) {
      await emit(node, 'trip', 'Poison', trip)
      await emit(node, 'voucher', 'Redeemed', trip)
    }
    await world.advance(500)
    for (const one of nodes) isolate(world, one)
    await world.advance(70_000)
    code.isBroken = false
    healAll(world)
    t.same(await sequencesOf(world, node, trips, 2), ['Poison Redeemed'])
  }),
)

t.test(
  'a waiting rejection continues without the lost partition that it came from, but awaits the others',
  t =>
    onVirtualTime(
      t,
      async world => {
        const { options, code } = createApp({ onError: 'retry' })
        const nodes = await startCluster(world, 3, { ...options, replicas: 1 })
        const node = leaderOf(world, 0)
        const victim = nodes.find(one => one !== node && one !== leaderOf(world, 1))
        const isLost = (type, id) => leaderOf(world, partitionOf({ type, id }, partitions)) === victim
        const trip = tripsOf('trip', 200).find(
          id => isLost('parcel', id) && !isLost('trip', id) && !isLost('glyn.process.saga', id),
        )
        await node.processes.pause('saga')
        await emit(node, 'parcel', 'Ship', trip)
        for (const event of ['StopRequested', 'Poison']) await emit(node, 'trip', event, trip)
        await node.processes.resume('saga')
        await world.advance(3000)
        world.kill(victim.peerId)
        await world.advance(2000)
        // A write makes the node notice the outage.
        const other = tripsOf('other', 200).find(
          id => !isLost('voucher', id) && !isLost('glyn.process.saga', id),
        )
        await emit(node, 'voucher', 'Redeemed', other)
        await world.advance(75_000)
        t.same(await inputsOf(node, trip), ['Packed', 'Shipped', 'StopRequested'])
        code.isBroken = false
        await world.advance(65_000)
        t.same(await inputsOf(node, trip), ['Packed', 'Shipped', 'StopRequested', 'Poison', 'rejection'])
      },
      { engine: 'raft' },
    ),
)

t.test('a process manager of one named group waits for no other partition', t =>
  onVirtualTime(t, async world => {
    const { options } = createApp({ filter: { aggregateTypes: ['trip', 'voucher'] } }, { grouped: 'travel' })
    const { node, names, isLost } = await startFragileCluster(
      world,
      options,
      partitionOfGroup('travel', partitions),
    )
    const trip = tripsOf('trip', 100).find(id => !isLost('glyn.process.saga', id) && !isLost('parcel', id))
    await emit(node, 'parcel', 'Ship', trip)
    await bookAll(node, [trip])
    for (const name of names) world.kill(name)
    await world.advance(10_000)
    await emit(node, 'trip', 'StopRequested', trip)
    await world.advance(1000)
    t.same(await inputsOf(node, trip), ['Booked', 'Redeemed', 'StopRequested', 'rejection'])
  }),
)

t.test('the test cluster skips the time in which an instance waits behind a failing event', async t => {
  const { options, code } = createApp({ onError: 'retry' })
  await using cluster = await createTestCluster({ ...options, nodes: 3 })
  const [node] = cluster.nodes
  await emit(node, 'trip', 'Poison', 'x')
  for (const id of tripsOf('voucher', 6)) await emit(node, 'voucher', 'Redeemed', 'x', id)
  await cluster.advance('1h')
  t.same(await inputsOf(node, 'x'), [])
  code.isBroken = false
  await cluster.advance('1m')
  t.equal((await inputsOf(node, 'x')).join(' '), `Poison${' Redeemed'.repeat(6)}`)
})
