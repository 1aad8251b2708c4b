// Checks that no answer can show a part of a command that has changed several aggregates. An answer sees a committed
// checkpoint, so every checkpoint is checked when it is written, whether or not a question happens to arrive then.
import type { Database } from 'better-sqlite3'
import { type StoredEvent, toStoredEvents } from '../../../core/events/record.ts'
import type { AnyQuery } from '../../../readers/query/define-query.ts'
import { hasTable } from '../../../readers/query/thread/read-model/building-mark.ts'
import { isWithNext } from '../../../store/record-codec.ts'
import { decryptRow } from '../world/simulated-keys.ts'
import type { CommitOracle } from './commit-oracle.ts'
import { dueTo, type EventWatchInit } from './event-watch.ts'

/** Returns the events that are left of the command at this index: those up to it, and those after it. */
function halvesAt(oracle: CommitOracle, partition: number, index: number): readonly StoredEvent[][] {
  const log = oracle.log(partition)
  const continues = (at: number): boolean => {
    const entry = log[at - 1]?.entry
    return entry?.kind === 'command' && isWithNext(entry.payload)
  }
  const eventsAt = (at: number): readonly StoredEvent[] => {
    const record = log[at - 1]?.record
    const rows = record ? toStoredEvents(record, { partition, index: at }).map(decryptRow) : []
    return rows.filter(row => !oracle.mayBeGone(row)).flatMap(oracle.toCurrent)
  }
  const [before, after]: [StoredEvent[], StoredEvent[]] = [[], []]
  for (let at = index; continues(at); at -= 1) before.push(...eventsAt(at))
  for (let at = index; continues(at); at += 1) after.push(...eventsAt(at + 1))
  return [before, after]
}

/** A query that has parked entries is exempt. */
export function watchCommands(
  query: AnyQuery,
  { oracle, violated, on }: Omit<EventWatchInit, 'mayThrow'> & { readonly on: string },
): AnyQuery {
  function check(partition: number, index: number): null {
    const [handled, open] = halvesAt(oracle, partition, index).map(rows => dueTo(query, oracle, rows)[0])
    if (handled !== undefined && open !== undefined)
      violated(
        `query ${query.name} on ${on} shows half of command ${open.commandId}: entry ${handled.index} without ${open.index}`,
        { partition },
      )
    return null
  }
  return {
    ...query,
    init(database: Database) {
      query.init?.(database)
      if (!hasTable(database, 'glyn_checkpoint')) return
      database.function('simulated_checkpoint', check as (...values: unknown[]) => null)
      for (const change of ['insert', 'update'])
        database.exec(
          `create temp trigger if not exists simulated_${change} after ${change} on glyn_checkpoint
           when not exists (select 1 from glyn_parked) begin select simulated_checkpoint(new.partition, new.position); end`,
        )
    },
  }
}
