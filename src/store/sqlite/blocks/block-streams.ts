// Keeps a consolidated copy of the events of old aggregates. A rarely used aggregate has each event in a different
// block, and took 17 ms to load, 30 times as long as from rows. Events that were read from many blocks are therefore
// copied into one row while the writer is idle. Unlike a snapshot, this copy depends on no code, also serves event
// reads and command id lookups, and keeps encrypted data encrypted.
//
// Invariant: these rows hold a gapless prefix of each aggregate's remaining events, and end at a block boundary.
import { deflateSync, inflateSync } from 'node:zlib'
import type { Database } from 'better-sqlite3'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import type { AggregateRange } from '../../store.ts'
import { isCorrupt } from '../sqlite-errors.ts'

/** A copy is worthwhile if one read opens at least this many blocks. */
export const scatteredMin = 20
/** The number of blocks read per step. A commit that arrives meanwhile must wait. */
const blocksMax = 64
/**
 * The events per row, plus the rest of the last block. Reading a page decompresses a whole row, so rows are about the
 * size of a page.
 */
const rowEvents = 1000

type EventItem = Omit<StoredEvent, 'aggregateType' | 'aggregateId'>

/**
 * Returns the aggregate's consolidated row that contains this sequence. Returns undefined if there is none or it is
 * damaged, in which case the blocks have the events.
 */
export type ReadStream = (
  aggregate: AggregateKey & { readonly number: number },
  sequence: number,
) => { readonly last: number; readonly events: readonly StoredEvent[] } | undefined

export function readStreams(database: Database, onDamage?: () => void): ReadStream {
  const read = database.prepare<
    [number, number],
    { readonly last: number; readonly bytes: number; readonly text: Buffer }
  >(
    `select last_sequence as last, text_bytes as bytes, text from block_streams
     where aggregate = ? and sequence <= ? order by sequence desc limit 1`,
  )
  return ({ type: aggregateType, id: aggregateId, number }, sequence) => {
    try {
      const row = read.get(number, sequence)
      if (row === undefined || row.last < sequence) return undefined
      const text = inflateSync(row.text, { maxOutputLength: Math.max(1, row.bytes) }).toString()
      const items = JSON.parse(text) as readonly EventItem[]
      return { last: row.last, events: items.map(item => ({ ...item, aggregateType, aggregateId })) }
    } catch (error) {
      if (isCorrupt(error)) onDamage?.()
      return undefined
    }
  }
}

type ReadAggregate = (
  aggregate: AggregateKey,
  range: AggregateRange & { readonly afterIndex: number },
) => readonly StoredEvent[]

/**
 * Returns a function that copies more of an aggregate's events from blocks, and returns false if too few are left. It
 * must be called in a transaction.
 */
export function createStreamWriter(
  database: Database,
  readAggregate: ReadAggregate,
): (aggregate: AggregateKey) => boolean {
  const readEnd = database.prepare<[string, string], { readonly number: number; readonly end: number }>(
    `select number, coalesce((select max(last_sequence) from block_streams where aggregate = number), through_sequence, 0) as end
     from block_aggregates left join removals using (aggregate_type, aggregate_id)
     where aggregate_type = ? and aggregate_id = ?`,
  )
  const readBlockRows = database.prepare<
    [number, number, number],
    { readonly sequence: number; readonly partition: number; readonly lastIndex: number }
  >(
    `select sequence, partition, last_idx as lastIndex from block_places join blocks on number = block
     where aggregate = ? and sequence > ? order by sequence limit ?`,
  )
  const insert = database.prepare<[number, number, number, number, Uint8Array]>(
    'insert into block_streams (aggregate, sequence, last_sequence, text_bytes, text) values (?, ?, ?, ?, ?)',
  )
  return aggregate => {
    const known = readEnd.get(aggregate.type, aggregate.id)
    if (known === undefined) return false
    const blockRows = readBlockRows.all(known.number, known.end, blocksMax)
    const [first] = blockRows
    const last = blockRows.at(-1)
    if (first === undefined || last === undefined || blockRows.length < scatteredMin) return false
    // The events are dense enough that a page spans few blocks.
    if (last.sequence - first.sequence > blockRows.length * (rowEvents / scatteredMin)) return false
    if (blockRows.some(({ partition }) => partition !== first.partition)) return false
    const taken = blockRows.filter(({ sequence }) => sequence < first.sequence + rowEvents)
    const events = readAggregate(aggregate, {
      partition: first.partition,
      fromSequence: known.end + 1,
      afterIndex: 0,
      throughIndex: taken.at(-1)?.lastIndex ?? 0,
      limit: Number.MAX_SAFE_INTEGER,
    })
    const end = events.at(-1)
    // A gap in the copy would be permanent.
    if (end === undefined || end.sequence !== known.end + events.length) return false
    const items = events.map(({ aggregateType: _, aggregateId: __, ...item }) => item)
    const text = Buffer.from(JSON.stringify(items))
    insert.run(known.number, known.end + 1, end.sequence, text.length, deflateSync(text))
    return taken.length < blockRows.length || blockRows.length === blocksMax
  }
}
