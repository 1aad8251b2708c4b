// The one order of all events, as the simulator knows it from the committed logs: every query that asks for it must see this one, on each node,
// however often it is built again.
import { createHash } from 'node:crypto'
import { cutsAggregate, cutsPartition, type Reach, toCut } from '../../core/event-order.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import type { Canon } from './canon.ts'

/** What is due to a query, in order: longer with each cut. `wanted`: of these events, those that it asks for. */
export function followOrder(
  canon: Canon,
  wanted: (events: readonly StoredEvent[]) => readonly StoredEvent[],
): () => readonly StoredEvent[] {
  let looked = 0
  let list: string | undefined
  let due: StoredEvent[] = []
  let taken = new Map<number, number>()

  const take = ([partition, throughIndex]: Reach): void => {
    const before = taken.get(partition) ?? 0
    const events = canon.events(partition)
    let count = before
    while ((events[count]?.index ?? Number.POSITIVE_INFINITY) <= throughIndex) count += 1
    taken.set(partition, count)
    due.push(...wanted(events.slice(before, count)))
  }

  return () => {
    const log = canon.log(cutsPartition)
    for (; looked < log.length; looked += 1) {
      const record = log[looked]?.record
      if (record?.aggregate.type !== cutsAggregate.type) continue
      // Before a restore there was another list.
      if (record.aggregate.id !== list) {
        list = record.aggregate.id
        due = []
        taken = new Map()
      }
      const index = looked + 1
      for (const { data } of record.events) {
        for (const reach of toCut({ index, data }).reaches) take(reach)
        take([cutsPartition, index])
      }
    }
    return due
  }
}

/** Of which event comes where. */
export const hashOrder = (canon: Canon): string =>
  createHash('sha256')
    .update(JSON.stringify(followOrder(canon, events => events)().map(eventIdOf)))
    .digest('hex')
    .slice(0, 16)
