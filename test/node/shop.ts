// An application whose history need not stay for ever: orders end, and accounts close their books.
import type { Deletion } from '../../src/api/history/deletion.ts'
import type { NodeApi } from '../../src/api/node-api.ts'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../src/core/aggregate/command.ts'
import { hasCode } from '../../src/core/errors.ts'
import { eventually } from '../support/eventually.ts'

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

/** Accepts every command, and emits `Paid` with its data. */
export const till = defineAggregate({
  type: 'till',
  emptyState: {},
  handle: (_state, { data }: Command<string, object>) => ({ type: 'Paid', data }),
  apply: state => state,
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

/** What a deletion that is held up answers, once the node knows by whom: that takes a moment after its start, and a slow one misses a short deadline. */
export async function tryToDelete(node: NodeApi, type: string, id: string): Promise<Deletion | undefined> {
  let answer: Deletion | undefined
  await eventually(
    async () => {
      try {
        answer = await node.deleteAggregate(type, id, { timeoutMs: 1000 })
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE')) throw error
        return false
      }
      return !answer.waitsFor.some(({ text }) => /not known yet|is starting/.test(text))
    },
    () => `it is known who holds up ${type}/${id}: ${JSON.stringify(answer)}`,
  )
  return answer
}
