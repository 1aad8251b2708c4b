// Each health check looks for the next event of every consumer, so that must stay cheap for one that is far behind.
import t from 'tap'
import { aggregates, countReads, happen } from '../../readers/backlog/aged-shop.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('the lag of a consumer costs one row for each partition', t =>
  onVirtualTime(t, async world => {
    const reads = countReads(world, 'a')
    const node = await world.start('a', { aggregates, partitions: 2 })
    await happen(node, ['customer', 'Registered'], 200)
    await node.consumers.create('export', { from: 'start', filter: { aggregateTypes: ['customer'] } })
    await world.advance(6000)

    reads.reset()
    const [status] = await node.consumers.list()
    t.equal(Math.round(status.lagSeconds), 6)
    t.equal(reads.encrypted, 2)
  }),
)
