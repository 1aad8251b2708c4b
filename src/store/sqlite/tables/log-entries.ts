// Rebuilds Raft entries from their stored rows.
import { GlynError } from '../../../core/errors.ts'
import type { Entry, EntryKind } from '../../../raft/entry.ts'
import { entryBytes } from '../../../raft/entry-bytes.ts'
import { encodeRecord } from '../../record-codec.ts'
import { isPackedWithNext, type PayloadColumn, payloadColumn, stampInColumn } from './row-stamps.ts'

export interface EntryRow {
  readonly idx: number
  readonly offset: number
  readonly term: number
  readonly kind: EntryKind
  readonly aggregate_type: string | null
  readonly aggregate_id: string | null
  readonly sequence: number | null
  readonly event_type: string | null
  readonly event_version: number | null
  readonly data: string | null
  readonly metadata: string | null
  readonly command_id: string | null
  readonly time_ms: number | null
  readonly hash: Buffer | null
  readonly payload: PayloadColumn
}

const plainColumns =
  'idx, offset, term, kind, aggregate_type, aggregate_id, sequence, event_type, event_version, data, metadata, ' +
  'command_id, time_ms'

/** The columns of {@link EntryRow}. */
export const entryColumns = `${plainColumns}, hash, ${payloadColumn} as payload`

/**
 * The columns of {@link RawEntryRow}. The driver takes twice as long to build an object as an array, and a Buffer of its
 * own for each hash costs more than decoding its hexadecimal text.
 */
export const rawEntryColumns = `${plainColumns}, hex(hash), ${payloadColumn}`

export type RawEntryRow = [
  idx: number,
  offset: number,
  term: number,
  kind: EntryKind,
  aggregateType: string | null,
  aggregateId: string | null,
  sequence: number | null,
  eventType: string | null,
  eventVersion: number | null,
  data: string | null,
  metadata: string | null,
  commandId: string | null,
  timeMs: number | null,
  hash: string,
  payload: PayloadColumn,
]

export const toEntryRow = (raw: RawEntryRow): EntryRow => ({
  idx: raw[0],
  offset: raw[1],
  term: raw[2],
  kind: raw[3],
  aggregate_type: raw[4],
  aggregate_id: raw[5],
  sequence: raw[6],
  event_type: raw[7],
  event_version: raw[8],
  data: raw[9],
  metadata: raw[10],
  command_id: raw[11],
  time_ms: raw[12],
  hash: raw[13] === '' ? null : Buffer.from(raw[13], 'hex'),
  payload: raw[14],
})

/** Throws STORE_CORRUPT if the rows do not form valid entries. */
export function* entriesOfRows(rows: Iterable<EntryRow>, source: LogSource): Generator<Entry, void, void> {
  let ofOne: EntryRow[] = []
  for (const row of rows) {
    if (row.offset === 0 && ofOne.length > 0) {
      yield toEntry(ofOne, source)
      ofOne = []
    }
    ofOne.push(row)
  }
  if (ofOne.length > 0) yield toEntry(ofOne, source)
}

/**
 * Returns consecutive entries starting at `from`, at least one and up to `bytesMax`. Throws STORE_CORRUPT if one is
 * missing.
 */
export function takeEntries(
  entries: Iterable<Entry>,
  range: LogSource & { readonly from: number; readonly bytesMax: number },
): Entry[] {
  const { location, partition, from, bytesMax } = range
  const taken: Entry[] = []
  let bytes = 0
  for (const entry of entries) {
    const expected = from + taken.length
    if (entry.index !== expected) {
      throw corrupt(location, `partition ${partition}: index ${expected} is missing`)
    }
    bytes += entryBytes(entry)
    if (bytes > bytesMax && taken.length > 0) break
    taken.push(entry)
  }
  return taken
}

interface LogSource {
  readonly location: string
  readonly partition: number
}

function toEntry(rows: readonly EntryRow[], source: LogSource): Entry {
  const [first] = rows
  if (first === undefined || first.hash === null || first.hash.length !== 32) {
    throw corrupt(source.location, `partition ${source.partition}, index ${first?.idx}: it has no hash`)
  }
  const { idx: index, term, kind, hash } = first
  return { index, term, kind, payload: payloadOf(rows, source), hash: plainBytes(hash) }
}

function payloadOf(rows: readonly EntryRow[], { location, partition }: LogSource): Uint8Array {
  const [first] = rows
  const payload = first?.payload ?? null
  if (payload !== null && typeof payload !== 'string') return plainBytes(payload)
  if (first?.kind !== 'command') return noBytes
  const { aggregate_type: type, aggregate_id: id, command_id, sequence, time_ms, metadata } = first
  if (type === null || id === null || command_id === null || sequence === null || metadata === null) {
    throw corrupt(location, `partition ${partition}, index ${first.idx}: a command without its columns`)
  }
  const record = {
    aggregate: { type, id },
    commandId: command_id,
    firstSequence: sequence,
    timeMs: time_ms ?? 0,
    stamp: stampInColumn(payload, time_ms ?? 0),
    metadata,
    events: rows.map(row => ({
      type: row.event_type ?? '',
      version: row.event_version ?? 1,
      data: row.data ?? '',
    })),
  }
  return encodeRecord(record, { isWithNext: payload !== null && isPackedWithNext(payload) })
}

export const corrupt = (location: string, message: string): GlynError =>
  new GlynError('STORE_CORRUPT', `store ${location}: ${message}`)

const noBytes = new Uint8Array(0)

/** Returns a plain Uint8Array view of the same memory, because a Buffer compares and prints differently. */
export const plainBytes = (bytes: Uint8Array): Uint8Array =>
  new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength)
