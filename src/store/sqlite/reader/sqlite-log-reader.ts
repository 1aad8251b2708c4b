// Lets query workers read committed history from a log that another thread writes.

import type { Database, Statement } from 'better-sqlite3'
import { GlynError } from '../../../core/errors.ts'
import { type EventFilter, passesStored } from '../../../core/events/event-filter.ts'
import { markWithNext, type StoredEvent, withStamp } from '../../../core/events/record.ts'
import { staysLocal } from '../../block-local-part.ts'
import type { EventPage } from '../../event-page.ts'
import type { PartitionRange as StoreRange } from '../../store.ts'
import { type BlockReader, createBlockReader } from '../blocks/block-reader.ts'
import { toStoreError, unlessCorrupt } from '../sqlite-errors.ts'
import { uncountedKind } from '../tables/event-kinds.ts'
import { standInForLaterTables } from '../tables/later-tables.ts'
import { type Removals, readRemovals } from '../tables/removals.ts'
import { boundedIndex, rowIndexMax, rowOffsetMax, rowsBetween } from '../tables/row-id.ts'
import { isColumnWithNext, type PayloadColumn, payloadColumn, stampInColumn } from '../tables/row-stamps.ts'
import { applicationId, formatsOf, migrations, readLevel } from '../tables/sqlite-schema.ts'
import { openReadConnection, readTransaction } from './sqlite-connection.ts'
import { createTailIndex, type TailIndex } from './tail-follower.ts'

type PartitionRange = StoreRange<EventFilter>

export interface SqliteLogReader {
  /** See `LocalStore.readPartition`. Throws STORE_CORRUPT or EVENT_STORE_ERROR. */
  readPartition(partition: number, range: PartitionRange): EventPage
  close(): void
}

/** The cache is small because partitions are scanned once, in order, and each query has its own reader. */
const cacheBytes = 512 * 1024
/** One cached block serves a page that ends within a block. */
const openBlocksMax = 1

/**
 * Opens `path` read-only. Throws STORE_FORMAT, STORE_CORRUPT, EVENT_STORE_ERROR, or STORE_READ_ONLY if the file is
 * missing.
 */
export function openSqliteLogReader(path: string): SqliteLogReader {
  try {
    const database = openReadConnection(path, cacheBytes)
    try {
      checkFormat(database, path)
      const read = preparePartitionReader(database)
      return {
        readPartition(partition, range) {
          try {
            return read(partition, range)
          } catch (error) {
            throw toStoreError(error, path)
          }
        },
        close: () => void database.close(),
      }
    } catch (error) {
      database.close()
      throw error
    }
  } catch (error) {
    throw toStoreError(error, path)
  }
}

/** Throws STORE_FORMAT unless this is a glyn-node database with a supported format and level, and prepares it for reading. */
export function checkFormat(database: Database, path: string): void {
  const found = Number(database.pragma('user_version', { simple: true }))
  const { oldest, newest } = formatsOf(migrations)
  const isOurs = Number(database.pragma('application_id', { simple: true })) === applicationId
  if (isOurs && found >= oldest && found <= newest) {
    readLevel(database, path)
    standInForLaterTables(database)
    return
  }
  throw new GlynError(
    'STORE_FORMAT',
    `store ${path}: ${isOurs ? `it has format ${found}` : 'it is not a store of glyn-node'}; allowed here: ${oldest === newest ? newest : `${oldest} to ${newest}`}`,
    { details: { found, newest } },
  )
}

/** The parts of the history other than the rows of `log`. */
interface HistoryParts {
  readonly blocks: BlockReader
  readonly tail: TailIndex
  /** The events to filter out. */
  readonly removals: Removals
}

