import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const money = z.object({ amount: z.int() })

export default defineAggregate({
  type: 'account',
  emptyState: { balance: 0, isClosed: false },
  commands: { Book: money, CloseYear: z.object({}), Close: z.object({}) },
  events: { Booked: money, BalanceCarried: money, Closed: money },
  // Each year begins with what the one before has left. Its bookings are kept for two more.
  carry: { events: ['BalanceCarried'], keepFor: '730d' },
  // Nothing is left of an account 90 days after it was closed.
  ends: { events: ['Closed'], keepFor: '90d' },
  handle({ balance, isClosed }, command) {
    if (isClosed) return reject('closed', 'the account is closed')
    if (command.type === 'Book') return { type: 'Booked', data: { amount: command.data.amount } }
    if (command.type === 'CloseYear') return { type: 'BalanceCarried', data: { amount: balance } }
    return balance === 0
      ? { type: 'Closed', data: { amount: 0 } }
      : reject('not_empty', `${balance} are left`)
  },
  apply(state, { type, data }) {
    // It needs nothing of the state before.
    if (type === 'BalanceCarried') return { balance: data.amount, isClosed: false }
    return { balance: state.balance + data.amount, isClosed: type === 'Closed' }
  },
})
