import type { NodeApi } from '../../../src/api/node-api.ts'
import type { AnyAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { accountKeptFor } from '../../node/shop.ts'

/** Adds the command `Many`, which emits `amount` deposits of 1. */
export function accountOf(keepFor: string): AnyAggregate {
  const account: AnyAggregate = accountKeptFor(keepFor)
  return {
    ...account,
    handle: (state, command, context) =>
      command.type === 'Many'
        ? Array.from({ length: (command.data as { amount: number }).amount }, () => ({
            type: 'Deposited',
            data: { amount: 1 },
          }))
        : account.handle(state, command, context),
  }
}

export const isClosed = async (node: NodeApi): Promise<boolean> =>
  (await node.loadEvents('account', 'a'))[0]?.sequence !== 1
