// The manual's process manager puts an activity and a handler in sequence.
import t from 'tap'
import receipt from '../../../examples/processes/receipt.ts'
import { defineActivity, defineAggregate, defineHandler, send } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'

const events = { Place: 'Placed', Pay: 'Paid', RecordCrm: 'CrmUpdated', RequestReceipt: 'ReceiptRequested' }
const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: (_, { type }) => ({ type: events[type], data: {} }),
  apply: state => state,
})

t.test('the receipt is sent after a slow call to the CRM has returned', async t => {
  const calls: string[] = []
  const crm = defineActivity({
    name: 'crm',
    filter: { eventTypes: ['Placed'] },
    async handle({ aggregate }) {
      await cluster.sleep('5s')
      calls.push('crm')
      return send('order', aggregate.id, { type: 'RecordCrm' })
    },
  })
  const mail = defineHandler({
    name: 'mail',
    filter: { eventTypes: ['ReceiptRequested'] },
    handle: () => void calls.push('receipt'),
  })
  const cluster = await createTestCluster({
    aggregates: [order],
    handlers: [crm, mail],
    processes: [receipt],
  })
  t.teardown(() => cluster.close())
  for (const type of ['Place', 'Pay']) await cluster.nodes[0].execute('order', 'o-1', { type, data: {} })
  await cluster.advance('10s')
  t.same(calls, ['crm', 'receipt'])
})
