// Two of three nodes do not reach each other, and the third one reaches both: everything goes on through it.
import t, { type Test } from 'tap'
import { peerIdOf } from '../../src/core/replica-id.ts'
import { eventually } from '../support/eventually.ts'
import type { MemoryCluster, MemoryNode } from './memory-cluster.ts'
import { add, idIn, leaderOf, required, startCluster } from './steering.ts'

const partitions = 3

/** The leader of a partition, and a node that loses the way to it. */
async function startApart(t: Test) {
  const cluster = await startCluster(3, { partitions })
  t.teardown(() => cluster.stop())
  const leader = required(leaderOf(cluster, 1))
  const [caller, third] = cluster.nodes.filter(node => node !== leader)
  return { cluster, leader, caller: required(caller), third: required(third) }
}

/** Each partition follows this node, as all nodes see it. */
const isLedBy = (cluster: MemoryCluster, node: MemoryNode): boolean =>
  cluster.nodes.every(({ parts }) =>
    parts.engine.partitions().every(id => {
      const leader = parts.engine.status(id)?.leader
      return leader !== null && leader !== undefined && peerIdOf(leader) === node.peerId
    }),
  )

t.test('a command reaches a leader that its node does not reach', async t => {
  const { cluster, leader, caller } = await startApart(t)
  const id = idIn(1, partitions)
  await caller.execute(id, add(1), { commandId: 'first' })
  cluster.network.cut(caller.peerId, leader.peerId)
  for (let n = 0; n < 20; n += 1)
    t.match(await caller.execute(id, add(1), { timeoutMs: 1000 }), { type: 'accepted' })
  t.match(await caller.execute(id, add(1), { commandId: 'first' }), { replayed: true })
  t.match((await caller.load(id)).state, { total: 21 })
})

t.test('a command reaches a leader to which the way is blocked in one direction', async t => {
  for (const isDeaf of [false, true]) {
    const { cluster, leader, caller } = await startApart(t)
    const id = idIn(1, partitions)
    if (isDeaf) cluster.network.mute(leader.peerId, caller.peerId)
    else cluster.network.mute(caller.peerId, leader.peerId)
    for (let n = 0; n < 20; n += 1)
      t.match(await caller.execute(id, add(1), { timeoutMs: 8000 }), { type: 'accepted' })
    t.match((await caller.load(id)).state, { total: 20 })
  }
})

t.test('the node that reaches both leads', async t => {
  const { cluster, leader, caller, third } = await startApart(t)
  cluster.network.cut(caller.peerId, leader.peerId)
  await eventually(() => isLedBy(cluster, third), 'the third node leads everything')
})
