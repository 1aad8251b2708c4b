// A shared store belongs to one cluster. A node with another store is refused before it can lead a partition.

import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { GlynError } from '../../../src/core/errors.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import {
  createMemorySharedStore,
  createSharedMemory,
  type SharedMemory,
} from '../../../src/store/memory/memory-shared-store.ts'
import type { SharedStore } from '../../../src/store/shared-store.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

/** Forms a new cluster unless `bootstrap` is set. A name that ran before finds its disk again. */
async function start(
  world: World,
  name: string,
  memory: SharedMemory,
  more: Partial<NodeOptions> = {},
): Promise<NodeApi> {
  const store = createMemorySharedStore({ memory })
  return await world.start(name, { aggregates: [counter], store, bootstrap: [], ...more })
}

const add = (node: NodeApi) => node.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
const mismatch = (message: RegExp) => ({ code: 'CLUSTER_MISMATCH', message })

t.test('a node that joins with an empty or foreign store is refused and claims nothing', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const empty = createSharedMemory()
    const first = await start(world, 'b', memory)
    t.equal(memory.cluster, first.clusterId, 'who forms the cluster claims the store')
    const bootstrap = first.addresses()
    await t.rejects(
      start(world, 'c', empty, { bootstrap }),
      mismatch(
        new RegExp(
          `belongs to no cluster yet, but this node belongs to cluster ${first.clusterId}.*--store.*schema`,
        ),
      ),
    )
    t.equal(empty.cluster, null)
    const others = createSharedMemory()
    const other = await start(world, 'd', others)
    await t.rejects(
      start(world, 'e', others, { bootstrap }),
      mismatch(
        new RegExp(
          `belongs to cluster ${other.clusterId}, but this node belongs to cluster ${first.clusterId}`,
        ),
      ),
    )
    const second = await start(world, 'f', memory, { bootstrap })
    t.match(await add(second), { type: 'accepted', sequence: 1 })
  }),
)

t.test('a node restarts only with the store of its cluster', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const first = await start(world, 'a', memory)
    await add(first)
    await world.stop('a')
    await t.rejects(start(world, 'a', createSharedMemory()), mismatch(/belongs to no cluster yet/))
    const others = { ...createSharedMemory(), cluster: 'another' }
    await t.rejects(start(world, 'a', others), mismatch(/belongs to cluster another/))
    const again = await start(world, 'a', memory)
    t.match(await add(again), { type: 'accepted', sequence: 2 })
  }),
)

t.test('a claimed store cannot form a new cluster until it is released', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const first = await start(world, 'a', memory)
    await add(first)
    await world.stop('a')
    await t.rejects(
      start(world, 'b', memory),
      mismatch(
        new RegExp(`belongs to cluster ${first.clusterId}.*would form a new one\\. Join with --bootstrap`),
      ),
    )
    t.equal(memory.cluster, first.clusterId)
    memory.cluster = null
    await t.rejects(start(world, 'c', memory, { role: 'query' }), {
      code: 'INVALID_ARGUMENT',
      message: /A query node cannot form a cluster/,
    })
    t.equal(memory.cluster, null, 'who may not form a cluster claims nothing')
    const next = await start(world, 'd', memory)
    t.not(next.clusterId, first.clusterId)
    t.match(await add(next), { type: 'accepted', sequence: 2 })
    await t.rejects(
      start(world, 'a', memory),
      mismatch(/belongs to cluster .*, but this node belongs to cluster/),
    )
  }),
)

t.test('of two nodes that form a cluster on one store at once, one succeeds', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const outcomes = await Promise.allSettled([start(world, 'b', memory), start(world, 'c', memory)])
    const nodes = outcomes.flatMap(outcome => (outcome.status === 'fulfilled' ? [outcome.value] : []))
    t.strictSame(
      nodes.map(node => node.clusterId),
      [memory.cluster],
    )
    t.match(
      outcomes.find(({ status }) => status === 'rejected'),
      { reason: { code: 'CLUSTER_MISMATCH' } },
    )
  }),
)

/** Its claims are written, and then `fail` ends the call. */
function failing(memory: SharedMemory, fail: () => void): SharedStore {
  const store = createMemorySharedStore({ memory })
  return {
    ...store,
    async cluster(claim) {
      const found = await store.cluster(claim)
      if (claim !== undefined) fail()
      return found
    },
  }
}

t.test('a claim is retried when its response is lost', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    let calls = 0
    const store = failing(memory, () => {
      calls += 1
      if (calls === 1) throw new GlynError('UNAVAILABLE', 'the connection was lost')
    })
    const node = await start(world, 'b', memory, { store })
    t.equal(calls, 2)
    t.equal(node.clusterId, memory.cluster)
  }),
)

t.test('a start that fails after its claim is completed by the next start, on the same store only', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const store = failing(memory, () => {
      throw new GlynError('EVENT_STORE_ERROR', 'cut off')
    })
    await t.rejects(start(world, 'a', memory, { store }), { message: 'cut off' })
    const claimed = memory.cluster
    t.type(claimed, 'string')
    await t.rejects(start(world, 'b', memory), mismatch(/would form a new one/), 'it is nobody else’s')
    const node = await start(world, 'a', memory)
    t.equal(node.clusterId, claimed)
    await world.stop('a')

    const left = createSharedMemory()
    const once = failing(left, () => {
      throw new GlynError('EVENT_STORE_ERROR', 'cut off')
    })
    await t.rejects(start(world, 'cut-off', left, { store: once }), { message: 'cut off' })
    const elsewhere = createSharedMemory()
    await start(world, 'cut-off', elsewhere)
    t.not(elsewhere.cluster, left.cluster, 'two stores never have one id')
  }),
)
