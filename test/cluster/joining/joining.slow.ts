// Nodes form a cluster, join it, restart and are removed.
import t from 'tap'
import type { Accepted } from '../../../src/core/aggregate/outcome.ts'
import { createRpc } from '../../../src/mesh/create-rpc.ts'
import type { ReplacePorts } from '../../../src/testing/cluster/virtual-world.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  announcing,
  leaderOf,
  membersOf,
  required,
  settle,
  startCluster,
  startMember,
  startUntilExit,
} from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('one node is a cluster, a second becomes a learner, and a third makes three voters', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 3 }
    const sizes = async (): Promise<readonly string[]> => {
      await settle(world)
      return [1, 2, 3].map(partition => {
        const { voters, learners } = required(
          leaderOf(world, partition)?.parts.engine.status(partition),
        ).configuration
        return `${voters.length}+${learners.length}`
      })
    }
    await startMember(world, 'node-1', options)
    t.same(await sizes(), ['1+0', '1+0', '1+0'])
    const before = (await required(membersOf(world)[0]).execute(counter, 'a', add(1))) as Accepted
    t.equal(before.replicas, 1)
    await startMember(world, 'node-2', options)
    t.same(await sizes(), ['1+1', '1+1', '1+1'])
    await startMember(world, 'node-3', options)
    t.same(await sizes(), ['3+0', '3+0', '3+0'])
    const newest = required(membersOf(world)[2])
    t.match(
      await newest.loadAggregate(counter, 'a'),
      { state: { total: 1 } },
      'it has the events from before it joined',
    )
    const after = (await newest.execute(counter, 'a', add(1))) as Accepted
    t.ok(after.replicas >= 2)
  }),
)

t.test('commands continue while nodes join', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 3 }
    const first = await startMember(world, 'node-1', options)
    let isOver = false
    let count = 0
    const client = (async () => {
      while (!isOver) {
        await first.execute(counter, 'a', add(1))
        count += 1
        await world.advance(20)
      }
    })()
    for (const name of ['node-2', 'node-3', 'node-4']) {
      const before = count
      await startMember(world, name, options)
      await settle(world)
      t.ok(count > before, `${count - before} commands while ${name} joined`)
    }
    isOver = true
    await client
    for (const node of membersOf(world))
      t.same((await node.loadAggregate(counter, 'a')).state, { total: count }, node.peerId)
  }),
)

t.test('a node with another topic or scope is refused, and the error names both values', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 1 }
    await startMember(world, 'node-1', options)
    // Meshes of different scopes never connect. Use the cluster's scope there, so that the request reaches the cluster.
    const inDefaultScope: ReplacePorts = ports => ({
      startMesh: request =>
        ports.startMesh({ ...request, options: { ...request.options, scope: 'default' } }),
    })
    const wrong = [
      {
        wanted: { topic: 'orders', scope: 'default' },
        message: / has the topic test, but the joining node has orders\. .*--topic test/,
      },
      {
        wanted: { topic: 'test', scope: 'shop' },
        message: /the scope default, but the joining node has shop/,
      },
    ]
    for (const [index, { wanted, message }] of wrong.entries()) {
      await t.rejects(startMember(world, `wrong-${index}`, wanted, {}, inDefaultScope), {
        code: 'CLUSTER_MISMATCH',
        message,
      })
      t.equal(required(membersOf(world)[0]).parts.state().nodes.has(`wrong-${index}`), false)
    }
  }),
)

t.test('a known identity with another disk is refused, because it has lost its votes', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 2, { partitions: 1 })
    const second = required(membersOf(world)[1])
    const { storageId } = second.store
    world.kill(second.peerId)
    world.setDisk('node-2', undefined)
    const { store } = world.diskOf('node-2')
    await t.rejects(startMember(world, 'node-2'), {
      code: 'IDENTITY_MISMATCH',
      message: new RegExp(`node-2 is registered with storage ${storageId}, but now has ${store.storageId}`),
    })
  }),
)

t.test('a peer cannot join under the identity of another', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 2, { partitions: 1 })
    const [first, second] = membersOf(world)
    const known = required(required(first).parts.state().nodes.get(required(second).peerId))
    const mesh = world.network.createMesh({ peerId: 'stranger' })
    await mesh.start()
    const rpc = createRpc({ mesh, clock: world.clock })
    await mesh.connect('/memory/node-1', { signal: new AbortController().signal })
    const node = { ...known, addresses: ['/memory/stranger'] }
    const body = new TextEncoder().encode(JSON.stringify({ topic: 'test', scope: 'default', node }))
    await t.rejects(rpc.request('node-1', 'cluster.join', body, { timeoutMs: 60_000 }), {
      code: 'INVALID_ARGUMENT',
      message: 'peerId is node-2; allowed: stranger, the peer that sent the join request',
    })
    t.same(required(first).parts.state().nodes.get('node-2'), known)
  }),
)

