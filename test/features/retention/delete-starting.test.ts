// A node leads partitions before it serves deletions. A deletion must then report that it waits, and not fail with INVALID_ARGUMENT.

import t from 'tap'
import type { Clock } from '../../../src/core/clock.ts'
import { createDeleteAggregate } from '../../../src/features/retention/delete-aggregate.ts'
import type { BlockerFinder } from '../../../src/features/retention/find-blockers.ts'
import { createRpc } from '../../../src/mesh/create-rpc.ts'
import { membersOver } from '../../support/reader-stubs.ts'
import { add, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('a leader that is still starting is named as the blocker', t =>
  onVirtualTime(t, async world => {
    const leader = await startMember(world, 'a', { partitions: 1 })
    await leader.execute('counter', 'x', add(1))
    const { parts } = await startMember(world, 'b', { role: 'query' })
    // This peer receives the requests for the leader. Like a node that is starting, it does not serve the method.
    const mesh = world.network.createMesh({ peerId: 'starting' })
    await mesh.start()
    createRpc({ mesh, clock: world.clock })
    await mesh.connect('/memory/b', { signal: new AbortController().signal })
    // The one attempt is waited for, however short the deadline of the call is.
    const route: typeof parts.router.route = given => parts.router.route({ ...given, timeoutMs: 60_000 })
    const init: Parameters<typeof createDeleteAggregate>[0] = {
      ...parts,
      members: membersOver(parts.self, {
        rpc: { serve() {}, request: (_leader, ...rest) => parts.rpc.request('starting', ...rest) },
      }),
      clock: world.clock,
      router: { route },
      blockerFinder: {} as BlockerFinder,
      copies: { deleting: attempt => attempt() },
    }
    const remove = createDeleteAggregate(init)
    t.match(await remove({ type: 'counter', id: 'x' }, { timeoutMs: 200 }), {
      isDeleted: false,
      waitsFor: [{ text: /is starting/, nodes: ['a'] }],
    })

    let lateMs = 0
    const clock: Clock = {
      ...world.clock,
      now: () => lateMs,
      after(delayMs, action) {
        lateMs += delayMs + 60_000
        return world.clock.after(0, action)
      },
    }
    const removeLate = createDeleteAggregate({
      ...init,
      clock,
      router: {
        route: given =>
          given.timeoutMs > 1 ? parts.router.route(given) : Promise.reject(new Error('no time')),
      },
    })
    t.match(
      await removeLate({ type: 'counter', id: 'x' }, { timeoutMs: 60_000 }),
      { isDeleted: false, waitsFor: [{ text: /is starting/ }] },
      'also when the node stood still until the deadline, between two attempts',
    )
  }),
)
