// A new node receives its share of the replicas while commands continue. Crashes only delay the move.
import t from 'tap'
import { controllerPartition, partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  leaderOf,
  type Member,
  membersOf,
  required,
  settle,
  startCluster,
  startMember,
} from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const wantedBy = (node: Member): readonly number[] =>
  node.parts.dataPartitions().filter(partition => {
    const wanted = node.parts.state().wanted.get(partition)
    return wanted !== undefined && [...wanted.voters, ...wanted.learners].includes(node.parts.engine.id)
  })

/** Waits until every node runs exactly the Raft groups that placement gives it. */
const haveOnlyTheirs = (world: World): Promise<void> =>
  world.until(
    () =>
      membersOf(world).every(
        node => node.parts.engine.partitions().join() === [controllerPartition, ...wantedBy(node)].join(),
      ),
    () =>
      membersOf(world)
        .map(node => `${node.peerId} has ${node.parts.engine.partitions()}, not ${wantedBy(node)}`)
        .join('; '),
  )

t.test('only the share of a new node moves, and it moves back when the node leaves', t =>
  onVirtualTime(t, async world => {
    const partitions = 32
    await startCluster(world, 3, { partitions })
    const [first] = membersOf(world)
    const ids = Array.from({ length: 40 }, (_, n) => `counter-${n}`)
    for (const id of ids) await required(first).execute(counter, id, add(1))
    const before = new Map(required(first).parts.state().wanted)
    const newcomer = await startMember(world, 'node-4')
    for (const id of ids) await required(first).execute(counter, id, add(1))
    await settle(world)
    const got = wantedBy(newcomer).length
    const moved = [...newcomer.parts.state().wanted].filter(([partition, { voters }]) =>
      voters.some(id => before.get(partition)?.voters.includes(id) !== true),
    )
    t.equal(moved.length, got, 'only what goes to the newcomer moves')
    t.ok(got > 0, `${got} of ${partitions} partitions have a replica on it`)
    await haveOnlyTheirs(world)
    for (const node of membersOf(world)) {
      t.notOk(
        node.parts
          .dataPartitions()
          .some(partition => node.parts.isLocal(partition) !== wantedBy(node).includes(partition)),
        `${node.peerId} counts what it holds`,
      )
    }
    // When the new node leaves, the others take their former replicas back.
    await newcomer.leave()
    world.kill(newcomer.peerId)
    await settle(world)
    await haveOnlyTheirs(world)
    for (const id of ids) {
      t.match(await required(first).execute(counter, id, add(1)), { type: 'accepted', sequence: 3 })
    }
  }),
)

t.test('the log of a replica that moved away is deleted, and is copied again when needed', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 8 }
    for (const peerId of ['node-1', 'node-2', 'node-3']) await startMember(world, peerId, options)
    const ids = Array.from({ length: 20 }, (_, n) => `counter-${n}`)
    for (const id of ids) await required(membersOf(world)[0]).execute(counter, id, add(1))
    const newcomer = await startMember(world, 'node-4', options)
    await settle(world)
    await haveOnlyTheirs(world)
    const { peerId } = required(membersOf(world)[1])
    world.kill(required(membersOf(world)[1]).peerId)
    const restarted = await startMember(world, peerId)
    await settle(world)
    await haveOnlyTheirs(world)

    const left = (node: Member): readonly string[] =>
      node.store
        .recover()
        .filter(
          ({ partition, lastIndex }) => lastIndex > 0 && !node.parts.engine.partitions().includes(partition),
        )
        .map(
          ({ partition, lastIndex }) => `${node.peerId} has ${lastIndex} entries of partition ${partition}`,
        )
    await world.until(
      () => membersOf(world).every(node => left(node).length === 0),
      () => membersOf(world).flatMap(left).join('; '),
    )
    const held = wantedBy(restarted)
    t.ok(held.length < 8, `it holds ${held}`)
    for (const partition of restarted.parts.dataPartitions()) {
      const range = { afterIndex: 0, limit: 1000 }
      const { events } = await restarted.parts.feed.read(partition, range, {
        signal: new AbortController().signal,
      })
      const expected = ids.filter(id => partitionOf({ type: 'counter', id }, 8) === partition)
      t.same(
        events.map(({ aggregateId }) => aggregateId).sort(),
        expected.sort(),
        'readers fetch the events from another node',
      )
    }

    await newcomer.leave()
    world.kill(newcomer.peerId)
    await settle(world)
    for (const node of membersOf(world)) {
      for (const id of ids) {
        const partition = partitionOf({ type: 'counter', id }, 8)
        const range = { partition, fromSequence: 1, throughIndex: Number.MAX_SAFE_INTEGER, limit: 9 }
        await world.until(
          () => node.store.readAggregate({ type: 'counter', id }, range).length === 1,
          `${node.peerId} has ${id}`,
        )
      }
    }
  }),
)

t.test('a new node that crashes during the move receives its replicas after a restart', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 12 })
    const [first] = membersOf(world)
    await required(first).execute(counter, 'a', add(1))
    const newcomer = await startMember(world, 'node-4')
    await world.until(() => newcomer.parts.engine.partitions().length > 1, 'the first replicas arrive', {
      everyMs: 5,
    })
    world.kill(newcomer.peerId)
    t.match(
      await required(first).execute(counter, 'a', add(1)),
      { type: 'accepted' },
      'commands go on without it',
    )
    await startMember(world, 'node-4')
    await settle(world)
    t.match(await required(first).loadAggregate(counter, 'a'), { state: { total: 2 } })
  }),
)

t.test('a crash of the leader of the controller only delays the move', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 12 })
    await required(membersOf(world)[0]).execute(counter, 'a', add(1))
    const newcomer = await startMember(world, 'node-4')
    await world.until(() => newcomer.parts.engine.partitions().length > 1, 'the first replicas arrive', {
      everyMs: 5,
    })
    const leader = required(leaderOf(world, controllerPartition))
    const { peerId } = leader
    world.kill(leader.peerId)
    await startMember(world, peerId)
    await settle(world)
    t.match(await required(membersOf(world)[0]).loadAggregate(counter, 'a'), { state: { total: 1 } })
  }),
)
