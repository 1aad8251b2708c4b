// The prepared statements of the main thread's read connection, and their row types.
import type { Database, Statement } from 'better-sqlite3'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import type { Snapshot } from '../../store.ts'
import { type EntryRow, entryColumns, type RawEntryRow, rawEntryColumns } from '../tables/log-entries.ts'
import { rowsBetween } from '../tables/row-id.ts'
import { type EventRow, eventColumns } from './sqlite-log-reader.ts'

/** This type is explicit so that declaration files can refer to it. */
export interface ReaderStatements {
  readonly readPartitions: Statement<[], PartitionRow>
  readonly readLastIndex: Statement<[number, number, number, number], number>
  readonly readCommits: Statement<[], { readonly partition: number; readonly commit: number }>
  readonly readTailEntries: Statement<
    [],
    {
      readonly partition: number
      readonly logEnd: number
      readonly index: number
      readonly commit: number
    }
  >
  readonly readTailConfigurations: Statement<
    [],
    { readonly partition: number; readonly index: number; readonly payload: Buffer }
  >
  readonly readConfigurations: Statement<[number], { readonly index: number; readonly payload: Buffer }>
  readonly readEntries: Statement<[number, number, number, number], RawEntryRow>
  readonly readTailEntry: Statement<[number], EntryRow>
  readonly readAggregate: Statement<unknown[], EventRow>
  readonly findCommandById: Statement<[FindCommand], FoundCommand>
  readonly findCommandInStream: Statement<[FindCommand], FoundCommand>
  readonly indexesOfCommand: Statement<[number, string, number], { readonly idx: number }>
  readonly findRemoved: Statement<[number, string]>
  readonly readEvents: Statement<unknown[], EventRow>
  readonly readTailEvent: Statement<unknown[], EventRow>
  readonly readTailAggregates: Statement<[{ readonly type: string | null }], AggregateRow>
  readonly readSnapshot: Statement<[string, string], Omit<Snapshot, 'aggregate'>>
  readonly readSnapshots: Statement<[string, string, number], AggregateKey & Omit<Snapshot, 'aggregate'>>
  readonly readSetting: Statement<[string], string>
  readonly readSettings: Statement<[string], { readonly name: string; readonly value: string }>
  readonly readCounts: Statement<[], { readonly events: number; readonly entries: number }>
  readonly readBytes: Statement<[], { readonly bytes: number; readonly freeBytes: number }>
  readonly nextAggregate: Statement<[string, string], AggregateKey>
  readonly readPositionAt: Statement<
    [string, string, number],
    { readonly idx: number; readonly sequence: number }
  >
  readonly readPositions: Statement<
    [string, string],
    { readonly partition: number; readonly idx: number; readonly sequence: number }
  >
}

