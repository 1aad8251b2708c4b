// A node leads partitions before it has started all of its parts. Who deletes an aggregate there meanwhile waits, and is not told of a wrong argument.
import t from 'tap'
import type { Clock } from '../../src/core/clock.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createDeleteAggregate } from '../../src/runtime/removal/delete-aggregate.ts'
import type { Holders } from '../../src/runtime/removal/holders.ts'
import { eventually } from '../support/eventually.ts'
import { createMemoryCluster } from './memory-cluster.ts'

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
  const init: Parameters<typeof createDeleteAggregate>[0] = {
    rpc: { ...parts.rpc, serve() {} },
    clock: systemClock,
    parts: { ...parts, router: { ...parts.router, route } },
    holders: {} as Holders,
    copies: { deleting: attempt => attempt() },
  }
  const remove = createDeleteAggregate(init)
  t.match(await remove({ type: 'counter', id: 'x' }, { timeoutMs: 200 }), {
    isDeleted: false,
    waitsFor: [{ text: /is starting/, nodes: ['a'] }],
  })

  let lateMs = 0
  const clock: Clock = {
    ...systemClock,
    now: () => lateMs,
    after(delayMs, action) {
      lateMs += delayMs + 60_000
      return systemClock.after(0, action)
    },
  }
  const removeLate = createDeleteAggregate({
    ...init,
    clock,
    parts: {
      ...parts,
      router: {
        ...parts.router,
        route: given =>
          given.timeoutMs > 1 ? parts.router.route(given) : Promise.reject(new Error('no time')),
      },
    },
  })
  t.match(
    await removeLate({ type: 'counter', id: 'x' }, { timeoutMs: 60_000 }),
    { isDeleted: false, waitsFor: [{ text: /is starting/ }] },
    'also when the node stood still until the deadline, between two attempts',
  )
})
