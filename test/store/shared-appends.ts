// Appends for tests of shared stores.
import type { Test } from 'tap'
import { partitionOf } from '../../src/core/partitions/partition-of.ts'
import type { Append, SharedStore } from '../../src/store/shared-store.ts'

export const binding = { scope: 'test', partitions: 4 } as const

export function deposit(
  id: string,
  expectedSequence: number,
  commandId: string,
  more: { readonly events?: number; readonly data?: string } = {},
): Append {
  const aggregate = { type: 'bank_account', id }
  return {
    partition: partitionOf(aggregate, binding.partitions),
    aggregate,
    expectedSequence,
    commandId,
    timeMs: 1_700_000_000_000,
    metadata: '{}',
    events: Array.from({ length: more.events ?? 1 }, (_, offset) => ({
      type: 'Deposited',
      version: 1,
      data: more.data ?? `{"amount":${expectedSequence + offset + 1}}`,
    })),
  }
}

/** Of stores that apply a filter themselves: what does not pass it is not sent. */
export async function checkFewAmongMany(t: Test, store: SharedStore): Promise<void> {
  await store.open(binding)
  const { partition } = deposit('a', 0, 'c')
  const appends = Array.from({ length: 500 }, (_, place) => {
    const append = deposit('a', place, `c${place}`)
    return place % 200 === 150 ? { ...append, events: [{ type: 'Closed', version: 1, data: '{}' }] } : append
  })
  await store.append(appends)
  const read = async (range: Parameters<SharedStore['readLog']>[1]) =>
    (await store.readLog(partition, range)).map(({ index }) => index)
  const filter = { aggregateTypes: ['bank_account'], eventTypes: ['Closed'] }
  t.same(await read({ afterIndex: 0, limit: 100, filter }), [1, 151, 351, 500])
  t.same(await read({ afterIndex: 200, limit: 1, filter }), [201])
}
