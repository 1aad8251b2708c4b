// Two of three nodes cannot reach each other. Their traffic goes through the third node.
import t from 'tap'
import { peerIdOf } from '../../../src/core/partitions/replica-id.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  idIn,
  leaderOf,
  type Member,
  membersOf,
  required,
  startCluster,
} from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const partitions = 3

/** Starts three nodes and returns the leader of partition 1 and the two others. */
async function startThree(world: World) {
  await startCluster(world, 3, { partitions })
  const leader = required(leaderOf(world, 1))
  const [caller, third] = membersOf(world).filter(node => node !== leader)
  return { leader, caller: required(caller), third: required(third) }
}

/** Whether all nodes see this node as the leader of every partition. */
const isLedBy = (world: World, node: Member): boolean =>
  membersOf(world).every(({ parts }) =>
    parts.engine.partitions().every(id => {
      const leader = parts.engine.status(id)?.leader
      return leader !== null && leader !== undefined && peerIdOf(leader) === node.peerId
    }),
  )

t.test('a command reaches a leader to which its node has no link', t =>
  onVirtualTime(t, async world => {
    const { leader, caller } = await startThree(world)
    const id = idIn(1, partitions)
    await caller.execute(counter, id, add(1), { commandId: 'first' })
    world.network.cut(caller.peerId, leader.peerId)
    for (let n = 0; n < 20; n += 1)
      t.match(await caller.execute(counter, id, add(1), { timeoutMs: 1000 }), { type: 'accepted' })
    t.match(await caller.execute(counter, id, add(1), { commandId: 'first' }), { replayed: true })
    t.match((await caller.loadAggregate(counter, id)).state, { total: 21 })
  }),
)

for (const lost of ['requests', 'answers']) {
  t.test(`a command reaches a leader although the direct link drops all ${lost}`, t =>
    onVirtualTime(t, async world => {
      const { leader, caller } = await startThree(world)
      const id = idIn(1, partitions)
      if (lost === 'answers') world.network.mute(leader.peerId, caller.peerId)
      else world.network.mute(caller.peerId, leader.peerId)
      for (let n = 0; n < 20; n += 1)
        t.match(await caller.execute(counter, id, add(1), { timeoutMs: 8000 }), { type: 'accepted' })
      t.match((await caller.loadAggregate(counter, id)).state, { total: 20 })
    }),
  )
}

t.test('the node that reaches both others leads all partitions', t =>
  onVirtualTime(t, async world => {
    const { leader, caller, third } = await startThree(world)
    world.network.cut(caller.peerId, leader.peerId)
    await world.until(() => isLedBy(world, third), 'the third node leads everything')
  }),
)
