// Two scopes, or two topics: they never see each other, also in one process.
import t from 'tap'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { bankAccount, countByAggregate, deposit, open, recorder, startBank } from './bank-node.ts'

t.test('two scopes with the same topic are independent', t =>
  onVirtualTime(t, async world => {
    const [here, there] = [recorder(), recorder()]
    const one = await startBank(world, { scope: 'one', queries: [here.query] })
    const two = await startBank(world, { name: 'b', scope: 'two', bootstrap: [], queries: [there.query] })
    t.not(one.clusterId, two.clusterId)
    await one.execute(bankAccount, 'acc-1', open)
    await one.execute(bankAccount, 'acc-1', deposit(100))
    await two.execute(bankAccount, 'acc-1', open)
    // Both events may come in one call.
    await world.until(
      () => countByAggregate(here.calls)['acc-1'] === 2 && there.calls.length >= 1,
      'each was told of its own',
    )
    t.match(await one.loadAggregate(bankAccount, 'acc-1'), { sequence: 2, state: { balance: 100 } })
    t.match(await two.loadAggregate(bankAccount, 'acc-1'), { sequence: 1, state: { balance: 0 } })
    t.strictSame(there.calls, [['acc-1', 1]])
    t.equal((await one.status()).members.length, 1)
  }),
)

t.test('a node of another scope or topic does not join', t =>
  onVirtualTime(t, async world => {
    const one = await startBank(world, { scope: 'one' })
    const bootstrap = one.addresses().slice(0, 1)
    const deadline = new AbortController()
    world.clock.after(30_000, () => deadline.abort(new Error('the node has not joined')))
    await t.rejects(startBank(world, { name: 'b', scope: 'two', bootstrap, signal: deadline.signal }))
    await t.rejects(startBank(world, { name: 'c', scope: 'one', topic: 'other_events', bootstrap }), {
      code: 'CLUSTER_MISMATCH',
    })
    t.equal((await one.status()).members.length, 1)
  }),
)
