// Derives the global order from the committed logs. Every ordered query must see this order, on each node and in every
// rebuild.
import { createHash } from 'node:crypto'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { mergeKeyOf } from '../../../core/history/causal-order.ts'
import { cutsAggregate, cutsPartition, type Reach, toCut } from '../../../core/history/event-order.ts'
import type { CommitOracle } from './commit-oracle.ts'

/**
 * Returns a function that lists the expected events in global order. The list grows with each cut. `wanted` filters the
 * events.
 */
export function followOrder(
  oracle: CommitOracle,
  wanted: (events: readonly StoredEvent[]) => readonly StoredEvent[],
): () => readonly StoredEvent[] {
  let scanned = 0
  let list: string | undefined
  let due: StoredEvent[] = []
  let taken = new Map<number, number>()

  const take = ([partition, throughIndex]: Reach): readonly StoredEvent[] => {
    const before = taken.get(partition) ?? 0
    const events = oracle.events(partition)
    let count = before
    while ((events[count]?.index ?? Number.POSITIVE_INFINITY) <= throughIndex) count += 1
    taken.set(partition, count)
    return events.slice(before, count)
  }

  return () => {
    const log = oracle.log(cutsPartition)
    for (; scanned < log.length; scanned += 1) {
      const record = log[scanned]?.record
      if (record?.aggregate.type !== cutsAggregate.type) continue
      // A restore can start a new list of cuts.
      if (record.aggregate.id !== list) {
        list = record.aggregate.id
        due = []
        taken = new Map()
      }
      const index = scanned + 1
      for (const { data } of record.events)
        for (const stage of toCut({ index, data }).stages)
          due.push(...wanted(inCausalOrder(stage.flatMap(take))))
    }
    return due
  }
}

/** Sorts events, given in the order of their logs, by the highest merge key so far in their partition. */
export function inCausalOrder(events: readonly StoredEvent[]): readonly StoredEvent[] {
  const highest = new Map<number, number>()
  return events
    .map(event => {
      const key = Math.max(mergeKeyOf(event), highest.get(event.partition) ?? Number.NEGATIVE_INFINITY)
      highest.set(event.partition, key)
      return { event, key }
    })
    .sort((a, b) => a.key - b.key || a.event.partition - b.event.partition)
    .map(({ event }) => event)
}

/** Hashes the event ids in global order. */
export const hashOrder = (oracle: CommitOracle): string =>
  createHash('sha256')
    .update(JSON.stringify(followOrder(oracle, events => events)().map(eventIdOf)))
    .digest('hex')
    .slice(0, 16)