/** Implements `readPartition` on a connection. It throws SQLite errors. */
export function preparePartitionReader(
  database: Database,
  { blocks, tail, removals }: HistoryParts = {
    blocks: createBlockReader(database, {
      location: database.name,
      openMax: openBlocksMax,
      endsAtBlocks: true,
    }),
    tail: createTailIndex(database),
    removals: readRemovals(database),
  },
): (partition: number, range: PartitionRange) => EventPage {
  const readLog = database
    .prepare<unknown[], EventRow>(
      `select ${eventColumns} from log where ${rowsBetween} and kind = 'command' order by id limit ?`,
    )
    .raw() as Statement<[number, number, number, number, number], EventRow>
  const readKinds = database.prepare<[number], KindOfPartition>(
    `select aggregate_type as aggregateType, event_type as type, min(first_idx) as firstIndex from event_kinds
     where partition = ? group by aggregate_type, event_type`,
  )
  /** Slow. It stands in while `event_kinds` is damaged, until the writer has rebuilt that table. */
  const scanKinds = database.prepare<[number, number, number, number], KindOfPartition>(
    `select aggregate_type as aggregateType, event_type as type, min(idx) as firstIndex from log
     where ${rowsBetween} and kind = 'command' group by aggregate_type, event_type`,
  )
  const uncounted = {
    aggregateType: uncountedKind.aggregateType,
    type: uncountedKind.eventType,
    firstIndex: 1,
  }
  const readChosen = database
    .prepare<unknown[], EventRow>(
      `select ${eventColumns} from log where ${rowsBetween} and kind = 'command' and (aggregate_type, event_type) in (
         select json_extract(value, '$.aggregateType'), json_extract(value, '$.type') from json_each(?)
       ) order by id limit ?`,
    )
    .raw() as Statement<[number, number, number, number, string, number], EventRow>
  const readFoldedIndex = database
    .prepare<[number], number>('select last_idx from partitions where partition = ?')
    .pluck()
  const readLastIndex = prepareLastIndex(database, { blocks, tail })
  const readTail = database
    .prepare<[number], EventRow>(`select ${eventColumns} from tail where id = ? and kind = 'command'`)
    .raw() as Statement<[number], EventRow>

  /** The wanted kinds of events in log and blocks, and the index before the first of them. Nothing up to that index is read. */
  function findWantedKinds(partition: number, filter: EventFilter) {
    const all = unlessCorrupt(
      () => readKinds.all(partition),
      () => [...scanKinds.all(partition, 0, partition, rowIndexMax), uncounted],
    )
    const kinds = all.filter(
      kind => kind.aggregateType === uncounted.aggregateType || passesStored(filter, kind),
    )
    return { kinds, before: Math.min(...kinds.map(({ firstIndex }) => firstIndex)) - 1 }
  }

  /** One read has one partition and one filter, and needs the kinds up to three times. */
  let kindsOfRead: ReturnType<typeof findWantedKinds> | undefined
  function wantedKinds(partition: number, filter: EventFilter) {
    kindsOfRead ??= findWantedKinds(partition, filter)
    return kindsOfRead
  }

  function readFolded(partition: number, range: PartitionRange): EventRow[] {
    const { limit, filter } = range
    const afterIndex = boundedIndex(range.afterIndex)
    const throughIndex = boundedIndex(range.throughIndex)
    if (filter === undefined) return readLog.all(partition, afterIndex, partition, throughIndex, limit)
    // A reader that keeps up finds all its rows in the tail, and this check costs far less than applying the filter.
    if (afterIndex >= (readFoldedIndex.get(partition) ?? rowIndexMax)) return []
    const { kinds, before } = wantedKinds(partition, filter)
    if (before >= throughIndex) return []
    const after = Math.max(afterIndex, before)
    return readChosen.all(partition, after, partition, throughIndex, JSON.stringify(kinds), limit)
  }

  /** Reads the part of the range that is in blocks. Returns null if the range starts in the rows. */
  function readBlocks(partition: number, range: PartitionRange): ReturnType<BlockReader['readPartition']> {
    const { filter } = range
    const end = range.afterIndex < range.throughIndex ? blocks.lastIndex(partition) : 0
    if (end <= range.afterIndex) return null
    if (filter === undefined) return blocks.readPartition(partition, { ...range, passes: () => true })
    const through = Math.min(end, range.throughIndex)
    const afterIndex = Math.min(through, Math.max(range.afterIndex, wantedKinds(partition, filter).before))
    const passes = (event: StoredEvent): boolean => passesStored(filter, event)
    const isOfNode = filter.aggregateTypes?.every(staysLocal) ?? false
    const page = blocks.readPartition(partition, { ...range, afterIndex, passes, isOfNode })
    return page ?? { events: [], throughIndex: afterIndex, isFull: false }
  }

  function readRange(partition: number, range: PartitionRange): EventRow[] {
    const { afterIndex, limit, filter } = range
    const throughIndex = boundedIndex(range.throughIndex)
    const rows = readFolded(partition, range)
    if (rows.length === limit) return rows
    // The log holds a prefix of the range, and the tail continues after it.
    tail.catchUp()
    const after = Math.max(afterIndex, rows.at(-1)?.[0] ?? 0)
    const rest = tail.idsBetween(partition, {
      afterIndex: after,
      throughIndex,
      limit: Number.MAX_SAFE_INTEGER,
    })
    for (const id of rest) {
      if (rows.length === limit) break
      const row = readTail.get(id)
      if (row === undefined) continue
      if (filter === undefined || passesStored(filter, { aggregateType: row[2], type: row[5] }))
        rows.push(row)
    }
    return rows
  }

  /** Without a stamp, only the first row of an entry has `isWithNext`, and a filter may have hidden that row. */
  function toMarkedEvents(partition: number, rows: readonly EventRow[]): StoredEvent[] {
    const events = toEvents(partition, rows)
    const firstRowOf = (index: number): EventRow | undefined =>
      readRange(partition, { afterIndex: index - 1, throughIndex: index, limit: 1 })[0]
    let isMarked = false
    for (let at = 0; at < rows.length; at += 1) {
      const row = rows[at] as EventRow
      if (row[1] === 0 || row[11] !== null) isMarked = isColumnWithNext(row[11])
      else if (rows[at - 1]?.[0] !== row[0]) {
        // The mark does not matter if another command follows in the same page.
        const mayContinue = (rows[at + 1] ?? row)[9] === row[9]
        isMarked = mayContinue && isColumnWithNext(firstRowOf(row[0])?.[11] ?? null)
      }
      if (isMarked) markWithNext(events.slice(at, at + 1))
    }
    return events
  }

  function readRows(partition: number, range: PartitionRange): EventPage {
    const wanted = Math.max(1, range.limit)
    const rows = readRange(partition, { ...range, limit: wanted + 1 })
    const last = rows[wanted]?.[0]
    if (last === undefined) {
      const events = toMarkedEvents(partition, rows)
      return { events, throughIndex: readLastIndex(partition, { ...range, read: rows.at(-1)?.[0] }) }
    }
    // The limit is exceeded. The last entry may be incomplete, so leave it for the next page unless it is the only one.
    const isWhole = (row: EventRow): boolean => row[0] !== last
    const whole = rows.findLastIndex(isWhole) + 1
    if (whole > 0) return { events: toMarkedEvents(partition, rows.slice(0, whole)), throughIndex: last - 1 }
    const only = { afterIndex: last - 1, throughIndex: last, limit: rowOffsetMax + 2, filter: range.filter }
    return { events: toMarkedEvents(partition, readRange(partition, only)), throughIndex: last }
  }

  function readRowsLeft(partition: number, range: PartitionRange): EventPage {
    const page = readRows(partition, range)
    return { ...page, events: removals.left(page.events) }
  }

  /** Applies `entriesMax`. The entries before the first wanted kind cost nothing, but the tail is always scanned. */
  function bounded(partition: number, range: PartitionRange): PartitionRange {
    const { afterIndex, throughIndex, filter, entriesMax = Number.POSITIVE_INFINITY } = range
    if (filter === undefined || throughIndex - afterIndex <= entriesMax) return range
    const skipped = Math.min(wantedKinds(partition, filter).before, readFoldedIndex.get(partition) ?? 0)
    return { ...range, throughIndex: Math.min(throughIndex, Math.max(afterIndex, skipped) + entriesMax) }
  }

  return readTransaction(database, (partition: number, asked: PartitionRange) => {
    kindsOfRead = undefined
    const range = bounded(partition, asked)
    const old = readBlocks(partition, { ...range, limit: Math.max(1, range.limit) })
    if (old === null) return readRowsLeft(partition, range)
    const { events, throughIndex, isFull } = old
    if (isFull || throughIndex >= range.throughIndex) return { events, throughIndex }
    const rest = readRowsLeft(partition, {
      ...range,
      afterIndex: throughIndex,
      limit: range.limit - events.length,
    })
    const [next] = rest.events
    if (next !== undefined && events.length > 0 && events.length + rest.events.length > range.limit) {
      return { events, throughIndex: next.index - 1 }
    }
    return { events: [...events, ...rest.events], throughIndex: rest.throughIndex }
  })
}