t.test('a node that is needed for quorum cannot be removed', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 12 }
    const first = await startMember(world, 'node-1', options)
    const remove = (peerId: string): Promise<void> =>
      first.parts.controller.submit({ type: 'remove-node', peerId }, { timeoutMs: 60_000 })
    await t.rejects(remove('node-1'), {
      code: 'INVALID_ARGUMENT',
      message: /node-1 is the last one that holds replicas/,
    })
    // With two nodes, each partition has one voter and would be lost with it.
    await startMember(world, 'node-2', options)
    await settle(world)
    const voted = first.parts
      .dataPartitions()
      .filter(
        partition => first.parts.state().wanted.get(partition)?.voters[0]?.startsWith('node-2/') === true,
      )
    t.ok(voted.length > 0)
    await t.rejects(remove('node-2'), {
      code: 'INVALID_ARGUMENT',
      message: new RegExp(`without it, partition (0, the controller, )?${voted[0]}.* would lose its quorum`),
    })
    t.equal(first.parts.state().nodes.get('node-2')?.state, 'active')
    t.match(await first.execute(counter, 'a', add(1)), { type: 'accepted' })
    // With three nodes, one can be removed unless another one is down.
    await startMember(world, 'node-3', options)
    await settle(world)
    const third = required(membersOf(world)[2])
    world.kill(third.peerId)
    await world.until(() => leaderOf(world, 0) !== undefined, 'the controller is led')
    await t.rejects(remove('node-2'), { code: 'INVALID_ARGUMENT', message: /node-2 is needed/ })
    // The leader of the controller may not have seen the last step of a move when node-3 crashed.
    const isRemoved = (): Promise<boolean> =>
      remove('node-3').then(
        () => true,
        () => false,
      )
    await world.until(isRemoved, 'node-3 may be removed')
    await world.until(() => first.parts.state().nodes.get('node-3')?.state === 'removed', 'node-3 is removed')
  }),
)

t.test('a removed identity is refused permanently, and its replicas move', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 4, { partitions: 4 })
    const [first, , , last] = membersOf(world)
    await required(first).execute(counter, 'a', add(1))
    const disk = world.diskOf('node-4')
    world.kill(required(last).peerId)
    const remove = (): Promise<boolean> =>
      required(first)
        .parts.controller.submit({ type: 'remove-node', peerId: 'node-4' }, { timeoutMs: 60_000 })
        .then(
          () => true,
          () => false,
        )
    await world.until(remove, 'node-4 is removed')
    await settle(world)
    for (const partition of [0, 1, 2, 3, 4]) {
      await world.until(() => {
        const status = leaderOf(world, partition)?.parts.engine.status(partition)
        if (status === undefined) return false
        const { voters, learners } = status.configuration
        return ![...voters, ...learners].some(id => id.startsWith('node-4/'))
      }, `node-4 has no seat in partition ${partition}`)
    }
    world.setDisk('node-4', undefined)
    t.match(await startUntilExit(world, 'node-4'), { code: 'MEMBER_REMOVED' }, 'with an empty disk')
    world.setDisk('node-4', disk)
    t.match(await startUntilExit(world, 'node-4'), { code: 'MEMBER_REMOVED' }, 'with its old disk')
    await t.rejects(startMember(world, 'node-4'), { code: 'MEMBER_REMOVED' }, 'its disk records the removal')
    for (const node of membersOf(world)) t.equal(node.parts.state().nodes.get('node-4')?.state, 'removed')
    t.match(await required(first).execute(counter, 'a', add(1)), { type: 'accepted', sequence: 2 })
  }),
)

t.test('membership and placement survive a restart of all nodes', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 2 })
    const nodes = membersOf(world)
    const state = required(membersOf(world)[0]).parts.state()
    for (const node of membersOf(world)) world.kill(node.peerId)
    await Promise.all(nodes.map(({ peerId }) => startMember(world, peerId)))
    await settle(world)
    for (const node of membersOf(world)) t.same(node.parts.state(), state, node.peerId)
  }),
)

t.test('every member records the new addresses of a restarted node', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 1 })
    const last = required(membersOf(world)[2])
    world.kill(last.peerId)
    const addresses = ['/memory/node-3/p2p/node-3']
    await startMember(world, 'node-3', {}, {}, announcing(addresses))
    for (const node of membersOf(world)) {
      await world.until(
        () => node.parts.state().nodes.get('node-3')?.addresses.join() === addresses.join(),
        `${node.peerId} knows the new address`,
      )
    }
    t.equal(required(membersOf(world)[0]).parts.state().nodes.get('node-3')?.state, 'active')
  }),
)

t.test('two clusters that meet do not merge, and the log names both ids', t =>
  onVirtualTime(t, async world => {
    const a = await startMember(world, 'one-1')
    const b = await startMember(world, 'two-1', { bootstrap: [] })
    const errors = (): string[] => world.logs.filter(line => line.includes(' two-1 error '))
    await b.execute(counter, 'a', add(1))
    b.parts.membership.greet(['/memory/one-1'])
    await world.until(() => errors().length > 0, 'the other cluster is reported')
    t.match(errors()[0], a.clusterId)
    t.match(errors()[0], b.clusterId)
    t.match(errors()[0], /two clusters do not merge/)
    t.equal(a.parts.state().nodes.has('two-1'), false)
    t.equal(b.parts.state().nodes.has('one-1'), false)
    t.match(await a.loadAggregate(counter, 'a'), { state: { total: 0 } })
    t.match(await b.loadAggregate(counter, 'a'), { state: { total: 1 } })
  }),
)

t.test('a node can join through a member that does not lead the controller', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 1 })
    const leader = required(leaderOf(world, 0))
    const contact = required(membersOf(world).find(node => node !== leader))
    await startMember(world, 'node-4', { bootstrap: contact.addresses() })
    await world.until(
      () => leader.parts.state().nodes.get('node-4')?.state === 'active',
      'the leader of the controller knows it',
    )
  }),
)

t.test('a query node is a member and holds no data partitions', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 3 })
    const query = await startMember(world, 'query-1', { role: 'query' })
    t.match(await query.execute(counter, 'a', add(2)), { type: 'accepted', sequence: 1 })
    t.same((await query.loadAggregate(counter, 'a')).state, { total: 2 })
    await world.until(
      () => query.parts.state().nodes.get('query-1')?.role === 'query',
      'it has the cluster state',
    )
    await world.until(
      () =>
        query.parts.engine.status(0)?.configuration.learners.some(id => id.startsWith('query-1/')) === true,
      'it listens to the controller',
    )
    t.same(query.parts.engine.partitions(), [0])
  }),
)
