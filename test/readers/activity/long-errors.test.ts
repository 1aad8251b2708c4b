// An error may quote a provider's whole response, which is larger than a command.
import t from 'tap'
import { defineActivity, defineAggregate, PermanentError, send } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: (_state, { type, data }) => ({ type, data }),
  apply: state => state,
})

for (const [code, Thrown] of [
  ['permanent', PermanentError],
  ['expired', Error],
] as const) {
  t.test(`onGiveUp can record the message of a huge error (${code})`, async t => {
    const charge = defineActivity({
      name: 'charge',
      filter: { eventTypes: ['Ordered'] },
      giveUpAfter: '1m',
      handle() {
        throw new Thrown(`declined: ${'x'.repeat(2_000_000)}`)
      },
      onGiveUp: (_event, data) => send('order', 'o-1', { type: 'Failed', data }),
    })
    const cluster = await createTestCluster({ partitions: 1, aggregates: [order], handlers: [charge] })
    t.teardown(() => cluster.close())
    const [node] = cluster.nodes
    await node.execute('order', 'o-1', { type: 'Ordered', data: {} })
    await cluster.advance('2m')
    t.match((await node.loadEvents('order', 'o-1'))[1], { data: { code, message: /^declined: x+…/ } })
    t.ok(cluster.logs.every(line => line.length < 100_000))
  })
}
