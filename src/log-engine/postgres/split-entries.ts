// Releases up to 0.12.0 could commit an entry with more events than a cache holds, after which no node started. This
// splits such an entry into several of the same command, and renumbers the entries after it.
//
// That is safe because a node answers, announces and reads only what its cache has. No cache can have this entry, so no
// token, checkpoint or archive names its position or a later one.
import { invariant } from '../../core/assert.ts'
import { limits } from '../../core/limits.ts'
import type { Log } from '../../core/log.ts'
import type { Entry } from '../../raft/entry.ts'
import { chainEntries } from '../../store/hash-chain.ts'
import type { Connections, Session } from '../../store/postgres/connections.ts'
import { countEvents, decodeRecord, encodeRecord, isWithNext } from '../../store/record-codec.ts'
import type { EntryRange } from '../log-store.ts'
import { decodePage, entryValues, insertEntriesSql, readPagesSql } from './entry-rows.ts'

/** The most events of one entry that `glyn.db` has ever held. */
const cachedEventsMax = 1024
/** An event has at least 8 bytes, so shorter payloads need not be parsed. */
const payloadBytesMin = cachedEventsMax * 8
/** The entry stopped its leader, and no other could take over, so only the commands in flight follow it. */
const searched = { entriesMax: 100_000, bytesMax: 128 * 1024 * 1024 }

export interface SplitContext {
  readonly connections: Connections
  /** A quoted identifier. */
  readonly schema: string
  readonly log: Log
}

/** Searches the entries after `after`. Several nodes may call it at once. */
export async function splitLargeEntries(
  { connections, schema, log }: SplitContext,
  { partition, after }: EntryRange,
): Promise<void> {
  async function find(session: Session): Promise<number | undefined> {
    const [row] = await session.query<{ index: string | null }>(
      `select min(idx)::text as index from (
         select idx, record, length(payload) as bytes, sum(length(payload)) over (order by idx desc) as total
         from ${schema}.log where partition = $1 and idx > $2 order by idx desc limit ${searched.entriesMax}
       ) last
       where case when bytes > ${payloadBytesMin} and total <= ${searched.bytesMax}
         then json_array_length(record::json -> 4) > ${cachedEventsMax} end`,
      [partition, after],
    )
    return row?.index == null ? undefined : Number(row.index)
  }

  async function split(session: Session): Promise<void> {
    // The row's lock excludes commits and other repairs, and the new term fences the leader.
    await session.query(`select from ${schema}.partitions where partition = $1 for update`, [partition])
    const index = await find(session)
    if (index === undefined) return
    await session.query(
      `update ${schema}.partitions set term = term + 1, leader = null where partition = $1`,
      [partition],
    )
    const all = Number.MAX_SAFE_INTEGER
    const range = [[partition], [index - 2], [all], all, [0], [null]]
    const [found] = await session.query<{ page: string | null }>(readPagesSql(schema), range)
    const [before, ...tail] = decodePage(found?.page ?? null)
    invariant(before !== undefined, 'a command is never the first entry of a log')
    await session.query(
      `${insertEntriesSql(schema)} on conflict (partition, idx) do update
       set (term, kind, hash, payload, aggregate_type, aggregate_id, record) = (excluded.term, excluded.kind,
         excluded.hash, excluded.payload, excluded.aggregate_type, excluded.aggregate_id, excluded.record)`,
      entryValues([{ partition, entries: chainEntries(before, tail.flatMap(partsOf)) }]),
    )
    log.warn(
      { partition, index },
      'store: split an entry that had too many events for a cache; all events are kept',
    )
  }

  if ((await connections.run(find, { isRepeatable: true })) === undefined) return
  await connections.run(session => session.transaction(() => split(session)), { isRepeatable: true })
}

/** The parts keep the command id and the sequences, to which encrypted data is bound. */
function partsOf(entry: Entry): Entry[] {
  if (entry.kind !== 'command' || countEvents(entry.payload) <= cachedEventsMax) return [entry]
  const record = decodeRecord(entry.payload)
  const parts: Entry[] = []
  for (let from = 0; from < record.events.length; from += limits.eventsPerCommandMax) {
    const to = from + limits.eventsPerCommandMax
    const part = {
      ...record,
      firstSequence: record.firstSequence + from,
      events: record.events.slice(from, to),
    }
    const hasNext = to < record.events.length || isWithNext(entry.payload)
    parts.push({ ...entry, payload: encodeRecord(part, { isWithNext: hasNext }) })
  }
  return parts
}
