// Merges the commands of a file that is not in causal order by their time, as a node merges history without stamps. An
// import stamps commands as they arrive, so the order of such a file would otherwise become permanent.
import Sqlite from 'better-sqlite3'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { parseEnvelope } from '../../core/json/json.ts'
import type { ImportCommand } from './import-batch.ts'

/**
 * Reads all commands into a temporary file, which SQLite unlinks at once, and then yields them. The commands of one
 * lane keep their order, whatever their times. Throws STORE_FULL or EVENT_STORE_ERROR if that file cannot be written.
 */
export async function* sortByTime(
  commands: AsyncIterable<ImportCommand>,
  laneOf: (event: EventEnvelope) => string | number,
): AsyncGenerator<ImportCommand> {
  const database = new Sqlite('')
  try {
    database.exec('create table commands (time_ms, partition, line, events); begin')
    const insert = database.prepare('insert into commands values (?, ?, ?, ?)')
    const latest = new Map<string | number, number>()
    for await (const { events, line } of commands) {
      const first = events[0] as EventEnvelope
      const lane = laneOf(first)
      const timeMs = Math.max(Date.parse(first.time), latest.get(lane) ?? 0)
      latest.set(lane, timeMs)
      insert.run(timeMs, first.position.partition, line, events.map(one => JSON.stringify(one)).join('\n'))
    }
    const sorted = database.prepare<[], { readonly line: number; readonly events: string }>(
      'select line, events from commands order by time_ms, partition, rowid',
    )
    for (const { line, events } of sorted.iterate())
      yield { line, events: events.split('\n').map(parseEnvelope<EventEnvelope>) }
  } catch (cause) {
    if (!(cause instanceof Sqlite.SqliteError)) throw cause
    throw new GlynError(
      cause.code === 'SQLITE_FULL' ? 'STORE_FULL' : 'EVENT_STORE_ERROR',
      `the events cannot be sorted by time in a temporary file: ${cause.message}. Set SQLITE_TMPDIR to a writable directory with enough disk space`,
      { cause },
    )
  } finally {
    database.close()
  }
}
