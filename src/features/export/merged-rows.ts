// Reads a store without a node in the order that a subscription would have.

import { isSystemType } from '../../core/aggregate/system-types.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import { parseToken } from '../../core/history/token.ts'
import type { EventPage } from '../../store/event-page.ts'
import { type MergeRange, PartitionMerge } from '../../store/partition-merge.ts'
import type { EventSource } from './event-source.ts'

const readAhead = { bytesMax: 32 * 1024 * 1024, pageEventsMax: 1000 }

/** Yields the wanted events of application aggregates up to the heads. */
export async function* mergedRows(
  source: {
    readonly heads: Positions
    read(range: MergeRange, limit: number): EventPage | Promise<EventPage>
  },
  { from, types, signal }: Parameters<EventSource['events']>[0],
): AsyncGenerator<StoredEvent> {
  const positions = new Map(parseToken(from))
  const heads = [...source.heads]
  const merge = new PartitionMerge<EventPage>(readAhead)
  const isWanted = ({ aggregateType }: StoredEvent): boolean =>
    !isSystemType(aggregateType) && (types?.includes(aggregateType) ?? true)
  async function read(range: MergeRange, limit: number): Promise<EventPage> {
    const page = await source.read(range, limit)
    return { ...page, events: page.events.filter(isWanted) }
  }
  while (!signal.aborted) {
    const ranges = heads
      .map(([partition, throughIndex]) => ({
        partition,
        afterIndex: positions.get(partition) ?? 0,
        throughIndex,
      }))
      .filter(({ afterIndex, throughIndex }) => afterIndex < throughIndex)
    if (ranges.length === 0) return
    for (const run of await merge.step(ranges, { eventsMax: 1000, readsMax: 4, read })) {
      for (const row of run.events) if (!signal.aborted) yield row
      positions.set(run.partition, run.throughIndex)
    }
  }
}
