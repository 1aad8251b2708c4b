// The global order of events across partitions. It is derived from the logs alone, so it is the same on every node and
// in every rebuild.
//
// The leader of partition 1 writes the commit indexes that it knows of all partitions to its log. Such a record is an
// ordering barrier, called a cut as in Scalog, which orders its shards the same way. An event belongs to the first cut
// that covers its index. A cut covers other partitions through the indexes it lists, and partition 1 through its own
// entry. Events are ordered by cut, partition and index, with partition 1 last.
//
// No event can arrive late, because a cut lists only committed entries, and commits are permanent. No clock is
// involved. A cut from a leader with stale knowledge covers nothing new and has no effect.
import type { AnyAggregate } from './aggregate.ts'
import type { AggregateKey, Command } from './command.ts'
import type { DomainEvent } from './event.ts'
import type { Positions } from './position.ts'
import type { StoredEvent } from './record.ts'
import { systemPrefix } from './system-types.ts'

/** The error message for a request for the global order on a shared store. */
export const noOrder =
  "`order: 'cluster'` needs a local store: a shared store does not order events across partitions; remove `order`"

/** The partition whose log holds the cuts. */
export const cutsPartition = 1

/** The last index of a partition that a cut covers. */
export type Reach = readonly [partition: number, index: number]

/** Readers process the unread entries of each reach in turn, and then partition 1 up to the cut's own entry. */
export interface Cut {
  /** The index of the cut's entry in partition 1. */
  readonly index: number
  readonly reaches: readonly Reach[]
}

interface CutData {
  readonly reaches: readonly Reach[]
  /** Present in every {@link markEvery}th cut: the combined reach of all earlier cuts, except in partition 1. */
  readonly before?: readonly Reach[]
}

/**
 * The interval of marked cuts. They locate a position that is not from the order, such as a command's, within the
 * order.
 */
export const markEvery = 50

interface CutsState {
  readonly count: number
  /** The highest covered index, by partition. */
  readonly reached: Readonly<Record<string, number>>
}

/**
 * Each instance is a list of cuts. A restored or recovered cluster starts a new list, because the old one may refer to
 * lost entries.
 */
export const cutsAggregate: AnyAggregate = {
  type: `${systemPrefix}cuts`,
  emptyState: { count: 0, reached: {} },
  // Snapshots spare a new leader of partition 1 from reading the whole list.
  snapshotEvery: 1000,
  handle({ count, reached }: CutsState, { data }: Command<'Cut', CutData>) {
    // A new leader may repeat what earlier leaders recorded.
    const reaches = data.reaches.filter(([partition, index]) => index > (reached[partition] ?? 0))
    const before = Object.entries(reached).map(([partition, index]): Reach => [Number(partition), index])
    return { type: 'Cut', data: (count + 1) % markEvery === 0 ? { reaches, before } : { reaches } }
  },
  apply: ({ count, reached }: CutsState, { data }: DomainEvent<'Cut', CutData>): CutsState => ({
    count: count + 1,
    reached: data.reaches.length === 0 ? reached : { ...reached, ...Object.fromEntries(data.reaches) },
  }),
}

/** This aggregate is not placed by hash. It always lives in partition 1. */
export const cutsKey = (list: string): AggregateKey => ({ type: cutsAggregate.type, id: list })

export const toCut = ({ index, data }: Pick<StoredEvent, 'index' | 'data'>): Cut => ({
  index,
  reaches: (JSON.parse(data) as CutData).reaches,
})

/**
 * Yields the reaches of a cut in order, repeating each until the reader has caught up with it. Positions alone describe
 * a reader's progress: it has finished a cut exactly when it has passed the cut's entry.
 */
export function* unreached(
  { index, reaches }: Cut,
  positionOf: (partition: number) => number,
): Generator<Reach, undefined> {
  const own: Reach = [cutsPartition, index]
  for (const reach of [...reaches, own]) while (positionOf(reach[0]) < reach[1]) yield reach
}

/**
 * For a marked cut (see {@link markEvery}), returns whether a reader at these positions has finished everything before
 * it.
 */
export function hasPassedMark(
  positions: Positions,
  { index, data }: Pick<StoredEvent, 'index' | 'data'>,
): boolean {
  const { before = [] } = JSON.parse(data) as CutData
  const own: Reach = [cutsPartition, index]
  return [own, ...before].every(([partition, reached]) => (positions.get(partition) ?? 0) >= reached)
}

/** Returns the content of the next cut: the partitions that have advanced since the last one. */
export const newReaches = (heads: Positions, reached: Positions): readonly Reach[] =>
  [...heads]
    .filter(([partition, index]) => partition !== cutsPartition && index > (reached.get(partition) ?? 0))
    .sort(([one], [other]) => one - other)

/** Consecutive entries of one partition that stay together. */
export interface Stretch {
  readonly partition: number
  readonly throughIndex: number
  /** The time of its first event, or null if it has none. */
  readonly timeMs: number | null
}

/**
 * Orders history that predates the first cut. It uses the running maximum of each partition's times, because the clocks
 * of leaders differ. Future times are ignored, since one wrong date would push all later entries to the end. The
 * stretches of each partition must be passed in log order.
 */
export function orderByTime(stretches: readonly Stretch[], nowMs: number): readonly Reach[] {
  const latest = new Map<number, number>()
  const timed = stretches.map(({ partition, throughIndex, timeMs }) => {
    const before = latest.get(partition) ?? 0
    const sinceMs = timeMs === null || timeMs > nowMs ? before : Math.max(before, timeMs)
    latest.set(partition, sinceMs)
    return { partition, throughIndex, sinceMs }
  })
  return timed
    .sort((a, b) => a.sinceMs - b.sinceMs || a.partition - b.partition || a.throughIndex - b.throughIndex)
    .map(({ partition, throughIndex }) => [partition, throughIndex])
}
