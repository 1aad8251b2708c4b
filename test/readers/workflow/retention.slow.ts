// `keepFor` removes an ended run like any instance, and a run outlives the aggregates that it uses.
import t from 'tap'
import { defineAggregate } from '../../../src/index.ts'
import { aggregates, customer, finished, order, startShop, stock, workflow } from './shop.ts'

const runType = 'glyn.process.fulfil'

t.test('keepFor counts from the end of a run, and its subject can be forgotten afterwards', async t => {
  const process = workflow((_, flow) => flow.sleep('review', '1d'), { keepFor: '1h', subject: () => 'ann' })
  const { cluster, node, emit, stateOf, typesOf, problems } = await startShop(t, process)
  await emit('Placed')
  await cluster.advance('1470m')
  t.match(await stateOf(), { status: 'finished' })
  await cluster.advance('1h')
  t.strictSame(await typesOf(runType, 'o1'), ['glyn.Removed'])
  t.match(await node.forget('ann', { timeoutMs: 3000 }), { complete: true })
  t.notMatch(await problems(), 'workflow')
})

t.test("after an operator's end, a run stays until its commands have outcomes", async t => {
  const broken = defineAggregate({ ...stock, handle: () => undefined.length })
  const process = workflow((_, flow) => flow.send(stock, 's1', { type: 'Reserve' }), { keepFor: '1m' })
  const { cluster, node, emit, typesOf } = await startShop(t, process, {
    aggregates: [order, broken, customer],
  })
  await emit('Placed')
  await cluster.advance('10s')
  await node.processes.endInstance('fulfil', 'o1', 'stuck')
  await cluster.advance('10m')
  await cluster.deploy({ aggregates })
  await cluster.advance('30m')
  t.strictSame([await typesOf('stock', 's1'), await typesOf(runType, 'o1')], [['Reserve'], ['glyn.Removed']])
})

t.test(
  'a run continues after its aggregate is deleted, and its command to that aggregate is rejected',
  async t => {
    const process = workflow(async ({ data }, flow) => {
      await flow.sleep('review', '1h')
      return [data.sku, (await flow.try(order, flow.id, { type: 'Shipped', data: {} })).type]
    })
    const { cluster, node, emit, stateOf } = await startShop(t, process)
    await emit('Placed', 'o1', { sku: 'tea' })
    await cluster.settle()
    await node.deleteAggregate('order', 'o1')
    await cluster.advance('2h')
    t.strictSame(await stateOf(), finished(['tea', 'rejected']))
  },
)
