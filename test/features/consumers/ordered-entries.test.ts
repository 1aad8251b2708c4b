// A consumer in the global order parks the first of several events of one command.
import t from 'tap'
import { defineAggregate } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: null,
  handle: () => ['Placed', 'Noted'].map(type => ({ type, data: {} })),
  apply: () => null,
})

t.test('a parked event that is retried before the next pull is delivered', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [order], partitions: 1 })
    await node.consumers.create('audit', { from: 'start', order: 'cluster', maxAttempts: 1 })
    await Promise.all(['o1', 'o2'].map(id => node.execute('order', id, { type: 'Place', data: {} })))
    await world.advance(1000)
    const { lease } = await node.consumers.pull('audit', { max: 1 })
    await node.consumers.nack('audit', lease, { error: 'the service is down' })
    t.same(await node.consumers.retryParked('audit', { all: true }), { handled: 1 })
    t.match(await node.consumers.pull('audit', { max: 1 }), { events: [{ id: 'order/o1/1' }] })
  }),
)
