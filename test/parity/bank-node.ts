// The bank example on a node on virtual time, which the parity tests start from.
import type { GlynNode } from '../../src/api/glyn-node.ts'
import type { NodeOptions } from '../../src/options/node-options.ts'
import { bankAccount } from '../support/bank.ts'
import type { World } from '../support/virtual-cluster.ts'

export { balance, bankAccount } from '../support/bank.ts'

/** A node with a new name joins the running nodes, unless `bootstrap` is empty. */
export const startBank = (
  world: World,
  { name = 'a', aggregates = [], ...options }: Partial<NodeOptions> = {},
): Promise<GlynNode> =>
  world.start(name, {
    topic: 'bank_events',
    partitions: 4,
    aggregates: [bankAccount, ...aggregates],
    ...options,
  })

export const open = { type: 'OpenAccount', data: {} } as const
export const deposit = (amount: number) => ({ type: 'DepositMoney', data: { amount } }) as const
export const withdraw = (amount: number) => ({ type: 'WithDrawMoney', data: { amount } }) as const
export const close = { type: 'CloseAccount', data: {} } as const

/** A query that records its calls. */
export function recorder(): {
  readonly calls: [aggregateId: string, events: number][]
  readonly query: (aggregateId: string, events: readonly unknown[]) => void
} {
  const calls: [string, number][] = []
  return { calls, query: (aggregateId, events) => void calls.push([aggregateId, events.length]) }
}

/** Counts the events of each aggregate in the recorded calls. */
export function countByAggregate(calls: readonly (readonly [string, number])[]): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const [id, events] of calls) counts[id] = (counts[id] ?? 0) + events
  return counts
}
