// The pace at which cuts are written.
import t from 'tap'
import { cutsAggregate, cutsPartition } from '../../../src/core/history/event-order.ts'
import { gather } from '../../support/gather.ts'
import { add, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('there is a cut each second, and up to twenty while commands wait for them', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', { partitions: 3 })
    await node.execute('counter', 'first', add(1))
    await gather(node.subscribe({ from: 'start', until: 'now', order: 'cluster' }))
    const range = {
      afterIndex: 0,
      throughIndex: 1e6,
      limit: 1e6,
      filter: { aggregateTypes: [cutsAggregate.type] },
    }
    const cuts = () => node.store.readPartition(cutsPartition, range).events.length
    /** Counts the cuts of two seconds, while commands are committed all the time. */
    async function count(isAwaited = false): Promise<number> {
      const before = cuts()
      for (const end = world.clock.now() + 2000; world.clock.now() < end; await world.advance(10)) {
        const { position } = await node.execute('counter', `c-${world.clock.now()}`, add(1))
        if (isAwaited) await node.parts.order.whenAllReached(new Map([[position.partition, position.index]]))
      }
      return cuts() - before
    }
    await world.advance(6000)
    await count()
    t.ok([2, 3].includes(await count()))
    const awaited = await count(true)
    t.ok(awaited > 30 && awaited <= 41, `${awaited} cuts`)
    await world.advance(6000)
    await count()
    t.ok([2, 3].includes(await count()), 'no command has waited for five seconds')
  }),
)
