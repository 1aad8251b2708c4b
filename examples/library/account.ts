// Two accounts of a person, between which money moves in one command.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const amount = z.number().positive()

export default defineAggregate({
  type: 'account',
  grouped: true,
  emptyState: { balance: 0 },
  events: { Deposited: z.object({ amount }), Withdrawn: z.object({ amount }) },
  commands: { Deposit: z.object({ amount }), Transfer: z.object({ amount, to: z.string() }) },
  handle({ balance }, command, { group }) {
    const { amount } = command.data
    if (command.type === 'Deposit') return { type: 'Deposited', data: { amount } }
    if (balance < amount) return reject('too_little', `the balance is ${balance}`)
    group.execute('account', command.data.to, { type: 'Deposit', data: { amount } })
    return { type: 'Withdrawn', data: { amount } }
  },
  apply: ({ balance }, { type, data }) => ({
    balance: type === 'Deposited' ? balance + data.amount : balance - data.amount,
  }),
})
