// The tables for blocks, which hold old history that has left `log`. They are created at the first start without a
// format change, because older releases can ignore them while they are empty.
//
// Invariant at every commit: `blocks` holds the start of each partition, `log` the following entries and `tail` the
// rest. Entries in blocks are committed.
//
// The other tables index the blocks. `block_places` has one row per aggregate and block, with the aggregate's first
// sequence in that block. `block_streams` holds copies (see `block-streams.ts`). `block_rewrites` lists the blocks that
// have or had removed events (see `block-rewriter.ts`).
import type { Database } from 'better-sqlite3'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { eventsAt } from '../../block.ts'
import { shortDigestOf } from '../../removed-entry.ts'
import { removalsTable } from '../tables/removals.ts'
import { eventsInRows } from '../tables/sqlite-schema.ts'

/**
 * The view of recent events always exists and works in any program. The view of all events needs a decompression
 * function that only the `sqlite3` shell has, and SQLite requires it as soon as a view mentions it. That view is
 * therefore replaced only when the first block is written.
 */
const newestEvents = `create view if not exists recent_events as ${eventsInRows};`

const isLeft = (type: string, id: string, sequence: string): string =>
  `not exists (select 1 from removals where removals.aggregate_type = ${type} and removals.aggregate_id = ${id} and through_sequence >= ${sequence})`

/** Replaces the view at the first removal. Until then, reads avoid a lookup per row. */
const newestEventsLeft = `
drop view recent_events;
create view recent_events as select * from (${eventsInRows}) as rows
where ${isLeft('rows.aggregate_type', 'rows.aggregate_id', 'rows.sequence')};
`

// The `limit` makes SQLite decompress each block once instead of once per event.
export const allEvents = `
select
  json_extract(line.value, '$[0]') as aggregate_type, json_extract(line.value, '$[1]') as aggregate_id,
  json_extract(line.value, '$[2]') + event.key - ${eventsAt} as sequence, blocks.partition,
  first_idx + line.key as "index", event.key - ${eventsAt} as offset, json_extract(event.value, '$[0]') as type,
  json_extract(event.value, '$[1]') as version, 
  cast(substr(unpacked, lines_bytes + 1 + json_extract(event.value, '$[2]'), json_extract(event.value, '$[3]')) as text) as data,
  json_extract(line.value, '$[5]') as metadata, json_extract(line.value, '$[3]') as command_id,
  strftime('%Y-%m-%dT%H:%M:%fZ', json_extract(line.value, '$[4]') / 1000.0, 'unixepoch') as time
from (
    select partition, first_idx, lines_bytes, sqlar_uncompress(blocks.text, text_bytes) as unpacked
    from blocks limit -1
  ) as blocks
  cross join json_each(cast(substr(unpacked, 1, lines_bytes) as text)) as line
  cross join json_each(line.value) as event
where line.type = 'array' and event.key >= ${eventsAt}
  and ${isLeft("json_extract(line.value, '$[0]')", "json_extract(line.value, '$[1]')", `json_extract(line.value, '$[2]') + event.key - ${eventsAt}`)}
union all
select * from recent_events
`

export const blockTables = `
create table if not exists blocks (
  number integer primary key autoincrement,
  partition integer not null,
  first_idx integer not null,
  last_idx integer not null,
  terms text not null,
  events_through integer not null,
  hash blob not null,
  text_bytes integer not null,
  lines_bytes integer not null,
  text blob not null
) strict;

create unique index if not exists blocks_by_place on blocks (partition, last_idx);

create table if not exists block_aggregates (
  aggregate_type text not null,
  aggregate_id text not null,
  number integer not null,
  last_sequence integer not null,
  primary key (aggregate_type, aggregate_id)
) strict, without rowid;

create table if not exists block_places (
  aggregate integer not null,
  sequence integer not null,
  block integer not null,
  primary key (aggregate, sequence)
) strict, without rowid;

create table if not exists block_commands (
  hash integer not null,
  block integer not null,
  primary key (hash, block)
) strict, without rowid;

create table if not exists block_rewrites (
  block integer primary key,
  rewrites integer not null,
  is_due integer not null
) strict;

create index if not exists block_rewrites_due on block_rewrites (block) where is_due = 1;

create table if not exists block_configurations (
  partition integer not null,
  idx integer not null,
  payload blob not null,
  primary key (partition, idx)
) strict, without rowid;

create table if not exists block_streams (
  aggregate integer not null,
  sequence integer not null,
  last_sequence integer not null,
  text_bytes integer not null,
  text blob not null,
  primary key (aggregate, sequence)
) strict;

${removalsTable}
${newestEvents}
`

/** Must be called in a transaction that writes a block. */
export function showBlocks(database: Database): void {
  const shown = database
    .prepare("select 1 from sqlite_schema where name = 'events' and sql like '%blocks%'")
    .get()
  if (shown === undefined) database.exec(`drop view events; create view events as ${allEvents};`)
}

/** Must be called in a transaction that removes events. */
export function showRemovals(database: Database): void {
  const sqlOf = database.prepare<[string], string>('select sql from sqlite_schema where name = ?').pluck()
  if (!String(sqlOf.get('recent_events')).includes('removals')) database.exec(newestEventsLeft)
  const events = String(sqlOf.get('events'))
  if (!events.includes('blocks') && !events.includes('recent_events'))
    database.exec('drop view events; create view events as select * from recent_events;')
}

/** The bits of the hash that indexes commands. Collisions are resolved by reading the block. */
export const commandBitsDefault = 48

export function commandHash(aggregate: AggregateKey, commandId: string, bits: number): number {
  return hashOfDigest(shortDigestOf(aggregate, commandId), bits)
}

/** Returns the index hash for a command digest, such as that of a removed entry. */
export function hashOfDigest(stored: Uint8Array, bits: number): number {
  const digest = Buffer.from(stored.buffer, stored.byteOffset, stored.length)
  return Math.floor(digest.readUIntBE(0, commandBitsDefault / 8) / 2 ** (commandBitsDefault - bits))
}
