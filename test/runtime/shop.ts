// An application whose history need not stay for ever: orders end, and accounts close their books.
import { defineAggregate } from '../../src/core/aggregate.ts'
import type { Command } from '../../src/core/command.ts'

/** A command is the event that it wants. */
export const orderKeptFor = (keepFor: string) =>
  defineAggregate({
    type: 'order',
    emptyState: { steps: 0 },
    handle: (_state, { type, data }: Command<string, object>) =>
      type.split('+').map(one => ({ type: one, data })),
    apply: ({ steps }) => ({ steps: steps + 1 }),
    ends: { events: ['Delivered'], keepFor },
  })

export const accountKeptFor = (keepFor: string, snapshotEvery?: number) =>
  defineAggregate({
    type: 'account',
    emptyState: { balance: 0 },
    ...(snapshotEvery === undefined ? {} : { snapshotEvery }),
    handle: ({ balance }, command: Command<'Deposit' | 'CloseYear', { amount?: number }>) =>
      command.type === 'Deposit'
        ? { type: 'Deposited', data: { amount: command.data.amount ?? 1 } }
        : { type: 'Carried', data: { amount: balance } },
    apply: ({ balance }, { type, data }) => ({ balance: data.amount + (type === 'Carried' ? 0 : balance) }),
    carry: { events: ['Carried'], keepFor },
  })
