// Selects a consumer's next events in one partition and tracks its position. Parked events that an operator has
// released come first, then the events after the position. `ordered-consumer.ts` does the same for the global order.

import { isSystemType } from '../../core/aggregate/system-types.ts'
import { type EventFilter, passesSinceRenamed } from '../../core/events/event-filter.ts'
import { misfitFor } from '../../core/events/fit-event.ts'
import { isBefore, type PartPosition, type StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import { parseToken } from '../../core/history/token.ts'
import { firstEntries, requireProgress } from '../../store/event-page.ts'
import { liveEntriesMax } from '../../time/read-budget.ts'
import { nextTurn } from '../../time/waiting.ts'
import {
  isSameAggregateKey,
  type ParkedEvents,
  type StoredParkedEvent,
} from '../dead-letters/parked-events.ts'
import type { CheckpointPositions } from '../reactions/checkpoint/checkpoint-keys.ts'
import type { Checkpointer } from '../reactions/checkpoint/checkpointer.ts'
import { readFilter } from '../reactions/cursor/read-filter.ts'
import { type ReactionEnvironment, whyUnclear } from '../reactions/reaction.ts'
import type { Restores } from '../reactions/restores.ts'
import { consumerKey, isTime, type StoredConsumer, timeOf } from './consumer.ts'
import { loadConsumerMarks, noMarks } from './consumer-marks.ts'
import type { ConsumerRoute } from './consumer-route.ts'
import { findStart } from './consumer-start.ts'

/** The page limits in rows and in characters of data. The first entry is always included. */
export const pageRowsMin = 50
export const pageCharactersMax = 1024 * 1024
/** The number of entries that one read scans, which blocks the node for about a millisecond. */
const entriesMax = 2000
/** The number of reads per call. A later call continues from there. */
export const readsMax = 50

/** Events to hand out, in order. */
export interface ConsumerBatch {
  readonly rows: readonly StoredEvent[]
  /** The next event of the same command, if its events are handed out one by one. */
  readonly next: StoredEvent | undefined
  /** Set if the events belong to a parked aggregate that was released. */
  readonly released: StoredParkedEvent | undefined
}

export interface ConsumerReader {
  /** Determines the starting position. It must be called first. */
  open(): Promise<void>
  /** Returns the number of entries not yet handled or skipped. */
  lag(): number
  /** Returns the index up to which each partition is handled or skipped. */
  positions(): Positions
  /** Whether it has finished entries beyond those positions, which only a regrouping can cause. */
  hasMarks(): boolean
  /** Returns the number of the last restore before this event, if any. */
  restoreBefore(row: StoredEvent): number | undefined
  /** When to poll again, by the clock's `now`, if later events exist but none can be handed out yet. */
  readonly nextPollMs: number
  /** The wall-clock time of the first event that the last search found. */
  readonly foundMs: number | null
  /**
   * Finds the next wanted events, skipping others. Returns undefined if there are none, or if the read limit was
   * reached.
   */
  find(max: number): Promise<ConsumerBatch | undefined>
  /** Reports that an unknown one of these events caused a failure. They are then delivered one by one. */
  suspect(found: Pick<ConsumerBatch, 'rows' | 'released'>): void
  /** Marks these events as done, but not `next`. */
  done(rows: readonly StoredEvent[], next: StoredEvent | undefined): void
  /**
   * Resolves when the position is durable, or to false if the leadership was lost. `performed` counts the events done
   * since the last call.
   */
  keep(performed: number): Promise<boolean>
}

/** The reader of a consumer that is not in the global order. */
export interface PartitionReader extends ConsumerReader {
  /** Marks all events up to this index as done. Returns false if the consumer wanted none of them. */
  skipThrough(index: number): Promise<boolean>
  /** Moves the position past the entries that the router has found unwanted, without a read. */
  skipUnwanted(): void
}

export interface ConsumerReaderInit {
  readonly consumer: StoredConsumer
  readonly partition: number
  readonly environment: ReactionEnvironment
  readonly checkpointer: Checkpointer
  readonly parked: ParkedEvents
  readonly restores: Restores
  readonly route: Pick<ConsumerRoute, 'skip'>
  /** All positions in the previous leader's checkpoint. */
  readonly positions: CheckpointPositions
  readonly commitIndex: () => number
  /** Aborted when this node stops leading the partition. */
  readonly signal: AbortSignal
}

export function createConsumerReader(init: ConsumerReaderInit): PartitionReader {
  const { consumer, partition, environment, checkpointer, parked, commitIndex, signal } = init
  const { store, clock } = environment
  const { filter } = consumer
  const key = consumerKey(consumer)
  let position = init.positions[key]
  let marks = noMarks
  /** The progress within the entry that follows the position. */
  let doneInEntry: PartPosition & { readonly index: number } = { index: 0, sequence: 0 }
  let suspects: Suspects | undefined
  let foundMs: number | null = null

  const { backfill, readings = [] } = consumer
  const indexIn = (token: string): number => parseToken(token).get(partition) ?? 0
  const read = readings.map(reading => {
    const sinceMs = isTime(reading.after) ? timeOf(reading.after) : null
    const after = sinceMs === null ? indexIn(reading.after) : 0
    return { filter: reading.filter, sinceMs: sinceMs ?? 0, after, through: indexIn(reading.through) }
  })

  /** Whether the consumer already received the event under an earlier filter, or its backfill excludes it. */
  function isSkipped(row: StoredEvent): boolean {
    if (backfill === undefined || row.index > (read.at(-1)?.through ?? 0)) return false
    const isOf = (wanted: EventFilter): boolean => passesSinceRenamed(wanted, row, environment.renamed)
    if (backfill !== true && !isOf({ eventTypes: backfill })) return true
    return read.some(
      one =>
        row.index > one.after && row.index <= one.through && row.timeMs >= one.sinceMs && isOf(one.filter),
    )
  }

  /** The filter was fixed when the consumer was created, and event types may have been renamed since. */
  const passes = (row: StoredEvent): boolean => {
    const why = whyBlocked(row)
    if (why !== undefined) throw new Error(why)
    return passesSinceRenamed(filter, row, environment.renamed) && !isSkipped(row)
  }
  const whyBlocked = (row: StoredEvent): string | undefined =>
    row.misfit === undefined || isSkipped(row)
      ? whyUnclear(filter, row, environment)
      : misfitFor(filter, row, environment.renamed)
  const isWanted = (row: StoredEvent): boolean =>
    !isSystemType(row.aggregateType) &&
    !marks.has(row.index) &&
    passes(row) &&
    !(row.index === doneInEntry.index && !isBefore(doneInEntry, row)) &&
    !parked.holds(row)

  const hasMarks = (): boolean => (position ?? 0) < marks.through

  function skipUnwanted(): void {
    if (position === undefined) return
    const index = init.route.skip(position)
    if (index > position) passThrough(index)
  }

  function passThrough(index: number): void {
    checkpointer.note(key, index, { passed: index - (position ?? 0) })
    position = index
    foundMs = null
  }

  /** Finds the first wanted events after the position, and moves the position past the pages that have none. */
  async function findNext(max: number): Promise<readonly StoredEvent[]> {
    for (let reads = 0; reads < readsMax && !signal.aborted; reads += 1) {
      skipUnwanted()
      if (commitIndex() - (position ?? 0) > liveEntriesMax) await environment.budget.nextPage('awaited')
      const afterIndex = position ?? 0
      const throughIndex = commitIndex()
      if (afterIndex >= throughIndex || signal.aborted) break
      // The first row is usually wanted. Each health check asks for one, and all that are read get decrypted.
      const limit = reads === 0 && max === 1 ? 1 : Math.max(max, pageRowsMin)
      const range = { afterIndex, throughIndex, limit, entriesMax, filter: readFilter(filter, environment) }
      const read = await store.readPartition(partition, range)
      const page = requireProgress(read, { partition, afterIndex })
      const unclear = page.events.find(row => whyBlocked(row) !== undefined)
      const known = page.events.filter(({ index }) => index < (unclear?.index ?? Number.POSITIVE_INFINITY))
      const wanted = known.filter(isWanted)
      foundMs = wanted[0]?.timeMs ?? null
      if (wanted.length > 0) return firstEntries(wanted, { rowsMax: max, charactersMax: pageCharactersMax })
      if (unclear !== undefined) passes(unclear)
      passThrough(page.throughIndex)
      await nextTurn(clock)
    }
    return []
  }

  return {
    async open() {
      marks = await loadConsumerMarks(init, key, init.positions)
      position ??= await findStart(consumer, init.positions, environment, {
        partition,
        commitIndex: commitIndex(),
      })
    },
    lag: () => Math.max(0, commitIndex() - (position ?? 0)),
    positions: () => new Map([[partition, position ?? 0]]),
    hasMarks,
    restoreBefore: ({ index }) => init.restores.before(index),
    nextPollMs: 0,
    get foundMs() {
      return foundMs
    },
    async find(max) {
      const from = position ?? 0
      // Marks cover the events behind a parked one, so its aggregate stays on the list until the position has passed them.
      const released = hasMarks()
        ? undefined
        : await findReleased(parked, { max, suspects, passes, throughIndex: from })
      if (released !== undefined) return released
      const { released: suspected, last } = suspects ?? {}
      const isSingly = last !== undefined && suspected === undefined && from < last.index
      const found = await findNext(isSingly ? 1 : max)
      if (found.length === 0) return undefined
      return isSingly
        ? { rows: found.slice(0, 1), next: found[1], released: undefined }
        : { rows: found, next: undefined, released: undefined }
    },
    suspect({ rows, released }) {
      const last = rows.at(-1)
      if (last !== undefined) suspects = { released, last }
    },
    done(rows, next) {
      const last = rows.at(-1)
      if (last === undefined) return
      if (next?.index === last.index) {
        doneInEntry = last
        position = Math.max(position ?? 0, last.index - 1)
      } else position = last.index
    },
    async skipThrough(index) {
      if (index <= (position ?? 0)) return false
      const [first] = await findNext(1)
      if (index <= (position ?? 0)) return false
      position = index
      return first === undefined || first.index <= index
    },
    skipUnwanted,
    async keep(performed) {
      checkpointer.note(key, position ?? 0, { performed, passed: 0 })
      return await checkpointer.persist()
    },
  }
}

/** The events of an expired lease. They are delivered one by one, up to `last`. */
export interface Suspects {
  readonly released: StoredParkedEvent | undefined
  readonly last: StoredEvent
}

/** Returns parked events that an operator has released. */
export async function findReleased(
  parked: ParkedEvents,
  wanted: {
    readonly max: number
    readonly suspects: Suspects | undefined
    readonly passes: (row: StoredEvent) => boolean
    readonly throughIndex: number
  },
): Promise<ConsumerBatch | undefined> {
  const { max, passes, throughIndex } = wanted
  const { released: suspected, last } = wanted.suspects ?? {}
  const released = await parked.released(throughIndex, {
    limitOf: ({ aggregate, sequence }) =>
      suspected !== undefined &&
      isSameAggregateKey(suspected.aggregate, aggregate) &&
      sequence <= (last?.sequence ?? 0)
        ? 1
        : max,
    passes,
  })
  if (released === undefined) return undefined
  const rows = firstEntries(released.rows, { rowsMax: max, charactersMax: pageCharactersMax })
  return { rows, next: undefined, released: released.from }
}
