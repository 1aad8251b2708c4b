// After its books are closed, an aggregate no longer begins at sequence 1. Every way of reading it must handle that.

import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import type { AnyAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { orderKeptFor } from '../../node/shop.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { accountOf, isClosed } from './closed-books.ts'

t.test('an earlier state can be read only from the remaining events', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [accountOf('0s')], partitions: 1 })
    const run = (type: string, amount = 0) => node.execute('account', 'a', { type, data: { amount } })
    const at = (place: number | string) => node.loadAggregate('account', 'a', { at: place })
    const backup = node.backup()[Symbol.asyncIterator]()
    await backup.next()
    await run('Many', 2)
    await run('CloseYear')
    await run('Many', 2)
    t.match(await at(3), { sequence: 3, state: { balance: 2 } }, 'the account was never empty')
    await backup.return?.()
    await world.until(() => isClosed(node), 'the earlier events are removed')
    for (const place of [1, 2, 3, '2020-01-01T00:00Z'])
      await t.rejects(at(place), {
        code: 'INVALID_ARGUMENT',
        message: /events were removed; allowed: sequence 4 or later/,
      })
    t.match(await at(4), { sequence: 4, state: { balance: 2 } })
    t.match(await at(5), { sequence: 5, state: { balance: 3 } })
  }),
)

t.test('a deleted aggregate claims nothing, whatever `claims` returns for an empty state', t =>
  onVirtualTime(t, async world => {
    const claiming: AnyAggregate = { ...accountOf('1d'), claims: ({ balance }) => [`balance:${balance}`] }
    const options = { aggregates: [claiming, orderKeptFor('1d')], partitions: 1 }
    const deposit = (node: NodeApi, id: string) =>
      node.execute('account', id, { type: 'Deposit', data: { amount: 7 } })
    const before = await world.start('a', options)
    await deposit(before, 'a')
    // A node that starts looks at some places of the log: from the middle on, this account comes first.
    await Promise.all(
      Array.from({ length: 30 }, () => before.execute('order', 'o', { type: 'Placed', data: {} })),
    )
    t.match(await before.deleteAggregate('account', 'a'), { isDeleted: true })
    await world.stop('a')
    const node = await world.start('a', options)
    t.match(await deposit(node, 'b'), { type: 'accepted' })

    await node.execute('account', 'empty', { type: 'Deposit', data: { amount: 0 } })
    await node.deleteAggregate('account', 'b')
    t.match(
      await node.loadEvents('account', 'b'),
      [{ type: 'glyn.Removed' }],
      'nor does its deletion take anything',
    )
  }),
)
