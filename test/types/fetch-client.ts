// `glyn-node/client` types its calls from definitions that are imported only as types. `types.system.ts` compiles this file.
import { aggregateNamed, createClient, queryNamed } from 'glyn-node/client'
import type bankAccount from '../../config/aggregates/bank-account.ts'
import type { BankAccount } from '../../config/aggregates/bank-account.ts'
import type balance from '../../config/queries/balance.ts'
import type { Balance } from '../../config/queries/balance.ts'
import { same } from './same.ts'

const account = aggregateNamed<typeof bankAccount>('bank_account')
const balances = queryNamed<typeof balance>('balance')
const client = createClient({ url: 'http://localhost:8080', ticket: async () => null, fetch })

export async function calls(): Promise<void> {
  await client.execute(account, 'acc-1', { type: 'DepositMoney', data: { amount: 100 } })
  // @ts-expect-error: the amount is a number
  await client.execute(account, 'acc-1', { type: 'DepositMoney', data: { amount: '100' } })
  const { state } = await client.loadAggregate(account, 'acc-1')
  same<typeof state, BankAccount>()
  for await (const { answer } of client.watch(balances, 'get', { id: 'acc-1' }))
    same<NonNullable<typeof answer>['amount'], Balance['amount']>()
  // @ts-expect-error: there is no such question
  client.watch(balances, 'nothing', {})
  await client.createAnswerTicket(balances, 'get', { id: 'acc-1' })
  // @ts-expect-error: the id is a string
  await client.createAnswerTicket(balances, 'get', { id: 1 })
}