/**
 * Returns a function that computes where a fully read range ends: at its own end or the log's. `read` is the index of
 * the last event read.
 */
export function prepareLastIndex(
  database: Database,
  { blocks, tail }: Omit<HistoryParts, 'removals'>,
): (
  partition: number,
  range: {
    readonly afterIndex: number
    readonly throughIndex: number
    readonly read: number | undefined
  },
) => number {
  const readLast = database
    .prepare<[number, number, number, number], number>(
      `select idx from log where ${rowsBetween} order by id desc limit 1`,
    )
    .pluck()
  return (partition, { afterIndex, throughIndex, read }) => {
    // The last event read is usually the last committed entry.
    if (read === throughIndex) return read
    tail.catchUp()
    const [after, through] = [boundedIndex(afterIndex), boundedIndex(throughIndex)]
    const inRows = tail.lastIndex(partition, through) ?? readLast.get(partition, after, partition, through)
    // Another replica's blocks may extend beyond rows that are still in the tail.
    return Math.max(afterIndex, inRows ?? 0, Math.min(throughIndex, blocks.lastIndex(partition)))
  }
}

interface KindOfPartition {
  readonly aggregateType: string
  readonly type: string
  readonly firstIndex: number
}

export type EventRow = [
  index: number,
  offset: number,
  aggregateType: string,
  aggregateId: string,
  sequence: number,
  type: string,
  version: number,
  data: string,
  metadata: string,
  commandId: string,
  timeMs: number,
  payload: PayloadColumn,
]

