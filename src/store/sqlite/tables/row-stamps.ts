// Stamps in the rows of `log` and `tail`. They use the column `payload`, which holds what the other columns lack,
// because SQLite scans the whole of a strict table to add a column.
//
// A packed stamp has at most eight bytes, and every record has more. Its first hexadecimal digit holds the flags below,
// and the others hold the magnitude of the difference from the time.
import type { Database } from 'better-sqlite3'
import type { CommandRecord } from '../../../core/events/record.ts'
import { highestStampSetting } from '../../check-write.ts'
import { isEncodingOf, isWithNext, stampIn } from '../../record-codec.ts'
import { fromStampDelta, toStampDelta } from '../../stamp-delta.ts'

const negativeFlag = 1
const withNextFlag = 2

/** A packed stamp in hexadecimal, which the driver returns much faster than a Buffer, or else a whole payload. */
export type PayloadColumn = string | Buffer | null

/** Selects a {@link PayloadColumn}. */
export const payloadColumn = "iif(length(payload) <= 8 and kind = 'command', hex(payload), payload)"

/** Returns the values of `payload` for the first row of a command, and for its other rows. */
export function toPayloadColumns(
  record: CommandRecord,
  payload: Uint8Array,
): readonly [first: Uint8Array | null, others: Uint8Array | null] {
  if (record.stamp === undefined) return [isEncodingOf(record, payload) ? null : payload, null]
  const withNext = isWithNext(payload)
  const delta = toStampDelta(record.stamp, record.timeMs)
  const flags = (delta < 0 ? negativeFlag : 0) | (withNext ? withNextFlag : 0)
  const digits = Math.abs(delta).toString(16)
  const packed = Buffer.from(`${flags}${digits.length % 2 === 0 ? '0' : ''}${digits}`, 'hex')
  return [isEncodingOf(record, withNext ? payload.subarray(0, -2) : payload) ? packed : payload, packed]
}

export function stampInColumn(column: PayloadColumn, timeMs: number): number | undefined {
  if (column === null) return undefined
  if (typeof column !== 'string') return stampIn(column)
  const magnitude = Number.parseInt(column.slice(1), 16)
  return fromStampDelta(hasFlag(column, negativeFlag) ? -magnitude : magnitude, timeMs)
}

export const isPackedWithNext = (packed: string): boolean => hasFlag(packed, withNextFlag)

export const isColumnWithNext = (column: PayloadColumn): boolean =>
  typeof column === 'string' ? isPackedWithNext(column) : column !== null && isWithNext(column)

const hasFlag = (packed: string, flag: number): boolean => (Number(packed[0]) & flag) !== 0

/** Returns a function that records the highest stamp, and must be called in the transaction that stores the entries. */
export function prepareNoteStamps(
  database: Database,
): (stored: readonly (Pick<CommandRecord, 'stamp'> | null)[]) => void {
  const raise = database.prepare<[string, string]>(
    `insert into settings (name, value) values (?, ?) on conflict (name) do update set value = excluded.value
     where cast(excluded.value as integer) > cast(value as integer)`,
  )
  return stored => {
    const highest = stored.reduce((most, one) => Math.max(most, one?.stamp ?? -1), -1)
    if (highest >= 0) raise.run(highestStampSetting, String(highest))
  }
}
