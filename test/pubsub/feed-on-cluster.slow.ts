// Subscriptions on nodes with and without a replica, with and without gossip, and while replicas move.
import t, { type Test } from 'tap'
import type { SubscriptionFilter } from '../../src/core/events/event-filter.ts'
import { counter } from '../support/counter.ts'
import {
  add,
  idIn,
  type Member,
  membersOf,
  required,
  settle,
  startCluster,
  startMember,
} from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const partitions = 3
const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']

interface Followed {
  readonly events: { readonly id: string; readonly partition: number; readonly index: number }[]
}

/** Collects events until the test ends. */
function follow(node: Member, filter: SubscriptionFilter = {}): Followed {
  const events: Followed['events'] = []
  void (async () => {
    for await (const { id, position } of node.subscribe({ from: 'start', filter }))
      events.push({ id, ...position })
  })()
  return { events }
}

/** Checks that every event arrived once, and in the order of its partition. */
function checkWhole(t: Test, { events }: Followed, what: string, count: number): void {
  t.equal(events.length, count, `${what}: as many events as commands`)
  t.equal(new Set(events.map(({ id }) => id)).size, count, `${what}: none twice`)
  const last = new Map<number, number>()
  for (const { partition, index } of events) {
    if (index < (last.get(partition) ?? 0)) t.fail(`${what}: partition ${partition} goes back to ${index}`)
    last.set(partition, index)
  }
}

async function addRounds(world: World, rounds: number): Promise<number> {
  for (let round = 0; round < rounds; round += 1) {
    await Promise.all(
      ids.map((id, n) =>
        required(membersOf(world)[n % membersOf(world).length]).execute(counter, id, add(1)),
      ),
    )
  }
  return rounds * ids.length
}

t.test('with five nodes and three replicas, every node sees every event once and in partition order', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 5, { partitions })
    const early = membersOf(world).map(node => follow(node))
    const remote = membersOf(world).filter(node =>
      node.parts.dataPartitions().some(partition => !node.parts.isLocal(partition)),
    )
    t.ok(remote.length >= 2, 'some nodes lack a partition')
    const count = await addRounds(world, 20)
    const late = membersOf(world).map(node => follow(node))
    for (const [index, followed] of [...early, ...late].entries()) {
      await world.until(() => followed.events.length >= count, `subscription ${index} has seen all`)
      checkWhole(t, followed, `subscription ${index}`, count)
    }
  }),
)

t.test('a query node sees every event while gossip is lost or late', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const query = await startMember(world, 'query-1', { role: 'query' })
    const { network } = world
    let count = await addRounds(world, 1)
    const followed = follow(query)
    network.setFate(({ kind }) =>
      kind === 'gossip' ? (world.random() < 0.5 ? 'lost' : Math.floor(world.random() * 60)) : 0,
    )
    count += await addRounds(world, 15)
    network.setFate(({ kind }) => (kind === 'gossip' ? 'lost' : 0))
    count += await addRounds(world, 2)
    await world.until(() => followed.events.length >= count, 'all are seen without any gossip')
    checkWhole(t, followed, 'query node', count)
  }),
)

t.test('a subscription has no gap when its node gains or loses a replica', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    let count = await addRounds(world, 30)
    const fourth = await startMember(world, 'node-4')
    const followers = membersOf(world).map(node => follow(node))
    const ofOne = ids.map(id => follow(fourth, { aggregateTypes: ['counter'], aggregateId: id }))
    count += await addRounds(world, 10)
    const { parts } = fourth
    await world.until(
      () => parts.dataPartitions().some(one => parts.isLocal(one)),
      'the newcomer holds replicas',
    )
    await startMember(world, 'node-5')
    count += await addRounds(world, 10)
    await settle(world)
    count += await addRounds(world, 2)
    for (const [index, followed] of followers.entries()) {
      await world.until(() => followed.events.length >= count, `subscription ${index} has seen all`)
      checkWhole(t, followed, `subscription ${index}`, count)
    }
    for (const [index, { events }] of ofOne.entries()) {
      const all = Array.from({ length: count / ids.length }, (_, n) => `counter/${ids[index]}/${n + 1}`)
      await world.until(() => events.length >= all.length, `all events of ${ids[index]} are seen`)
      t.strictSame(
        events.map(({ id }) => id),
        all,
      )
    }
  }),
)

t.test('a subscription on a disconnected node catches up without gaps or duplicates', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const cutOff = required(membersOf(world)[2])
    const others = membersOf(world).slice(0, 2)
    const followed = follow(cutOff)
    let count = await addRounds(world, 2)
    for (const { peerId } of others) world.network.cut(cutOff.peerId, peerId)
    const id = idIn(1, partitions)
    for (let n = 0; n < 10; n += 1) await required(others[n % 2]).execute(counter, id, add(1))
    count += 10
    for (const { peerId } of others) world.network.heal(cutOff.peerId, peerId)
    count += await addRounds(world, 2)
    await world.until(() => followed.events.length >= count, 'all are seen')
    checkWhole(t, followed, 'the node that was cut off', count)
  }),
)
