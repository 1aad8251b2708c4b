// Selects the next events of a consumer with `order: 'cluster'`. The leader of partition 1 reads all partitions in
// global order, and stores the consumer's positions in that partition's checkpoint.

import { isSystemType } from '../../core/aggregate/system-types.ts'
import { passesSinceRenamed } from '../../core/events/event-filter.ts'
import { misfitFor } from '../../core/events/fit-event.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { cutsPartition } from '../../core/history/event-order.ts'
import type { Positions } from '../../core/history/position.ts'
import { firstEntries } from '../../store/event-page.ts'
import { createOrderedReader } from '../../store/ordered-reader.ts'
import { nextTurn } from '../../time/waiting.ts'
import type { ParkedEvents } from '../dead-letters/parked-events.ts'
import type { AllEvents } from '../reactions/all-events.ts'
import type { IndexRuns } from '../reactions/backlogs/index-runs.ts'
import type { CheckpointPositions } from '../reactions/checkpoint/checkpoint-keys.ts'
import type { Checkpointer } from '../reactions/checkpoint/checkpointer.ts'
import { readFilter } from '../reactions/cursor/read-filter.ts'
import { type ReactionEnvironment, type ReactionLog, whyUnclear } from '../reactions/reaction.ts'
import { type Restores, readRestored, restoresIn } from '../reactions/restores.ts'
import { consumerKey, orderedKey, type StoredConsumer } from './consumer.ts'
import { loadConsumerMarks } from './consumer-marks.ts'
import {
  type ConsumerBatch,
  type ConsumerReader,
  findReleased,
  pageCharactersMax,
  pageRowsMin,
  readsMax,
  type Suspects,
} from './consumer-reader.ts'
import { findStart } from './consumer-start.ts'

/** The polling interval for the next ordering barrier (cut). */
const cutMs = 50

