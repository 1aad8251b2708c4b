// Aggregates are loaded from their events.
import t from 'tap'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { bankAccount, deposit, open, startBank, withdraw } from './bank-node.ts'

t.test('the state of an aggregate results from applying its events', t =>
  onVirtualTime(t, async world => {
    const node = await startBank(world)
    for (const command of [open, deposit(100), withdraw(30)])
      await node.execute(bankAccount, 'acc-1', command)
    t.match(await node.loadAggregate(bankAccount, 'acc-1'), {
      aggregate: { type: 'bank_account', id: 'acc-1' },
      sequence: 3,
      state: { status: 'open', balance: 70 },
    })
    const events = await node.loadEvents(bankAccount, 'acc-1')
    t.strictSame(
      events.map(({ type, sequence, version }) => [type, sequence, version]),
      [
        ['AccountOpened', 1, 1],
        ['CustomerDepositedCash', 2, 1],
        ['CustomerWithdrewCash', 3, 1],
      ],
    )
  }),
)

t.test('an aggregate without events has the empty state and sequence 0', t =>
  onVirtualTime(t, async world => {
    const node = await startBank(world)
    t.match(await node.loadAggregate(bankAccount, 'nobody'), { sequence: 0, state: bankAccount.emptyState })
    t.strictSame(await node.loadEvents(bankAccount, 'nobody'), [])
  }),
)

t.test('acknowledged commands survive a restart', t =>
  onVirtualTime(t, async world => {
    const before = await startBank(world)
    await before.execute(bankAccount, 'acc-1', open)
    await before.execute(bankAccount, 'acc-1', deposit(5))
    await world.stop('a')
    const node = await startBank(world)
    t.match(await node.loadAggregate(bankAccount, 'acc-1'), { sequence: 2, state: { balance: 5 } })
  }),
)
