// Folds rows from the tail into the log, one partition after another, in slices that fit between two commits. A round
// covers the rows that the tail has at its start. Once they are all in the log, they are deleted from the tail, also in
// small steps.
import type { Database } from 'better-sqlite3'
import { invariant } from '../../../core/assert.ts'
import type { KindsOfLog } from '../tables/event-kinds.ts'
import { rowId } from '../tables/row-id.ts'
import { rowColumnNames } from '../tables/sqlite-schema.ts'
import { type LockWaiting, prepareTransaction, unsynced } from './write-transaction.ts'
import type { TailEntry, WrittenPartition } from './written-partition.ts'

/**
 * The tail size that starts a round. A larger tail shares more page writes, and a smaller one is faster to read and
 * recover.
 */
const roundRowsMin = 8192
const roundBytesMin = 8 * 1024 * 1024
/** The rows folded per appended row. At a pace of 1, each round would be longer than the last. */
const pace = 1.4
/**
 * A slice is one transaction, for which a commit may have to wait. Larger slices and rounds write each page for more
 * rows, but with few aggregates they gain little beyond this size (measured with slices of 256 to 2,048 rows and rounds of 4,096 to 16,384).
 */
const sliceRowsMax = 512
const sliceBytesMax = 512 * 1024
/** Slices between commits are shorter, which cuts the wait of a commit that arrives meanwhile by a third. */
const gapRowsMax = 128
/**
 * Full slices are used if commits have this many rows. Such clients wait longer anyway, and a full slice costs a third
 * less per row.
 */
const fullCommitRows = 32
/**
 * A round is scattered if it has this many aggregates. Each row then changes its own page of the index by aggregate, and only
 * a larger slice shares those pages: one of 2,048 rows writes 40 % less per row than one of 128 (at 210,000 events).
 */
const scatteredAggregatesMin = 2048
const scatteredRowsMax = 2048
/** A scattered slice grows by this many rows for each further row of a usual commit, so that a lone client waits no longer. */
const scatteredRowsPerCommitRow = 512
/** It is cut to about this duration, because the index may have to be read from a slow disk. */
const scatteredMsMax = 50
/** The decay per commit of the moving average of commit sizes. */
const commitRowsDecay = 0.9
/** The number of rows deleted from the tail per transaction. */
const purgeRowsMax = 2048
/** The cost of deleting a row, relative to folding it. */
const purgeShare = 1 / 8
/** A pending commit takes priority until this many rows are owed. */
const rowsDeferredMax = 4 * sliceRowsMax

export interface TailFold {
  /** Reports the rows of an entry that was appended to the tail, and its aggregate if that is known. */
  appended(amount: {
    readonly rows: number
    readonly bytes: number
    readonly aggregateId?: string | undefined
  }): void
  /**
   * During a round, folds slightly more than was appended since the last call, which limits the tail to about two
   * rounds. Outside a round it costs nothing. `isBusy` is checked before each slice, and some slices are deferred while
   * a commit waits.
   */
  keepUp(isBusy: () => boolean): void
  /**
   * Folds one slice of the current round, or starts a round if `rowsMin` rows are waiting. Returns false if there was
   * nothing to do.
   */
  foldStep(rowsMin: number): boolean
}