export function createOrderedConsumerReader(init: {
  readonly consumer: StoredConsumer
  readonly all: AllEvents
  readonly environment: ReactionEnvironment
  readonly checkpointer: Checkpointer
  /** All positions in the checkpoint of partition 1's previous leader. */
  readonly known: CheckpointPositions
  /** Returns the parked events, which read from `store`. */
  readonly parked: () => ParkedEvents
  readonly signal: AbortSignal
}): ConsumerReader & { readonly store: ReactionLog } {
  const { consumer, all, environment, checkpointer, known, signal } = init
  const { clock } = environment
  const { filter } = consumer
  const key = consumerKey(consumer)
  const keyIn = (partition: number): string => orderedKey(consumer, partition)
  const marks = new Map<number, IndexRuns>()
  /** Everything up to these positions is handled or skipped. */
  let positions: Positions = new Map()
  let noted: Positions = new Map()
  /** The events that are read but unfinished, and the positions after them. */
  let buffered: StoredEvent[] = []
  let afterBuffered: Positions = positions
  let revision = all.revision()
  let suspects: Suspects | undefined
  let foundMs: number | null = null
  let nextPollMs = 0
  const restores = new Map<number, Restores>()

  const stored = readFilter(filter, environment)
  const reader = createOrderedReader({
    readCuts: afterIndex => all.readCuts(afterIndex, { signal }),
    read: (partition, range) => all.read(partition, { ...range, filter: stored }, { signal }),
  })
  const store: ReactionLog = {
    async readPartition(partition, { throughIndex, ...range }) {
      const page = await all.read(partition, range, { signal })
      const events = page.events.filter(({ index }) => index <= throughIndex)
      return { events, throughIndex: Math.min(throughIndex, page.throughIndex) }
    },
    /** Reads only up to the consumer's position in the aggregate's partition. */
    async readAggregate(aggregate, range) {
      const partition = all.partitionOf(aggregate)
      const rows = await all.readAggregate(aggregate, { ...range, partition }, { signal })
      return rows.filter(({ index }) => index <= (positions.get(partition) ?? 0))
    },
  }

  /** Restarts reading from the consumer's positions. */
  async function begin(): Promise<void> {
    revision = all.revision()
    const passed = positions.size === 0 ? undefined : await all.findPassed(positions, { signal })
    buffered = []
    afterBuffered = positions
    reader.forget()
    reader.move(positions, passed)
  }

  async function open(): Promise<void> {
    const found = new Map<number, number>()
    for (const [partition, commitIndex] of all.heads()) {
      const position = await findStart(consumer, known, { store, clock }, { partition, commitIndex })
      if (position > 0) found.set(partition, position)
      marks.set(
        partition,
        await loadConsumerMarks({ ...init, partition: cutsPartition }, keyIn(partition), known),
      )
    }
    positions = found
    await begin()
  }

  /** The filter was fixed when the consumer was created, and event types may have been renamed since. */
  const passes = (row: StoredEvent): boolean => {
    const why = whyBlocked(row)
    if (why !== undefined) throw new Error(why)
    return passesSinceRenamed(filter, row, environment.renamed)
  }
  const whyBlocked = (row: StoredEvent): string | undefined =>
    misfitFor(filter, row, environment.renamed) ?? whyUnclear(filter, row, environment)

  /** Returns the wanted rows before the first entry with a misfit, or with an event that cannot be matched against the filter yet. */
  function wantedOf(rows: readonly StoredEvent[]): readonly StoredEvent[] {
    const unclear = rows.find(row => whyBlocked(row) !== undefined)
    const at = rows.findIndex(row => row.partition === unclear?.partition && row.index === unclear.index)
    const clear = at === -1 ? rows : rows.slice(0, at)
    const wanted = clear.filter(
      row =>
        !isSystemType(row.aggregateType) &&
        marks.get(row.partition)?.has(row.index) !== true &&
        passes(row) &&
        !init.parked().holds(row),
    )
    if (wanted.length === 0 && unclear !== undefined) passes(unclear)
    return wanted
  }

  async function findAhead(max: number): Promise<readonly StoredEvent[]> {
    nextPollMs = 0
    for (let reads = 0; reads < readsMax && !signal.aborted; reads += 1) {
      const wanted = wantedOf(buffered)
      foundMs = wanted[0]?.timeMs ?? null
      if (wanted.length > 0) return firstEntries(wanted, { rowsMax: max, charactersMax: pageCharactersMax })
      const passed = buffered.length
      buffered = []
      positions = afterBuffered
      note({ performed: 0, passed })
      const page = await reader.next({ limit: Math.max(max, pageRowsMin) })
      if (page === undefined) {
        nextPollMs = clock.now() + cutMs
        return []
      }
      buffered = [...page.events]
      afterBuffered = page.after
      await nextTurn(clock)
    }
    return []
  }

  async function learnRestores(rows: readonly StoredEvent[]): Promise<void> {
    if (all.mayGainRestores) restores.clear()
    for (const { partition } of rows) {
      if (restores.has(partition)) continue
      const found = await readRestored<Promise<readonly StoredEvent[]>>(
        { readAggregate: (aggregate, range) => all.readAggregate(aggregate, range, { signal }) },
        { partition, throughIndex: Number.POSITIVE_INFINITY },
      )
      restores.set(partition, restoresIn(found))
    }
  }

  const hasMarks = (): boolean =>
    [...marks].some(([partition, { through }]) => (positions.get(partition) ?? 0) < through)

  async function find(max: number): Promise<ConsumerBatch | undefined> {
    if (revision !== all.revision()) await begin()
    const throughIndex = Number.POSITIVE_INFINITY
    const released = hasMarks()
      ? undefined
      : await findReleased(init.parked(), { max, suspects, passes, throughIndex })
    if (released !== undefined) return released
    const { released: suspected, last } = suspects ?? {}
    const isSingly = last !== undefined && suspected === undefined && buffered.includes(last)
    const [first, ...others] = await findAhead(isSingly ? 1 : max)
    if (first === undefined) return undefined
    return isSingly
      ? { rows: [first], next: others[0], released: undefined }
      : { rows: [first, ...others], next: undefined, released: undefined }
  }

  function note(counts: { readonly performed: number; readonly passed: number }): void {
    for (const [partition, index] of positions)
      if (noted.get(partition) !== index && partition !== cutsPartition)
        checkpointer.note(keyIn(partition), index, { performed: 0, passed: 0 })
    if (noted !== positions || counts.performed > 0)
      checkpointer.note(key, positions.get(cutsPartition) ?? 0, counts)
    noted = positions
  }

  return {
    store,
    open,
    lag: () =>
      [...all.heads()].reduce(
        (sum, [partition, head]) => sum + Math.max(0, head - (positions.get(partition) ?? 0)),
        0,
      ),
    positions: () =>
      new Map([...all.heads().keys()].map(partition => [partition, positions.get(partition) ?? 0])),
    hasMarks,
    restoreBefore: ({ partition, index }) => restores.get(partition)?.before(index),
    get nextPollMs() {
      return nextPollMs
    },
    get foundMs() {
      return foundMs
    },
    async find(max) {
      const found = await find(max)
      await learnRestores(found?.rows ?? [])
      return found
    },
    suspect({ rows, released }) {
      const last = rows.at(-1)
      if (last !== undefined) suspects = { released, last }
    },
    done(rows, next) {
      const last = rows.at(-1)
      const at = last === undefined ? -1 : buffered.indexOf(last)
      if (last === undefined || at === -1) return
      const isInEntry = (row: StoredEvent): boolean =>
        row.index === last.index && row.partition === last.partition
      // The position must pass the entry of a parked event, because a retry reads only up to the position.
      const isWhole = next === undefined || !isInEntry(next)
      const passed = buffered.splice(0, (isWhole ? buffered.findLastIndex(isInEntry) : at) + 1)
      const moved = new Map(positions)
      for (const { partition, index } of passed) moved.set(partition, index)
      if (!isWhole) moved.set(last.partition, last.index - 1)
      positions = buffered.length === 0 ? afterBuffered : moved
    },
    async keep(performed) {
      note({ performed, passed: 0 })
      return await checkpointer.persist()
    },
  }
}
