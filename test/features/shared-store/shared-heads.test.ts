// A node on a shared store is ready only once it knows the head of the store, which is what `now` means.

import t from 'tap'
import { createMemorySharedStore, createSharedMemory } from '../../../src/store/memory/memory-shared-store.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('a node that joins knows the history that was there before it', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const start = (name: string, role: 'full' | 'query') =>
      world.start(name, {
        role,
        partitions: 1,
        aggregates: [counter],
        store: createMemorySharedStore({ memory }),
      })
    const first = await start('a', 'full')
    for (const by of [1, 2, 3]) await first.execute('counter', 'a', { type: 'Add', data: { by } })
    const second = await start('b', 'query')
    const present = second.subscribe({ from: 'now' })
    let seen = 0
    for await (const event of second.subscribe({ from: 'start', until: 'now' })) seen = event.sequence
    t.equal(seen, 3, 'all that was there')
    await second.execute('counter', 'a', { type: 'Add', data: { by: 4 } })
    for await (const event of present) {
      t.equal(event.sequence, 4, 'and now begins after it')
      break
    }
  }),
)
