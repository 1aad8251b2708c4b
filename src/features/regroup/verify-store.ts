// Reads the new store a second time, as readers will, and compares it with what the old history had.
import { keptOutcomeType } from '../../aggregates/outcomes.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import type { Consumers } from '../../readers/consumer/consumer.ts'
import { keyOf } from '../../readers/dead-letters/parked-events.ts'
import type { EventPage } from '../../store/event-page.ts'
import { PartitionMerge } from '../../store/partition-merge.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { LocalStore } from '../../store/store.ts'
import { locate } from './layout.ts'
import { OrderHash } from './order-hash.ts'
import { PartitionState, stateTypes } from './partition-state.ts'
import { progressOf, readersByType } from './reader-progress.ts'
import { partitionTypes } from './rewrite-history.ts'

const pageEvents = 1000
const eventsPerStep = 5000
const readAheadBytes = 16 * 1024 * 1024

export interface Expected {
  readonly settings: ClusterSettings
  readonly consumers: Consumers
  /** The last index of the copied history in each partition, and that of the state which follows it. */
  readonly historyEnds: Positions
  readonly heads: Positions
  readonly hash: string
  /** By the checkpoint key of each reader. */
  readonly unfinishedEntries: ReadonlyMap<string, number>
}

type Store = Pick<LocalStore, 'readPartition'>

/** Throws INTERNAL if the store differs. `onProgress` receives the number of entries read, and may throw to end the reading. */
export async function verifyStore(
  store: Store,
  expected: Expected,
  onProgress: (entries: number) => Promise<void>,
): Promise<void> {
  const states = await Promise.all(
    [...expected.heads.keys()].map(partition => readState(store, partition, expected)),
  )
  const readers = progressOf(states, expected.consumers).map(reader => ({ ...reader, unfinished: 0 }))
  const readersOf = readersByType(readers)
  const order = new OrderHash()
  for await (const events of readMerged(store, expected.heads, onProgress))
    for (const row of events) {
      if (partitionTypes.has(row.aggregateType) || row.aggregateType === keptOutcomeType) continue
      if (row.index > (expected.historyEnds.get(row.partition) ?? 0)) continue
      order.add(row)
      if (row.offset > 0) continue
      if (locate(expected.settings, keyOf(row)) !== row.partition)
        throw differs(`${row.aggregateType}/${row.aggregateId} is in partition ${row.partition}`)
      for (const reader of readersOf(row.aggregateType))
        if (reader.partitions[row.partition - 1]?.finishedUnder(row.index, row) === undefined)
          reader.unfinished += 1
    }
  if (order.digest() !== expected.hash) throw differs('its events or their order differ from the backup')
  const found = new Map(readers.map(({ key, unfinished }) => [key, unfinished]))
  for (const [key, count] of expected.unfinishedEntries)
    if (found.get(key) !== count)
      throw differs(`${key} has ${found.get(key) ?? 'no'} unfinished entries instead of ${count}`)
}

async function readState(
  store: Store,
  partition: number,
  { historyEnds, heads }: Expected,
): Promise<PartitionState> {
  const state = new PartitionState(partition)
  const [afterIndex, throughIndex] = [historyEnds.get(partition) ?? 0, heads.get(partition) ?? 0]
  const read = (after: number): EventPage =>
    store.readPartition(partition, { afterIndex: after, throughIndex, limit: pageEvents })
  for await (const { events } of scanPages(read, { partition, afterIndex, throughIndex }))
    for (const row of events) if (stateTypes.includes(row.aggregateType)) state.take(row)
  return state
}

async function* readMerged(
  store: Store,
  heads: Positions,
  onProgress: (entries: number) => Promise<void>,
): AsyncGenerator<readonly StoredEvent[]> {
  const merge = new PartitionMerge<EventPage>({ bytesMax: readAheadBytes, pageEventsMax: pageEvents })
  const ranges = [...heads].map(([partition, throughIndex]) => ({ partition, afterIndex: 0, throughIndex }))
  while (ranges.some(({ afterIndex, throughIndex }) => afterIndex < throughIndex)) {
    const runs = await merge.step(ranges, {
      eventsMax: eventsPerStep,
      readsMax: 1,
      read: async ({ partition, afterIndex, throughIndex }, limit) =>
        store.readPartition(partition, { afterIndex, throughIndex, limit }),
    })
    for (const { partition, throughIndex } of runs)
      ranges[partition - 1] = { partition, afterIndex: throughIndex, throughIndex: heads.get(partition) ?? 0 }
    yield runs.flatMap(({ events }) => events)
    await onProgress(ranges.reduce((sum, { afterIndex }) => sum + afterIndex, 0))
  }
}

const differs = (what: string): GlynError =>
  new GlynError(
    'INTERNAL',
    `the regrouped store failed its verification: ${what}. Nothing was restored, and the old cluster is unchanged. Please report this fault`,
  )
