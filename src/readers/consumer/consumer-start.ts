// Decides where a consumer continues in a partition. Its readers and the regrouping share this rule.

import { pastIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { cutsPartition } from '../../core/history/event-order.ts'
import { parseToken } from '../../core/history/token.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { CheckpointPositions } from '../reactions/checkpoint/checkpoint-keys.ts'
import type { ReactionLog } from '../reactions/reaction.ts'
import { consumerKey, orderedKey, type StoredConsumer, timeOf } from './consumer.ts'

/** The log is sampled in this many segments. A segment is scanned unless its ends show that it is entirely earlier. */
const partsMax = 64
const pageRows = 50

type Timed = Pick<StoredEvent, 'timeMs' | 'commandId'>

interface Log {
  readonly store: Pick<ReactionLog, 'readPartition'>
  readonly clock?: Clock
}

/** Returns the partition whose checkpoint has a consumer's position in `partition`, and the key of that position. */
export const checkpointOf = (
  consumer: StoredConsumer,
  partition: number,
): { readonly home: number; readonly key: string } =>
  consumer.order === undefined
    ? { home: partition, key: consumerKey(consumer) }
    : { home: cutsPartition, key: orderedKey(consumer, partition) }

/** `positions` are those of the checkpoint that {@link checkpointOf} names. */
export function startOf(
  consumer: StoredConsumer,
  partition: number,
  positions: CheckpointPositions,
): { readonly position: number } | { readonly sinceMs: number } {
  if (positions[consumerKey(consumer)] !== undefined)
    return { position: positions[checkpointOf(consumer, partition).key] ?? 0 }
  const sinceMs = timeOf(consumer.from)
  return sinceMs === null ? { position: parseToken(consumer.start).get(partition) ?? 0 } : { sinceMs }
}

/** A consumer from a time begins at the first such entry. Records of the past do not count, because their times are old wherever they are. */
export const isSince = (sinceMs: number, { timeMs, commandId }: Timed): boolean =>
  timeMs >= sinceMs && !commandId.startsWith(pastIdPrefix)

/** Returns the position before the consumer's next event. */
export async function findStart(
  consumer: StoredConsumer,
  positions: CheckpointPositions,
  log: Log,
  range: Readonly<Record<'partition' | 'commitIndex', number>>,
): Promise<number> {
  const start = startOf(consumer, range.partition, positions)
  return 'position' in start ? start.position : await positionAtTime(log, { ...range, ...start })
}

/**
 * Returns an index that precedes all events since `sinceMs`. Leaders assign event times in order, so sampling narrows the
 * search. Only imported events have times that are out of order.
 */
async function positionAtTime(
  { store, clock }: Log,
  {
    partition,
    commitIndex,
    sinceMs,
  }: { readonly partition: number; readonly commitIndex: number; readonly sinceMs: number },
): Promise<number> {
  async function first(
    range: { readonly afterIndex: number; readonly throughIndex: number; readonly limit: number },
    fromMs: number,
  ): Promise<StoredEvent | undefined> {
    const read = (afterIndex: number): ReturnType<ReactionLog['readPartition']> => {
      const limit = afterIndex === range.afterIndex ? range.limit : pageRows
      return store.readPartition(partition, { ...range, afterIndex, limit })
    }
    for await (const { events } of scanPages(read, { ...range, partition, clock })) {
      const found = events.find(row => isSince(fromMs, row))
      if (found !== undefined) return found
    }
    return undefined
  }

  let low = { index: 0, timeMs: 0 }
  for (let part = 0; part <= partsMax; part += 1) {
    const afterIndex = Math.max(low.index, Math.floor((commitIndex * part) / partsMax) - 1)
    const high = await first({ afterIndex, throughIndex: commitIndex, limit: 1 }, Number.NEGATIVE_INFINITY)
    const isBefore = high !== undefined && high.timeMs >= low.timeMs && high.timeMs < sinceMs
    if (!isBefore) {
      const throughIndex = high?.index ?? commitIndex
      const range = { afterIndex: low.index, throughIndex, limit: pageRows }
      const found = await first(range, sinceMs)
      if (found !== undefined) return found.index - 1
    }
    if (high === undefined) break
    low = high
  }
  return commitIndex
}
