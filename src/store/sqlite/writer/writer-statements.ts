// The prepared statements of the writer connection, and their row types.
import type { Database, Statement } from 'better-sqlite3'
import type { HardState } from '../../../raft/raft.ts'
import { rowsBetween } from '../tables/row-id.ts'
import type { TailEntry } from './written-partition.ts'

type PartitionRow = HardState & {
  readonly partition: number
  readonly lastIndex: number
  readonly events: number
}

export type TailRow = TailEntry & { readonly partition: number; readonly commit: number }

/** This type is explicit so that declaration files can refer to it. */
export interface WriterStatements {
  readonly readPartitions: Statement<[], PartitionRow>
  readonly readLastId: Statement<[], number>
  readonly readTail: Statement<[], TailRow>
  readonly insertEvent: Statement<unknown[]>
  readonly insertOther: Statement<unknown[]>
  readonly countEvents: Statement<[number, number, number, number], number>
  readonly truncateLog: Statement<[number, number, number, number]>
  readonly truncateTail: Statement<unknown[]>
  readonly removeSnapshotsOfLog: Statement<[number, number, number, number, number]>
  readonly removeSnapshotsOfTail: Statement<[number, number, number]>
  readonly lowerCommitInTail: Statement<[number, number, number]>
  readonly nextEpoch: Statement<unknown[]>
  readonly writePartition: Statement<unknown[]>
  readonly writeSnapshot: Statement<unknown[]>
  readonly writeSetting: Statement<unknown[]>
  readonly removeSetting: Statement<unknown[]>
}

export function prepareWriterStatements(database: Database): WriterStatements {
  return {
    readPartitions: database.prepare(
      'select partition, term, vote, commit_idx as "commit", last_idx as lastIndex, events from partitions',
    ),
    readLastId: database
      .prepare<[], number>(
        'select max(folded_through, coalesce((select max(id) from tail), 0)) from tail_state',
      )
      .pluck(),
    readTail: database.prepare(
      `select partition, idx as "index", min(id) as firstId, count(*) as rows, sum(kind = 'command') as events,
         sum(length(coalesce(data, payload, ''))) as bytes, max(commit_idx) as "commit"
       from tail group by partition, idx order by partition, idx`,
    ),
    insertEvent: database.prepare(
      `insert into tail (id, partition, idx, offset, term, kind, aggregate_type, aggregate_id, sequence, event_type,
         event_version, data, metadata, command_id, time_ms, hash, payload, commit_idx)
       values (?, ?, ?, ?, ?, 'command', ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
    ),
    insertOther: database.prepare(
      `insert into tail (id, partition, idx, offset, term, kind, command_id, hash, payload, commit_idx)
       values (?, ?, ?, 0, ?, ?, ?, ?, ?, ?)`,
    ),
    countEvents: database
      .prepare<[number, number, number, number], number>(
        `select count(*) from log where ${rowsBetween} and kind = 'command'`,
      )
      .pluck() as Statement<[number, number, number, number], number>,
    truncateLog: database.prepare(`delete from log where ${rowsBetween}`),
    truncateTail: database.prepare('delete from tail where partition = ? and idx >= ?'),
    removeSnapshotsOfLog: database.prepare(
      `delete from snapshots where idx >= ? and (aggregate_type, aggregate_id) in
         (select aggregate_type, aggregate_id from log where ${rowsBetween} and kind = 'command')`,
    ),
    removeSnapshotsOfTail: database.prepare(
      `delete from snapshots where idx >= ? and (aggregate_type, aggregate_id) in
         (select aggregate_type, aggregate_id from tail where partition = ? and idx >= ? and kind = 'command')`,
    ),
    lowerCommitInTail: database.prepare(
      'update tail set commit_idx = ? where partition = ? and commit_idx > ?',
    ),
    nextEpoch: database.prepare('update tail_state set epoch = epoch + 1'),
    writePartition: database.prepare(
      `insert into partitions (partition, term, vote, commit_idx, last_idx, events) values (?, ?, ?, ?, ?, ?)
       on conflict (partition) do update set term = excluded.term, vote = excluded.vote,
         commit_idx = excluded.commit_idx, last_idx = excluded.last_idx, events = excluded.events`,
    ),
    writeSnapshot: database.prepare(
      `insert into snapshots (aggregate_type, aggregate_id, sequence, partition, idx, state, definition, time_ms)
       select * from (select ? as type, ? as id, ? as last, ?, ?, ?, ?, ?) where not exists
         (select 1 from removals where aggregate_type = type and aggregate_id = id and through_sequence >= last)
       on conflict (aggregate_type, aggregate_id) do update set sequence = excluded.sequence,
         partition = excluded.partition, idx = excluded.idx, state = excluded.state,
         definition = excluded.definition, time_ms = excluded.time_ms
       where excluded.sequence >= sequence or excluded.definition <> definition`,
    ),
    writeSetting: database.prepare(
      'insert into settings (name, value) values (?, ?) on conflict (name) do update set value = excluded.value',
    ),
    removeSetting: database.prepare('delete from settings where name = ?'),
  }
}
