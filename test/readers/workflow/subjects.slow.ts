// A bug in `subject`, and the personal data that a run holds in memory.
import t from 'tap'
import { collectGarbage } from '../../support/collect-garbage.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, callsOf, finished, startShop, workflow } from './shop.ts'

t.test('a subject that throws stops the run, which is linked to its person after the fix', async t => {
  let isFixed = false
  let calls = 0
  const run = async ({ data }, flow) => {
    await flow.step('look up', () => ++calls)
    await flow.waitFor('Paid', { timeout: '1d' })
    return data.sku
  }
  const subject = ({ data }) => (isFixed ? 'ann' : data.buyer.id)
  const { cluster, node, emit, stateOf, endOf, problems } = await startShop(t, workflow(run, { subject }))
  await emit('Placed', 'o1', { sku: 'pen' })
  await emit('Paid')
  await cluster.sleep('5s')
  const stopped = { status: 'stopped', reason: /^subject failed at event order\/o1\/1: .*'id'/ }
  t.match(await stateOf(), stopped)
  t.match(await problems(), /run o1 of workflow fulfil is stopped.*subject failed/s)
  await node.processes.retryRefused('fulfil', { of: 'o1' })
  await cluster.sleep('5s')
  t.match(await stateOf(), stopped, 'it stops again')
  t.equal(calls, 0)

  isFixed = true
  await node.processes.retryRefused('fulfil', { of: 'o1' })
  t.strictSame(await endOf(), finished('pen'))
  t.equal(calls, 1)
  await node.forget('ann')
  await cluster.sleep('5s')
  t.strictSame(await stateOf(), finished(null))
})

// The test cluster would replay each turn, and keep no execution.
t.test('the variables of a run are released after its end, although no other run takes a turn', t =>
  onVirtualTime(t, async world => {
    const held: WeakRef<object>[] = []
    const process = workflow(async (_, flow) => {
      const person = await flow.step('look up', () => ({ name: 'Ann' }))
      held.push(new WeakRef(person))
      await flow.sleep('review', '30d')
      return person.name
    })
    const node = await world.start('a', { aggregates, partitions: 1, processes: [process] })
    const isHeld = async (): Promise<boolean> => {
      await world.advance(3000)
      collectGarbage()
      return held.some(one => one.deref() !== undefined)
    }
    await callsOf(node).emit('Placed')
    t.equal(await isHeld(), true)
    await node.processes.endInstance('fulfil', 'o1', 'she is forgotten')
    t.equal(await isHeld(), false)
  }),
)
