// Activities at their limits: full lists, thousands of events and large fan-outs.
import t from 'tap'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { charge, pay, problemsOf, record, seenBy, startShop, statusOf, untilSeen } from './orders.ts'

t.setTimeout(240_000)

t.test('while the list of refused commands is full, sending waits and status says so', t =>
  onVirtualTime(t, async world => {
    const refuse = record('o1', undefined, 'Refuse')
    const node = await startShop(world, charge({ handle: () => [...Array(1001).fill(refuse), record('o1')] }))
    await pay(node, 'o1')
    await world.until(async () => (await statusOf(node)).waitsFor === 'refused-list', 'sending waits', {
      everyMs: 100,
    })
    t.match(await problemsOf(node), /its list of refused commands is full/)
    t.same(await seenBy(node, 'o1'), ['Pay'])
    await node.processes.dropRefused('charge', { of: '1.0/order/o1' })
    t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Record'])
    t.match((await node.processes.refused('charge')).at(-1), { entry: '1.1000/order/o1' })
  }),
)
