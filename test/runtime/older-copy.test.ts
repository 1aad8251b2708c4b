// A disk that is put back to an older copy: the node neither votes nor acknowledges on it, and says what to do.
import t from 'tap'
import { recover } from '../../src/backup/recover.ts'
import { planRecovery, type Survivor } from '../../src/backup/recovery-plan.ts'
import type { ClusterSettings } from '../../src/cluster/cluster-state.ts'
import { silentLog } from '../../src/core/log.ts'
import { controllerPartition } from '../../src/core/partition-of.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { createOlderCopyWatch, isOlderCopy } from '../../src/partition/older-copy.ts'
import { clusterSettingsRow } from '../../src/platform/node-settings.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { copyOf } from '../../src/testing/simulator/simulated-disk.ts'
import { eventually } from '../support/eventually.ts'
import { createMemoryCluster, type MemoryCluster, type MemoryNode } from './memory-cluster.ts'
import { settle } from './settle.ts'
import { add, leaderOf, required } from './steering.ts'

const settings: ClusterSettings = {
  clusterId: 'test-cluster',
  topic: 'test',
  scope: 'default',
  partitions: 2,
  replicas: 3,
}

async function startThree(): Promise<MemoryCluster> {
  const cluster = createMemoryCluster(settings)
  for (const name of ['a', 'b', 'c']) {
    const store = createMemoryStore()
    await store.write({ partitions: [], snapshots: [], settings: clusterSettingsRow(settings) })
    await cluster.start(name, { store })
  }
  await settle(cluster)
  return cluster
}

const ids = Array.from({ length: 8 }, (_, n) => `acc-${n}`)
const addToAll = (node: MemoryNode): Promise<unknown> =>
  Promise.all(ids.map(id => node.execute(id, add(1), { timeoutMs: 30_000 })))
const find = (cluster: MemoryCluster, peerId: string): MemoryNode =>
  required(cluster.nodes.find(node => node.peerId === peerId))

async function failureOf(node: MemoryNode): Promise<Error> {
  await eventually(() => node.failures.length > 0, `${node.peerId} stops`)
  node.crash()
  return required(node.failures[0])
}

t.test('what two of three acknowledged survives that one of them is put back to an older copy', async t => {
  const cluster = await startThree()
  t.teardown(() => cluster.stop())
  const [a, b, c] = ['a', 'b', 'c'].map(name => find(cluster, name).store) as [
    LocalStore,
    LocalStore,
    LocalStore,
  ]
  await addToAll(find(cluster, 'a'))
  find(cluster, 'b').crash()
  const older = copyOf(b)
  await cluster.start('b', { store: b })
  await settle(cluster)
  await eventually(
    () => isOlderCopy({ peerId: 'b', store: older }, { peerId: 'c', store: c }),
    'c has heard that b has gone on',
  )
  find(cluster, 'c').crash()
  await addToAll(find(cluster, 'a'))
  find(cluster, 'a').crash()
  find(cluster, 'b').crash()

  const left = await cluster.start('c', { store: c })
  const alone = await failureOf(await cluster.start('b', { store: older }))
  t.match(alone, {
    code: 'STORE_OUTDATED',
    message:
      /^memory: this is an older copy of the data of node b: .* no majority without it: keep the data directory, .* glyn-node recover/,
  })
  t.equal(leaderOf(cluster, 1), undefined, 'c alone leads nothing')
  await t.rejects(left.execute('acc-0', add(1), { timeoutMs: 500 }), { code: 'UNAVAILABLE' })

  const survivors: Survivor[] = [
    { path: 'c', peerId: 'c', store: copyOf(c) },
    { path: 'older', peerId: 'b', store: copyOf(older) },
  ]
  const plan = planRecovery(survivors)
  t.match(plan.olderCopies, [{ path: 'older', peerId: 'b' }])
  t.ok(plan.groups.every(({ action, votersLeft }) => action === 'recover' && votersLeft === 1))
  await recover(plan, survivors, { timeMs: 0 })
  const again = planRecovery(survivors)
  t.same(again.olderCopies, [], 'what it is recovered from is what it goes on with')
  t.ok(again.groups.every(({ action }) => action === 'keep'))

  await cluster.start('a', { store: a })
  for (const id of ids) t.match(await left.load(id), { state: { total: 2 } }, id)
  const groups = [controllerPartition, ...left.parts.dataPartitions()]
  await eventually(
    () =>
      cluster.nodes.every(({ parts }) => groups.every(group => parts.table.leaderOf(group).leader !== null)),
    'whoever refuses it knows that every partition is led',
  )
  const spare = await failureOf(await cluster.start('b', { store: older }))
  t.match(spare, {
    code: 'STORE_OUTDATED',
    message: /They work without it: empty this data directory, .* glyn-node members remove b, unless/,
  })
  const whole = [a, c, older].map((store, place) => ({
    path: `${place}`,
    peerId: 'acb'.charAt(place),
    store,
  }))
  t.ok(
    planRecovery(whole).groups.every(({ action }) => action === 'keep'),
    'there is nothing to recover from an older copy that nobody needs',
  )
  await addToAll(left)
  for (const { peerId, failures } of cluster.nodes) t.same(failures, [], peerId)
})

t.test('a copy of a moment ago is known by what its leader has heard from it', async t => {
  const cluster = await startThree()
  t.teardown(() => cluster.stop())
  const leader = required(leaderOf(cluster, 1))
  const [follower, other] = cluster.nodes.filter(node => node !== leader) as [MemoryNode, MemoryNode]
  const older = copyOf(follower.store)
  other.crash()
  await addToAll(leader)
  follower.crash()
  const back = await cluster.start(follower.peerId, { store: older })
  t.match(await failureOf(back), { code: 'STORE_OUTDATED' })
  const stranger = { peerId: 'd', store: createMemoryStore() }
  t.ok(isOlderCopy({ peerId: back.peerId, store: older }, stranger), 'from now on it says so to everyone')
})

t.test('members of the first release, which do not know the question, agree', async t => {
  const network = createMemoryNetwork({ clock: systemClock })
  const [mesh, old] = ['a', 'old'].map(peerId => network.createMesh({ peerId }))
  if (mesh === undefined || old === undefined) throw new Error('two')
  t.teardown(() => Promise.all([mesh.stop(), old.stop()]))
  createRpc({ mesh: old, clock: systemClock })
  const failures: unknown[] = []
  const watch = createOlderCopyWatch({
    mesh,
    rpc: createRpc({ mesh, clock: systemClock }),
    store: createMemoryStore(),
    clock: systemClock,
    log: silentLog,
    tellMs: 10,
    members: () => ['old'],
    maySpeak: () => true,
    isLedWithout: () => true,
    onFailed: error => failures.push(error),
  })
  t.teardown(() => watch.stop())
  watch.start()
  await Promise.all([mesh.start(), old.start()])
  t.notOk(watch.hasAgreed('old'), 'nobody has before there is a connection')
  await mesh.connect('/memory/old', { signal: AbortSignal.timeout(60_000) })
  await eventually(() => watch.hasAgreed('old'), 'it agrees')
  watch.wrote()
  watch.refuse('a test says so')
  t.match(failures, [{ code: 'STORE_OUTDATED' }])
})
