// A carry event copies the state, including personal data that was encrypted in the earlier events.
import t from 'tap'
import type { AnyAggregate } from '../../../src/core/aggregate.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { customer, tell } from './customers.ts'

const account: AnyAggregate = {
  type: 'account',
  emptyState: {},
  carry: { events: ['BalanceCarried', 'HolderCarried'], keepFor: '1d' },
  handle: (state: { name?: string; balance?: number }, command) =>
    command.type === 'CloseBooks'
      ? [
          { type: 'BalanceCarried', data: { balance: state.balance } },
          { type: 'HolderCarried', data: { name: state.name } },
        ]
      : command,
  apply: (state: object, { data }: { data: object }) => ({ ...state, ...data }),
  subject: ({ type }, id) => (type === 'Named' || type === 'HolderCarried' ? id : undefined),
}

t.test('forget points out carry events, and erases only those with its subject', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [account, customer] })
    await tell(node, '1', 'Register', { name: 'Grace' })
    await node.execute('account', 'a-1', { type: 'Named', data: { name: 'Ann' } })
    await node.execute('account', 'a-1', { type: 'Paid', data: { balance: 100 } })
    await node.execute('account', 'a-1', { type: 'CloseBooks', data: {} })
    const forget = async (subject: string): Promise<string> =>
      (await node.forget(subject, { timeoutMs: 60_000 })).notReached.map(({ text }) => text).join('\n')

    t.match(await forget('a-1'), /carry events of account\/a-1:/)
    t.strictSame((await node.loadAggregate('account', 'a-1')).state, { balance: 100 })
    t.notMatch(await forget('person-1'), /carry events/)
  }),
)
