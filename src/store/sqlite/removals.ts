// Which events of aggregates are removed. Reads leave them out, all of an aggregate from one transaction on, wherever they still rest.
// Everything here is called inside the read transaction that also reads the events.
import type { Database, Statement } from 'better-sqlite3'
import type { AggregateKey } from '../../core/command.ts'
import type { StoredEvent } from '../../core/record.ts'
import type { Entry } from '../../raft/entry.ts'
import { decodeRecord } from '../record-codec.ts'
import { removedEntry } from '../removed-entry.ts'
import { unlessCorrupt } from './sqlite-errors.ts'

export const removalsTable = `
create table if not exists removals (
  aggregate_type text not null,
  aggregate_id text not null,
  through_sequence integer not null,
  primary key (aggregate_type, aggregate_id)
) strict, without rowid;
`

interface BlockState {
  readonly rewrites: number
  /** 0: it has none. 2: it cannot be written without them, and stays as it is. */
  readonly isDue: number
}

const whole: BlockState = { rewrites: 0, isDue: 0 }

export interface Removals {
  /** The last sequence of the aggregate that is removed; 0 when nothing is. */
  through(aggregate: AggregateKey): number
  /** Aggregates of this type of which any is. */
  count(type: string): number
  /** What is left of these events. */
  left(events: readonly StoredEvent[]): readonly StoredEvent[]
  /** How often this block was written without removed events, and whether it has some again. */
  ofBlock(number: number): BlockState
  /** The entries, with what stands in the place of those whose events are removed. */
  entriesLeft(entries: Iterable<Entry>): Iterable<Entry>
}

/** False in a database that no node of this release has written. */
export const hasRemovals = (database: Database): boolean =>
  database.prepare("select 1 from sqlite_schema where name = 'removals'").get() !== undefined

/** `onDamage` is called when `block_rewrites` cannot be read. */
export function readRemovals(database: Database, onDamage?: () => void): Removals {
  if (!hasRemovals(database))
    return {
      through: () => 0,
      count: () => 0,
      left: events => events,
      ofBlock: () => whole,
      entriesLeft: entries => entries,
    }
  const readAny = database.prepare('select 1 from removals limit 1')
  const readThrough = database
    .prepare<[string, string], number>(
      'select through_sequence from removals where aggregate_type = ? and aggregate_id = ?',
    )
    .pluck() as Statement<[string, string], number>
  const readCount = database
    .prepare<[string], number>('select count(*) from removals where aggregate_type = ?')
    .pluck()
  const readBlock = database.prepare<[number], BlockState>(
    'select rewrites, is_due as isDue from block_rewrites where block = ?',
  )
  /** Most stores have none, and it stays so. No row ever goes. */
  let isAny = false
  const hasAny = (): boolean => {
    isAny ||= readAny.get() !== undefined
    return isAny
  }
  const through = ({ type, id }: AggregateKey): number => (hasAny() ? (readThrough.get(type, id) ?? 0) : 0)

  /** The block may hold removed events. NaN equals nothing, so no cached copy of the block is used. */
  function unknownState(): BlockState {
    onDamage?.()
    return { rewrites: Number.NaN, isDue: 2 }
  }

  function* replaceRemoved(entries: Iterable<Entry>): Generator<Entry, void, void> {
    for (const entry of entries) {
      const record = entry.kind === 'command' ? decodeRecord(entry.payload) : null
      const isLeft =
        record === null || record.firstSequence + record.events.length - 1 > through(record.aggregate)
      yield isLeft ? entry : removedEntry(entry, record)
    }
  }

  return {
    through,
    count: type => readCount.get(type) ?? 0,
    left(events) {
      if (events.length === 0 || !hasAny()) return events
      const known = new Map<string, number>()
      return events.filter(({ aggregateType: type, aggregateId: id, sequence }) => {
        const key = `${type}\u0000${id}`
        const removed = known.get(key) ?? readThrough.get(type, id) ?? 0
        known.set(key, removed)
        return sequence > removed
      })
    },
    ofBlock: number => (hasAny() ? unlessCorrupt(() => readBlock.get(number) ?? whole, unknownState) : whole),
    entriesLeft: entries => (hasAny() ? replaceRemoved(entries) : entries),
  }
}
