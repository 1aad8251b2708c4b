// Handlers on a shared store also receive the events that are appended while their leader is starting.
import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { createMemorySharedStore, createSharedMemory } from '../../../src/store/memory/memory-shared-store.ts'
import type { SharedStore } from '../../../src/store/shared-store.ts'
import { counter } from '../../support/counter.ts'
import { add, leaderOf, nextLeader, required, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('an event that is appended while a new leader reads the heads of the store reaches handlers', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const released = Promise.withResolvers<void>()
    let isSlow = false
    let heldReads = 0
    /** While the store is slow, the leader of the partition does not receive the heads until they are released. */
    function storeOf(name: string): SharedStore {
      const inner = createMemorySharedStore({ memory })
      return {
        ...inner,
        async heads() {
          const heads = await inner.heads()
          if (isSlow && world.partsOf(name).engine.status(1)?.role === 'leader') {
            heldReads += 1
            await released.promise
          }
          return heads
        },
      }
    }
    const handled: string[] = []
    const handlers = [
      defineHandler({ name: 'notes', startFrom: 'beginning', handle: event => void handled.push(event.id) }),
    ]
    for (const name of ['a', 'b', 'c'])
      await startMember(world, name, { partitions: 1, store: storeOf(name), handlers })
    await settle(world)
    const old = required(leaderOf(world, 1))
    world.kill(old.peerId)
    isSlow = true
    const leader = await nextLeader(world, 1, old)
    t.match(await leader.execute(counter, 'a', add(1)), { sequence: 1 })
    t.ok(heldReads > 0, 'the new leader is still waiting for the heads')
    released.resolve()
    await world.until(() => handled.length > 0, 'the event is handled')
    t.same(handled, ['counter/a/1'])
  }),
)