/** The columns in the order of {@link EventRow}. */
export const eventColumns =
  'idx, offset, aggregate_type, aggregate_id, sequence, event_type, event_version, data, metadata, command_id, ' +
  `time_ms, ${payloadColumn}`

/** The index of the sequence in an {@link EventRow}. */
export const sequenceColumn = 4

/**
 * Events are copies of this one, because V8 pretenures the objects of a plain literal once a merge has read ahead in all
 * partitions. A rebuild would then spend a fifth of its CPU time on major collections.
 */
const blankEvent: StoredEvent = {
  partition: 0,
  index: 0,
  offset: 0,
  aggregateType: '',
  aggregateId: '',
  sequence: 0,
  type: '',
  version: 0,
  data: '',
  metadata: '',
  commandId: '',
  timeMs: 0,
}

export function toEvents(partition: number, rows: readonly EventRow[]): StoredEvent[] {
  return rows.map(row =>
    withStamp(
      {
        ...blankEvent,
        partition,
        index: row[0],
        offset: row[1],
        aggregateType: row[2],
        aggregateId: row[3],
        sequence: row[4],
        type: row[5],
        version: row[6],
        data: row[7],
        metadata: row[8],
        commandId: row[9],
        timeMs: row[10],
      },
      stampInColumn(row[11], row[10]),
    ),
  )
}
