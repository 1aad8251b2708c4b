// Writes an entry directly into the rows of `log`, without the detour through the tail.
import type { Database } from 'better-sqlite3'
import type { CommandRecord } from '../../../core/events/record.ts'
import type { Entry } from '../../../raft/entry.ts'
import { shortDigestIn } from '../../removed-entry.ts'
import { checkRowIdRange, rowId } from './row-id.ts'
import { toPayloadColumns } from './row-stamps.ts'
import { rowColumnNames } from './sqlite-schema.ts'

/** `record` is the entry's decoded payload, or null if it is no command. Must be called in a transaction. */
export type InsertLogRows = (partition: number, entry: Entry, record: CommandRecord | null) => void

export function prepareLogRows(database: Database): InsertLogRows {
  const insertEvent = database.prepare(
    `insert into log (id, ${rowColumnNames})
     values (${rowId('?', '?', '?')}, ?, ?, ?, ?, 'command', ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
  )
  const insertOther = database.prepare(
    `insert into log (id, partition, idx, offset, term, kind, command_id, hash, payload)
     values (${rowId('?', '?', '0')}, ?, ?, 0, ?, ?, ?, ?, ?)`,
  )
  return (partition, { index, term, kind, hash, payload }, record) => {
    checkRowIdRange({ partition, index, rows: record?.events.length ?? 1 })
    if (record === null) {
      const digest = kind === 'removed' ? shortDigestIn(payload) : null
      insertOther.run(partition, index, partition, index, term, kind, digest, hash, payload)
      return
    }
    const { aggregate, commandId, firstSequence, metadata, timeMs, events } = record
    const [ofFirst, ofOthers] = toPayloadColumns(record, payload)
    for (const [offset, { type, version, data }] of events.entries()) {
      insertEvent.run(
        partition,
        index,
        offset,
        partition,
        index,
        offset,
        term,
        aggregate.type,
        aggregate.id,
        firstSequence + offset,
        type,
        version,
        data,
        metadata,
        commandId,
        timeMs,
        offset === 0 ? hash : null,
        offset === 0 ? ofFirst : ofOthers,
      )
    }
  }
}
