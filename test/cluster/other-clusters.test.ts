// Two clusters where one was meant: a node that lost its disk was started alone, at the address that the others know.
import t, { type Test } from 'tap'
import { type ClusterNode, type ClusterState, emptyClusterState } from '../../src/cluster/cluster-state.ts'
import { createOtherClusters } from '../../src/cluster/other-clusters.ts'
import { type LogFields, silentLog } from '../../src/core/log.ts'
import type { Mesh } from '../../src/mesh/mesh.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { createMemoryCluster } from '../runtime/memory-cluster.ts'
import { settle } from '../runtime/settle.ts'
import { add, required } from '../runtime/steering.ts'
import { eventually } from '../support/eventually.ts'

const olderId = '01900000-0000-7000-8000-000000000001'
const newerId = '01910000-0000-7000-8000-000000000002'

/** A cluster of two, one of which is gone, and another cluster at its address. What both sides say is gathered. */
async function startBoth(t: Test, ids: { readonly first: string; readonly second: string }, seconds = 1) {
  const first = createMemoryCluster({ partitions: 1, clusterId: ids.first })
  const second = createMemoryCluster({ partitions: 1, clusterId: ids.second, network: first.network })
  t.teardown(async () => {
    await first.stop()
    await second.stop()
  })
  const said = { first: [] as string[], second: [] as string[] }
  const logTo = (lines: string[]) => {
    const note = (fields: LogFields, message: string): void =>
      void lines.push(`${message} ${JSON.stringify(fields)}`)
    return { ...silentLog, warn: note, error: note }
  }
  const stays = await first.start('stays', { log: logTo(said.first) })
  const gone = await first.start('gone', { addresses: ['/memory/comes'] })
  await settle(first)
  const comes = await second.start('comes', { log: logTo(said.second) })
  for (let more = 1; more < seconds; more += 1) await second.start(`more-${more}`)
  await settle(second)
  t.match(await comes.execute('a', add(1)), { type: 'accepted' })
  gone.crash()
  return { second, stays, comes, said }
}

t.test('the newer cluster of one takes no commands any more, and says what to do', async t => {
  const { second, stays, comes, said } = await startBoth(t, { first: olderId, second: newerId })
  await eventually(() => comes.parts.membership.refusal() !== null, 'it refuses')
  const message =
    /here was gone \(gone\) of the older cluster 01900000.*--bootstrap \/memory\/stays.*glyn-node keep-cluster/
  await t.rejects(comes.execute('a', add(1)), { code: 'CLUSTER_MISMATCH', message })
  t.match((await comes.load('a')).state, { total: 1 }, 'what it has can be read')
  t.match(said.second.join('\n'), message)
  const told = /two clusters do not merge.*comes was started alone, and takes no commands any more/
  await eventually(() => said.first.some(line => told.test(line)), 'the older one says so, too')
  t.equal(required(stays.parts).membership.refusal(), null)

  comes.crash()
  stays.crash()
  const back = await second.start('comes', { store: comes.store })
  t.match(required(back.parts).membership.refusal(), { message }, 'a restart does not hide it')
  await required(back.parts).membership.keepCluster()
  await settle(second)
  t.match(await back.execute('a', add(1)), { type: 'accepted' }, 'it was no mistake')
  back.crash()
  const kept = await second.start('comes', { store: comes.store })
  t.equal(required(kept.parts).membership.refusal(), null, 'and that is remembered')
})

t.test('an older cluster, and one of several nodes, are only told of', async t => {
  for (const [ids, nodes] of [
    [{ first: newerId, second: olderId }, 1],
    [{ first: olderId, second: newerId }, 2],
  ] as const) {
    const { comes, said } = await startBoth(t, ids, nodes)
    const says = (lines: readonly string[], text: string): boolean => lines.some(line => line.includes(text))
    await eventually(
      () =>
        says(said.first, 'two clusters do not merge') &&
        says(said.second, 'a node of another cluster is in contact with this one'),
      'both sides say so',
    )
    t.match(await comes.execute('a', add(1)), { type: 'accepted' })
  }
})

const nodeOf = (peerId: string): ClusterNode => ({
  ...{ peerId, storageId: 's', name: peerId, role: 'full', state: 'active' },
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
    resolve: async address => [address],
    async connect() {
      connected.add('comes')
      return 'comes'
    },
  }
  const others = createOtherClusters({
    ...{ mesh: mesh as Mesh, clock, log: silentLog, state: init.state, hasFormedAlone: () => true },
    secondCluster: { reason: () => undefined, remember: async () => {}, keep: async () => {} },
    settings: () => ({ clusterId, topic: 'test', scope: 'default', partitions: 1, replicas: 3 }),
    onReplaced: init.onReplaced ?? (async () => true),
  })
  t.teardown(() => others.stop())
  return { clock, others }
}

t.test('who is still starting is told again until it has understood', async t => {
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
  t.match(newer.heard(hello), { code: 'UNAVAILABLE' }, 'it does not know yet whether it is alone')
  t.equal(newer.refusal(), null)
  state = stateOf('comes')
  t.match(newer.heard(hello), { code: 'CLUSTER_MISMATCH' })
  const message = /--bootstrap \/ip4\/10\.0\.0\.1\/tcp\/4001\./
  t.match(newer.refusal(), { code: 'CLUSTER_MISMATCH', message }, 'an address for other machines')
})
