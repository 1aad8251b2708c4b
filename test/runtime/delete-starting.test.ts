// A node leads partitions before it has started all of its parts. Who deletes an aggregate there meanwhile waits, and is not told of a wrong argument.
import t from 'tap'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createDeleteAggregate } from '../../src/runtime/removal/delete-aggregate.ts'
import type { Holders } from '../../src/runtime/removal/holders.ts'
import { createMemoryCluster, eventually } from './memory-cluster.ts'

t.test('a leader that does not know the question yet is named as who holds it up', async t => {
  const cluster = createMemoryCluster({ partitions: 1, replicas: 1 })
  t.teardown(() => cluster.stop())
  // Nodes of this cluster have their parts, and nothing that comes after them.
  const leader = await cluster.start('a', { releaseLevel: 4 })
  await leader.execute('x', { type: 'Add', data: { by: 1 } })
  const { parts } = await cluster.start('b', { releaseLevel: 4, role: 'query' })
  await eventually(() => parts.state().level === 4, 'the level has risen')
  // The one attempt is waited for, however short the deadline of the call is.
  const route: typeof parts.router.route = given => parts.router.route({ ...given, timeoutMs: 60_000 })
  const remove = createDeleteAggregate({
    rpc: parts.rpc,
    clock: systemClock,
    parts: { ...parts, router: { ...parts.router, route } },
    holders: {} as Holders,
    copies: { deleting: attempt => attempt() },
  })
  t.match(await remove({ type: 'counter', id: 'x' }, { timeoutMs: 200 }), {
    isDeleted: false,
    waitsFor: [{ text: /is starting/, nodes: ['a'] }],
  })
})
