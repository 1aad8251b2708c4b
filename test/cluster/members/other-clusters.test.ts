// A node that lost its disk was started alone at its old address, and so formed a second cluster by accident.
import t from 'tap'
import { type ClusterNode, type ClusterState, emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { createOtherClusters } from '../../../src/cluster/members/other-clusters.ts'
import { silentLog } from '../../../src/core/log.ts'
import type { Mesh } from '../../../src/mesh/mesh.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { counter } from '../../support/counter.ts'
import { add, announcing, type Member, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const olderId = '01900000-0000-7000-8000-000000000001'
const newerId = '01910000-0000-7000-8000-000000000002'

/** Starts a cluster of two nodes and a second cluster. Then one member dies, and the second cluster answers at its address. */
async function startBoth(
  world: World,
  ids: { readonly first: string; readonly second: string },
  secondSize = 1,
) {
  const form = (name: string, clusterId: string): Promise<Member> =>
    startMember(world, name, { partitions: 1, bootstrap: [] }, {}, () => ({
      createClusterId: () => clusterId,
    }))
  const stays = await form('stays', ids.first)
  await startMember(world, 'gone', {}, {}, announcing(['/memory/comes']))
  await settle(world)
  const comes = await form('comes', ids.second)
  const second = [comes]
  while (second.length < secondSize)
    second.push(await startMember(world, `more-${second.length}`, { bootstrap: comes.addresses() }))
  await settle(world, second)
  await comes.execute(counter, 'a', add(1))
  world.kill('gone')
  return { stays, comes }
}

const logOf = (world: World, name: string): string =>
  world.logs.filter(line => new RegExp(`^\\d+ ${name} (warn|error) `).test(line)).join('\n')

t.test('a newer cluster of one node refuses commands and explains what to do', t =>
  onVirtualTime(t, async world => {
    const { stays, comes } = await startBoth(world, { first: olderId, second: newerId })
    await world.until(() => comes.parts.membership.refusal() !== null, 'it refuses')
    const message =
      /it replaces gone \(gone\) of the older cluster 01900000.*--bootstrap \/memory\/stays.*glyn-node keep-cluster/
    await t.rejects(comes.execute(counter, 'a', add(1)), { code: 'CLUSTER_MISMATCH', message })
    await t.rejects(comes.loadAggregate(counter, 'a'), { code: 'UNAVAILABLE', message: /second cluster/ })
    t.match(logOf(world, 'comes'), message)
    const told = /two clusters do not merge.*comes was started alone, and no longer accepts commands/
    await world.until(() => told.test(logOf(world, 'stays')), 'the older one says so, too')
    t.equal(stays.parts.membership.refusal(), null)

    world.kill(comes.peerId)
    world.kill(stays.peerId)
    const back = await startMember(world, 'comes')
    t.match(back.parts.membership.refusal(), { message }, 'a restart does not hide it')
    await back.keepCluster()
    await settle(world)
    t.match(await back.execute(counter, 'a', add(1)), { type: 'accepted' }, 'it was no mistake')
    t.match((await back.loadAggregate(counter, 'a')).state, { total: 2 })
    world.kill(back.peerId)
    const kept = await startMember(world, 'comes')
    t.equal(kept.parts.membership.refusal(), null, 'and that is remembered')
  }),
)

for (const [title, ids, secondSize] of [
  ['an older cluster', { first: newerId, second: olderId }, 1],
  ['a newer cluster of two nodes', { first: olderId, second: newerId }, 2],
] as const) {
  t.test(`${title} logs the encounter and keeps taking commands`, t =>
    onVirtualTime(t, async world => {
      const { comes } = await startBoth(world, ids, secondSize)
      await world.until(
        () =>
          logOf(world, 'stays').includes('two clusters do not merge') &&
          logOf(world, 'comes').includes('a node of another cluster is in contact with this one'),
        'both sides log it',
      )
      t.match(await comes.execute(counter, 'a', add(1)), { type: 'accepted' })
    }),
  )
}

const nodeOf = (peerId: string): ClusterNode => ({
  peerId,
  storageId: 's',
  name: peerId,
  role: 'full',
  state: 'active',
  addresses: [`/memory/${peerId}/p2p/${peerId}`],
})
const stateOf = (...names: readonly string[]): ClusterState => ({
  ...emptyClusterState,
  nodes: new Map(names.map(name => [name, nodeOf(name)])),
})

/** One node of cluster `clusterId`, at whose missing members' addresses `comes` answers. */
function oneSide(
  clusterId: string,
  init: { state: () => ClusterState; onReplaced?: () => Promise<boolean> },
) {
  const clock = createManualClock()
  const connected = new Set<string>()
  const mesh: Partial<Mesh> = {
    peerId: 'stays',
    isConnected: peerId => connected.has(peerId),
    relayOf: () => undefined,
    resolve: async address => [address],
    async connect() {
      connected.add('comes')
      return 'comes'
    },
  }
  const others = createOtherClusters({
    mesh: mesh as Mesh,
    clock,
    log: silentLog,
    state: init.state,
    hasFormedAlone: () => true,
    secondCluster: { reason: () => undefined, remember: async () => {}, keep: async () => {} },
    settings: () => ({ clusterId, topic: 'test', scope: 'default', partitions: 1, replicas: 3 }),
    onReplaced: init.onReplaced ?? (async () => true),
  })
  t.teardown(() => others.stop())
  return { clock, others }
}

t.test('a node that is still starting is notified again until it confirms', async t => {
  let told = 0
  const { clock, others } = oneSide(olderId, {
    state: () => stateOf('stays', 'gone'),
    async onReplaced() {
      told += 1
      return told === 3
    },
  })
  others.start()
  await clock.advance(10_000)
  t.equal(told, 3)

  let state = emptyClusterState
  const newer = oneSide(newerId, { state: () => state }).others
  const hello = {
    clusterId: olderId,
    node: { ...nodeOf('stays'), addresses: ['/ip4/127.0.0.1/tcp/4001', '/ip4/10.0.0.1/tcp/4001'] },
    replaced: { peerId: 'gone', name: 'gone', topic: 'test' },
  }
  t.match(newer.onHello(hello), { code: 'UNAVAILABLE' }, 'it does not know yet whether it is alone')
  t.equal(newer.refusal(), null)
  state = stateOf('comes')
  t.match(newer.onHello(hello), { code: 'CLUSTER_MISMATCH' })
  const message = /--bootstrap \/ip4\/10\.0\.0\.1\/tcp\/4001\./
  t.match(newer.refusal(), { code: 'CLUSTER_MISMATCH', message }, 'an address for other machines')
})