export function createTailFold(components: {
  readonly database: Database
  readonly partitions: ReadonlyMap<number, WrittenPartition>
  readonly lastId: () => number
  readonly writePartition: (partition: number, written: WrittenPartition) => void
  readonly kinds: KindsOfLog
  readonly onPurged: () => void
  /** Called for each slice of a scattered round. */
  readonly onScattered: () => void
  readonly waiting: LockWaiting
}): TailFold {
  const { database, partitions, lastId, writePartition, kinds, onPurged, onScattered } = components
  // Each slice uses one statement, because SQLite's statement journal costs more than a row.
  const copyRows = database.prepare<[string]>(
    `insert into log (id, ${rowColumnNames})
     select ${rowId('partition', 'idx', 'offset')}, ${rowColumnNames}
     from json_each(?) as wanted cross join tail on tail.id = wanted.value`,
  )
  const readFirstId = database.prepare<[], number | null>('select min(id) from tail').pluck()
  const purgeRows = database.prepare<[number]>('delete from tail where id <= ?')
  const writeThrough = database.prepare<[number]>('update tail_state set folded_through = ?')
  /**
   * The current round covers the rows up to the id `through`. When no partitions are left, those rows are deleted from
   * the tail.
   */
  let round: {
    readonly through: number
    readonly partitions: number[]
    readonly isScattered: boolean
  } | null = null
  /** The amount appended since the last round started. */
  let rows = 0
  let bytes = 0
  const aggregateIds = new Set<string>()
  /** The rows that fit into `scatteredMsMax`, at the pace of the last full slice. */
  let affordableRows = sliceRowsMax
  /** The folding work owed for appends during this round. */
  let owedRows = 0
  let owedBytes = 0
  /** The rows of the last commit, and their moving average. */
  let commitRows = 0
  let usualCommitRows = 0

  function begin(): boolean {
    const waiting = [...partitions].filter(([, { tail }]) => tail.length > 0).map(([partition]) => partition)
    if (waiting.length === 0) return false
    const isScattered = aggregateIds.size >= scatteredAggregatesMin
    round = { through: lastId(), partitions: waiting.sort((a, b) => b - a), isScattered }
    aggregateIds.clear()
    rows = 0
    bytes = 0
    owedRows = 0
    owedBytes = 0
    return true
  }

  function copyRowsOf(slice: readonly Share[]): void {
    const ids = slice.flatMap(({ entries }) => idsOf(entries))
    const { changes } = copyRows.run(JSON.stringify(ids))
    invariant(changes === ids.length, () => `fold: ${changes} of ${ids.length} rows are in the tail`)
    for (const { partition, written, entries } of slice) {
      const after = written.foldedIndex
      for (const { index, events } of entries) {
        written.foldedIndex = index
        written.foldedEvents += events
      }
      kinds.folded(partition, { after, through: written.foldedIndex })
      writePartition(partition, written)
    }
  }

  const copySlice = prepareTransaction(database, copyRowsOf, components.waiting)

  const purge = prepareTransaction(
    database,
    (through: number) => {
      purgeRows.run(through)
      writeThrough.run(through)
    },
    components.waiting,
  )

  /** Runs one transaction of the round. */
  function step(
    { through, partitions: left, isScattered }: NonNullable<typeof round>,
    rowsMax: number,
  ): void {
    const slice = takeSlice(left, through, rowsMax)
    if (slice.length === 0) {
      const upTo = Math.min(through, (readFirstId.get() ?? through) - 1 + purgeRowsMax)
      purge(upTo)
      owedRows -= purgeRowsMax * purgeShare
      owedBytes -= sliceBytesMax * purgeShare
      if (upTo < through) return
      round = null
      onPurged()
      return
    }
    const beganMs = performance.now()
    copySlice(slice)
    if (left.length > 0) affordableRows = (rowsMax * scatteredMsMax) / (performance.now() - beganMs)
    if (isScattered) onScattered()
    for (const { written, entries } of slice) {
      written.tail.splice(0, entries.length)
      for (const entry of entries) {
        owedRows -= entry.rows
        owedBytes -= entry.bytes
      }
    }
  }

  /**
   * Takes whole entries from as many partitions as needed, at least one if there is any. Exhausted partitions are
   * removed from `left`.
   */
  function takeSlice(left: number[], through: number, rowsMax: number): readonly Share[] {
    const slice: Share[] = []
    let rows = 0
    let bytes = 0
    const isFull = (): boolean => rows >= rowsMax || bytes >= bytesOf(Math.max(rowsMax, sliceRowsMax))
    for (let partition = left.at(-1); partition !== undefined && !isFull(); partition = left.at(-1)) {
      const written = partitions.get(partition)
      const entries: TailEntry[] = []
      for (const entry of written?.tail ?? []) {
        if (entry.firstId > through || isFull()) break
        entries.push(entry)
        rows += entry.rows
        bytes += entry.bytes
      }
      if (written !== undefined && entries.length > 0) slice.push({ partition, written, entries })
      if (!isFull()) left.pop()
    }
    return slice
  }

  const isDue = (rows: number): boolean => owedRows >= rows || owedBytes >= bytesOf(rows)

  /** Returns the size of the next slice, which only a scattered round raises. */
  function sliceRows(usualRows: number): number {
    if (round?.isScattered !== true) return usualRows
    const wanted = (usualCommitRows - 1) * scatteredRowsPerCommitRow
    return Math.max(usualRows, Math.min(wanted, affordableRows, scatteredRowsMax))
  }

  return {
    appended(amount) {
      rows += amount.rows
      bytes += amount.bytes
      commitRows += amount.rows
      if (amount.aggregateId !== undefined && aggregateIds.size < scatteredAggregatesMin)
        aggregateIds.add(amount.aggregateId)
      if (round === null) return
      owedRows += amount.rows * pace
      owedBytes += amount.bytes * pace
    },
    keepUp(isBusy) {
      usualCommitRows = usualCommitRows * commitRowsDecay + commitRows * (1 - commitRowsDecay)
      commitRows = 0
      const inGap = usualCommitRows < fullCommitRows ? gapRowsMax : sliceRowsMax
      if (round === null && (rows >= roundRowsMin || bytes >= roundBytesMin)) begin()
      if (round === null || !isDue(sliceRows(inGap))) return
      unsynced(database, () => {
        while (round !== null) {
          const isWaitedFor = isBusy()
          if (!isDue(isWaitedFor ? rowsDeferredMax : sliceRows(inGap))) return
          step(round, sliceRows(isWaitedFor ? sliceRowsMax : inGap))
        }
      })
    },
    foldStep(rowsMin) {
      if (round === null && (rows < rowsMin || !begin())) return false
      unsynced(database, () => {
        if (round !== null) step(round, sliceRows(sliceRowsMax))
      })
      return true
    },
  }
}

const bytesOf = (rows: number): number => (rows / sliceRowsMax) * sliceBytesMax

function idsOf(entries: readonly TailEntry[]): number[] {
  const ids: number[] = []
  for (const { firstId, rows } of entries) {
    for (let id = firstId; id < firstId + rows; id += 1) ids.push(id)
  }
  return ids
}

/** One partition's part of a slice: the first entries of its tail. */
interface Share {
  readonly partition: number
  readonly written: WrittenPartition
  readonly entries: readonly TailEntry[]
}
