// The events of old aggregates, together once more. An account that rested for long has each of its events in another block, and took 17 ms to load,
// 30 times as long as from rows. So what was read from many blocks is copied into one row, in a pause of the writer. Not a snapshot of the
// state: this depends on no code, also serves those who want the events or look for a command id, and what is encrypted stays so.
//
// Invariant: of each aggregate these rows have the beginning of what is left, without a gap, and end where the events of a block end.
import { deflateSync, inflateSync } from 'node:zlib'
import type { Database } from 'better-sqlite3'
import type { AggregateKey } from '../../core/command.ts'
import type { StoredEvent } from '../../core/record.ts'
import { isCorrupt } from './sqlite-errors.ts'

/** Blocks that one read has opened: from here on it is worth a copy. */
export const scatteredMin = 20
/** Blocks that are read at once: a commit that comes meanwhile waits for them. */
const blocksMax = 64
/** Of one row, and the rest of a block: whoever reads a page of events unpacks all of the row. A page has about so many. */
const rowEvents = 1000

type EventItem = Omit<StoredEvent, 'aggregateType' | 'aggregateId'>

/** What is together of an aggregate, where it has this sequence. Undefined when that is in blocks only, or the copy is damaged: blocks have all of it. */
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
  range: {
    readonly partition: number
    readonly fromSequence: number
    readonly afterIndex: number
    readonly throughIndex: number
    readonly limit: number
  },
) => readonly StoredEvent[]

/** Copies more of what the aggregate has in blocks. False: too little for a copy is left. To be called in a transaction. */
export function createStreamWriter(
  database: Database,
  readAggregate: ReadAggregate,
): (aggregate: AggregateKey) => boolean {
  const readEnd = database.prepare<[string, string], { readonly number: number; readonly end: number }>(
    `select number, coalesce((select max(last_sequence) from block_streams where aggregate = number), through_sequence, 0) as end
     from block_aggregates left join removals using (aggregate_type, aggregate_id)
     where aggregate_type = ? and aggregate_id = ?`,
  )
  const readPlaces = database.prepare<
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
    const places = readPlaces.all(known.number, known.end, blocksMax)
    const [first] = places
    const last = places.at(-1)
    if (first === undefined || last === undefined || places.length < scatteredMin) return false
    // Then a page of events lies in few blocks.
    if (last.sequence - first.sequence > places.length * (rowEvents / scatteredMin)) return false
    if (places.some(({ partition }) => partition !== first.partition)) return false
    const taken = places.filter(({ sequence }) => sequence < first.sequence + rowEvents)
    const events = readAggregate(aggregate, {
      partition: first.partition,
      fromSequence: known.end + 1,
      afterIndex: 0,
      throughIndex: taken.at(-1)?.lastIndex ?? 0,
      limit: Number.MAX_SAFE_INTEGER,
    })
    const end = events.at(-1)
    // A gap would be there for ever.
    if (end === undefined || end.sequence !== known.end + events.length) return false
    const items = events.map(({ aggregateType: _, aggregateId: __, ...item }) => item)
    const text = Buffer.from(JSON.stringify(items))
    insert.run(known.number, known.end + 1, end.sequence, text.length, deflateSync(text))
    return taken.length < places.length || places.length === blocksMax
  }
}
