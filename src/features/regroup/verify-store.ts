// Reads the new store a second time, and compares it with what the old history had. The progress of readers is loaded with
// the functions that their leaders will use, and not with those of the rewrite.

import { keptOutcomeType } from '../../aggregates/outcomes.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import { checkpointOf, findStart } from '../../readers/consumer/consumer-start.ts'
import { keyOf } from '../../readers/dead-letters/parked-events.ts'
import { marksKey, runsOf } from '../../readers/reactions/backlogs/done-records.ts'
import { IndexRuns } from '../../readers/reactions/backlogs/index-runs.ts'
import { readMarks } from '../../readers/reactions/backlogs/known-marks.ts'
import { type CheckpointPositions, standInEnd } from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import { readLastWhole } from '../../readers/reactions/partition/load-checkpoint.ts'
import { storedPosition } from '../../readers/reactions/partition/plan-start.ts'
import type { EventPage } from '../../store/event-page.ts'
import { PartitionMerge } from '../../store/partition-merge.ts'
import type { LocalStore } from '../../store/store.ts'
import { locate } from './layout.ts'
import type { MovedProgress } from './move-progress.ts'
import { OrderHash } from './order-hash.ts'
import { readersByType } from './reader-progress.ts'
import { partitionTypes } from './rewrite-history.ts'

const pageEvents = 1000
const eventsPerStep = 5000
const readAheadBytes = 16 * 1024 * 1024

export interface Expected {
  readonly settings: ClusterSettings
  /** The last index of the copied history in each partition, and that of the state which follows it. */
  readonly historyEnds: Positions
  readonly heads: Positions
  readonly hash: string
  readonly readers: readonly MovedProgress[]
}

type Store = Pick<LocalStore, 'readPartition' | 'readAggregate'>

/** Throws INTERNAL if the store differs. `onProgress` receives the number of entries read, and may throw to end the reading. */
export async function verifyStore(
  store: Store,
  expected: Expected,
  onProgress: (entries: number) => Promise<void>,
): Promise<void> {
  const opened = await openReaders(store, expected, () => onProgress(0))
  const readersOf = readersByType(expected.readers)
  const found = new Map<MovedProgress, number>()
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
        if (opened.get(reader)?.[row.partition - 1]?.(row.index) === true)
          found.set(reader, (found.get(reader) ?? 0) + 1)
    }
  if (order.digest() !== expected.hash) throw differs('its events or their order differ from the backup')
  for (const reader of expected.readers) {
    const count = found.get(reader) ?? 0
    if (count !== reader.unfinishedEntries)
      throw differs(`${reader.key} has ${count} unfinished entries instead of ${reader.unfinishedEntries}`)
  }
}

/** Whether a reader will receive the entry with this index. */
type IsUnfinished = (index: number) => boolean

/** Opens each reader in each partition, in ascending order. */
async function openReaders(
  store: Store,
  { readers, heads }: Expected,
  pause: () => Promise<void>,
): Promise<ReadonlyMap<MovedProgress, readonly IsUnfinished[]>> {
  const checkpoints = new Map<number, CheckpointPositions>()
  for (const [partition, throughIndex] of heads)
    checkpoints.set(
      partition,
      (await readLastWhole(store, { partition, throughIndex }, pause)).state.positions,
    )

  async function open(
    { key: own, consumer }: MovedProgress,
    partition: number,
    commitIndex: number,
  ): Promise<IsUnfinished> {
    const { home, key } =
      consumer === undefined ? { home: partition, key: own } : checkpointOf(consumer, partition)
    const positions = checkpoints.get(home) ?? {}
    const position =
      consumer === undefined
        ? storedPosition(positions, key)
        : await findStart(consumer, positions, { store }, { partition, commitIndex })
    if (position === undefined) throw differs(`${key} has no position in partition ${partition}`)
    const after = positions[marksKey(key)]
    const range = { reaction: key, partition: home, last: Number.POSITIVE_INFINITY }
    const records = after === undefined ? [] : await readMarks(store, { ...range, after }, pause)
    const marks = new IndexRuns(records.flatMap(([, record]) => runsOf(record)))
    const through = standInEnd(positions, key) ?? commitIndex
    return index => index > position && index <= through && !marks.has(index)
  }

  const opened = new Map<MovedProgress, IsUnfinished[]>()
  for (const reader of readers)
    for (const [partition, head] of heads)
      opened.getOrInsert(reader, []).push(await open(reader, partition, head))
  return opened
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
