// A leader that cannot read some of its old history, which others lack: its node works on.
import t, { type Test } from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { createMemoryCluster, type MemoryNode } from '../runtime/memory-cluster.ts'
import { settle } from '../runtime/settle.ts'
import { add, healAll, isolate, leaderOf, required } from '../runtime/steering.ts'
import { eventually } from '../support/eventually.ts'

/** Two or three nodes, whose leader is damaged once it has more events than it keeps in memory. */
async function clusterOf(t: Test, count: number) {
  const cluster = createMemoryCluster({ partitions: 1, replicas: 3 })
  t.teardown(() => cluster.stop())
  let damaged: LocalStore | undefined
  let refusals = 0
  const storeOf = (): LocalStore => {
    const store = createMemoryStore()
    const own: LocalStore = {
      ...store,
      log(partition) {
        const log = store.log(partition)
        return {
          ...log,
          entries(from, to, bytesMax) {
            if (own === damaged && partition === 1 && from <= 50 && to >= 50) {
              refusals += 1
              throw new GlynError('STORE_CORRUPT', 'the block of the entries 40 to 60 is damaged')
            }
            return log.entries(from, to, bytesMax)
          },
        }
      },
    }
    return own
  }
  for (let number = 1; number <= count; number += 1)
    await cluster.start(`node-${number}`, { store: storeOf() })
  await settle(cluster)
  const leader = required(leaderOf(cluster, 1))
  return {
    cluster,
    leader,
    async fill() {
      for (let round = 0; round < 40; round += 1)
        await Promise.all(Array.from({ length: 50 }, (_, id) => leader.execute(`counter-${id}`, add(1))))
      damaged = leader.store
    },
    /** Reads that failed because of the damage. */
    refusals: () => refusals,
    repair() {
      damaged = undefined
    },
  }
}

const has = (node: MemoryNode | undefined, events: number): boolean =>
  (node?.parts.engine.status(1)?.commitIndex ?? 0) > events

t.test('another replica leads, and a new one gets all from there', async t => {
  const { cluster, leader, fill } = await clusterOf(t, 2)
  await fill()
  const third = await cluster.start('node-3')
  await eventually(() => has(third, 2000), 'the new node has no copy')
  t.same(leader.failures, [])
})

t.test('whoever is needed for a majority waits, and the node of the leader does not end', async t => {
  const { cluster, leader, fill, refusals, repair } = await clusterOf(t, 3)
  const [late, other] = cluster.nodes.filter(node => node !== leader)
  isolate(cluster, required(late))
  await fill()
  required(other).crash()
  healAll(cluster)
  await eventually(() => refusals() >= 3, 'nobody asks for what is damaged')
  t.same(leader.failures, [])
  t.notOk(has(late, 2000))
  repair()
  await eventually(() => has(late, 2000), 'the replica that was away does not catch up')
})