/** Prepares the statements for `createSqliteReader`. */
export function prepareReaderStatements(database: Database): ReaderStatements {
  const one = <Parameters extends unknown[], Value>(sql: string): Statement<Parameters, Value> =>
    database.prepare<Parameters, Value>(sql).pluck() as Statement<Parameters, Value>
  const events = (sql: string): Statement<unknown[], EventRow> =>
    database.prepare<unknown[], EventRow>(sql).raw()
  return {
    readPartitions: database.prepare(
      'select partition, term, vote, commit_idx as "commit", last_idx as lastIndex from partitions order by partition',
    ),
    readLastIndex: one(`select idx from log where ${rowsBetween} order by id desc limit 1`),
    readCommits: database.prepare(
      `select partition, max(commit_idx) as "commit"
       from (select partition, commit_idx from partitions union all select partition, commit_idx from tail)
       group by partition`,
    ),
    readTailEntries: database.prepare(
      `select tail.partition, last_idx as logEnd, idx as "index", tail.commit_idx as "commit"
       from tail cross join partitions on partitions.partition = tail.partition
       where idx > last_idx and offset = 0 order by id`,
    ),
    readTailConfigurations: database.prepare(
      `select tail.partition, idx as "index", payload
       from tail cross join partitions on partitions.partition = tail.partition
       where kind = 'config' and idx > last_idx order by id`,
    ),
    readConfigurations: database.prepare(
      `select idx as "index", payload from log indexed by log_configurations
       where partition = ? and kind = 'config' order by idx`,
    ),
    readEntries: database
      .prepare<unknown[], RawEntryRow>(`select ${rawEntryColumns} from log where ${rowsBetween} order by id`)
      .raw() as Statement<[number, number, number, number], RawEntryRow>,
    readTailEntry: database.prepare(`select ${entryColumns} from tail where id = ?`),
    readAggregate: events(
      `select ${eventColumns} from log indexed by log_by_aggregate
       where aggregate_type = ? and aggregate_id = ? and sequence >= ? and partition = ? and idx <= ?
       order by sequence limit ?`,
    ),
    findCommandById: database.prepare(
      `select min(idx) filter (where aggregate_type = :type and aggregate_id = :id and idx <= :throughIndex) as "index",
         count(*) as looked
       from (select idx, aggregate_type, aggregate_id from log indexed by log_by_command
             where partition = :partition and command_id = :commandId and offset = 0 order by log.id limit :limit)`,
    ),
    indexesOfCommand: database.prepare(
      `select idx from log indexed by log_by_command
       where partition = ? and command_id = ? and offset = 0 order by log.id desc limit ?`,
    ),
    findCommandInStream: database.prepare(
      `select min(idx) filter (where partition = :partition and command_id = :commandId and offset = 0 and idx <= :throughIndex)
           as "index",
         count(*) as looked
       from (select partition, idx, offset, command_id from log indexed by log_by_aggregate
             where aggregate_type = :type and aggregate_id = :id order by sequence limit :limit)`,
    ),
    findRemoved: database.prepare(
      `select 1 from log indexed by log_by_command
       where partition = ? and command_id = ? and offset = 0 and kind = 'removed' limit 1`,
    ),
    readEvents: events(
      `select ${eventColumns} from log where ${rowsBetween} and kind = 'command' order by id`,
    ),
    readTailEvent: events(`select ${eventColumns} from tail where id = ? and kind = 'command'`),
    readTailAggregates: database.prepare(
      // Skip rows that are also in the log. They may be outdated, because another replica's blocks can add later
      // events.
      `select aggregate_type as type, aggregate_id as id, tail.partition, idx, sequence
       from tail cross join partitions on partitions.partition = tail.partition
       where idx > last_idx and aggregate_type is not null and (:type is null or aggregate_type = :type)
       order by aggregate_type, aggregate_id, sequence desc`,
    ),
    readSnapshot: database.prepare(
      `select sequence, idx as "index", partition, state, definition, time_ms as timeMs from snapshots
       where aggregate_type = ? and aggregate_id = ?`,
    ),
    readSnapshots: database.prepare(
      `select aggregate_type as type, aggregate_id as id, sequence, idx as "index", partition, state, definition,
         time_ms as timeMs
       from snapshots where (aggregate_type, aggregate_id) > (?, ?) order by aggregate_type, aggregate_id limit ?`,
    ),
    readSetting: one('select value from settings where name = ?'),
    readSettings: database.prepare('select name, value from settings where name <> ? order by name'),
    readCounts: database.prepare(
      `with unfolded as (
         select kind, offset from tail cross join partitions on partitions.partition = tail.partition
         where idx > last_idx
       )
       select
         (select coalesce(sum(events), 0) from partitions)
           + (select count(*) from unfolded where kind = 'command') as events,
         (select coalesce(sum(last_idx), 0) from partitions)
           + (select count(*) from unfolded where offset = 0) as entries`,
    ),
    readBytes: database.prepare(
      `select page_count * page_size as bytes, freelist_count * page_size as freeBytes
       from pragma_page_count(), pragma_page_size(), pragma_freelist_count()`,
    ),
    nextAggregate: database.prepare(
      `select aggregate_type as type, aggregate_id as id from log indexed by log_by_aggregate
       where aggregate_type is not null and (aggregate_type, aggregate_id) > (?, ?)
       order by aggregate_type, aggregate_id limit 1`,
    ),
    readPositionAt: database.prepare(
      `select idx, sequence from log indexed by log_by_aggregate
       where aggregate_type = ? and aggregate_id = ? and sequence <= ? order by sequence desc limit 1`,
    ),
    readPositions: database.prepare(
      `select partition, idx, sequence from log indexed by log_by_aggregate
       where aggregate_type = ? and aggregate_id = ? order by sequence desc`,
    ),
  }
}

export interface FindCommand extends AggregateKey {
  readonly partition: number
  readonly commandId: string
  readonly throughIndex: number
  /** The number of rows to scan, oldest first. */
  readonly limit: number
}

export interface FoundCommand {
  readonly index: number | null
  /** The number of rows scanned. If it is below `limit`, there are no more. */
  readonly looked: number
}

export interface PartitionRow {
  readonly partition: number
  readonly term: number
  readonly vote: string | null
  readonly commit: number
  readonly lastIndex: number
}

export type AggregateRow = AggregateKey & {
  readonly partition: number
  readonly idx: number
  readonly sequence: number
}
