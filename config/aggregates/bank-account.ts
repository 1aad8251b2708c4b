// The bank account of the Gleam package `eventsourcing`: the same commands, events and errors.
//
//   glyn-node send-command bank_account acc-1 OpenAccount
//   glyn-node send-command bank_account acc-1 DepositMoney amount:=100
//
// Its errors become these rejection codes:
//   CantDepositNegativeAmount           cant_deposit_negative_amount
//   CantOperateOnUnopenedAccount        cant_operate_on_unopened_account
//   CantWithdrawMoreThanCurrentBalance  cant_withdraw_more_than_current_balance
import { defineAggregate, type EventOf, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

export interface BankAccount {
  readonly status: 'unopened' | 'open' | 'closed'
  readonly balance: number
}

// The schemas of the commands. Any Standard Schema library works, such as zod, valibot or arktype.
const account = z.strictObject({ accountId: z.string().min(1).optional() })
const amount = z.strictObject({ amount: z.number('expected a number; on the command line: amount:=100') })

// The schemas of the events. `balance` is the balance after the deposit or withdrawal.
const ofAccount = z.object({ accountId: z.string().optional() })
const movement = z.object({ amount: z.number(), balance: z.number() })

// The types come from the schemas, and the rejection codes from `reject`. A call such as
// `node.execute(bankAccount, 'acc-1', { type: 'DepositMoney', data: { amount: 100 } })` is therefore type-checked.
const bankAccount = defineAggregate({
  type: 'bank_account',
  emptyState: { status: 'unopened', balance: 0 },
  snapshotEvery: 100,
  commands: {
    OpenAccount: account,
    DepositMoney: amount,
    WithDrawMoney: amount,
    CloseAccount: account,
  },
  events: {
    AccountOpened: ofAccount,
    CustomerDepositedCash: movement,
    CustomerWithdrewCash: movement,
    AccountClosed: ofAccount,
  },

  handle({ status, balance }: BankAccount, command) {
    // As in the original, every command in the wrong status gets the same code. The message names the status.
    if (command.type === 'OpenAccount') {
      if (status === 'unopened') return { type: 'AccountOpened', data: command.data }
      return reject(
        'cant_operate_on_unopened_account',
        `the account is ${status}, it cannot be opened again`,
        {
          status,
        },
      )
    }
    if (status !== 'open') {
      return reject('cant_operate_on_unopened_account', `the account is ${status}`, { status })
    }
    switch (command.type) {
      case 'DepositMoney': {
        const { amount } = command.data
        if (amount > 0) return { type: 'CustomerDepositedCash', data: { amount, balance: balance + amount } }
        return reject('cant_deposit_negative_amount', `the amount is ${amount}; it must be above 0`, {
          amount,
        })
      }
      case 'WithDrawMoney': {
        const { amount } = command.data
        if (amount > 0 && amount <= balance) {
          return { type: 'CustomerWithdrewCash', data: { amount, balance: balance - amount } }
        }
        const text = `the amount is ${amount}; it must be above 0 and at most the balance, ${balance}`
        return reject('cant_withdraw_more_than_current_balance', text, { amount, balance })
      }
      case 'CloseAccount':
        return { type: 'AccountClosed', data: command.data }
    }
  },

  apply(state: BankAccount, event): BankAccount {
    switch (event.type) {
      case 'AccountOpened':
        return { status: 'open', balance: 0 }
      case 'CustomerDepositedCash':
      case 'CustomerWithdrewCash':
        return { ...state, balance: event.data.balance }
      case 'AccountClosed':
        return { ...state, status: 'closed' }
    }
  },
})

export default bankAccount
export type BankEvent = EventOf<typeof bankAccount>
