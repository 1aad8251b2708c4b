// The deterministic protobuf encoding of a `command` entry's payload, as specified in proto/store/record.proto.
import { PbfReader, PbfWriter } from 'pbf'
import { invariant } from '../core/assert.ts'
import { GlynError, messageOf } from '../core/errors.ts'
import { type CommandRecord, type RecordedEvent, withStamp } from '../core/events/record.ts'
import { pooledBytes } from './pooled-bytes.ts'
import { fromStampDelta, toStampDelta } from './stamp-delta.ts'

/**
 * Encodes canonically, with fields in order and defaults omitted. The caller owns the bytes. `isWithNext` marks that
 * the next entry belongs to the same command, and that no log holds one without the other.
 */
export function encodeRecord(
  record: CommandRecord,
  { isWithNext = false }: { readonly isWithNext?: boolean } = {},
): Uint8Array {
  const pbf = encodeToScratch(record)
  if (isWithNext) pbf.writeBooleanField(withNextField, true)
  const bytes = pooledBytes(pbf.pos)
  bytes.set(pbf.buf.subarray(0, pbf.pos))
  shrinkScratch()
  return bytes
}

const withNextField = 8
/** The field gives the sign of the stamp's difference. Zigzag encoding would double it beyond the safe integers. */
const stampAfterField = 9
const stampBeforeField = 10

/**
 * Returns whether a `command` payload was encoded with `isWithNext`. That field comes last, and every other payload
 * ends in a byte of JSON, so the last two bytes are unambiguous.
 */
export const isWithNext = (payload: Uint8Array): boolean =>
  payload.at(-1) === 1 && payload.at(-2) === withNextField << 3

/** Returns whether {@link encodeRecord} produces exactly these bytes. */
export function isEncodingOf(record: CommandRecord, bytes: Uint8Array): boolean {
  const pbf = encodeToScratch(record)
  const isSame = pbf.pos === bytes.length && Buffer.compare(pbf.buf.subarray(0, pbf.pos), bytes) === 0
  shrinkScratch()
  return isSame
}

function encodeToScratch(record: CommandRecord): PbfWriter {
  const pbf = scratch
  pbf.pos = 0
  pbf.length = pbf.buf.length
  pbf.writeStringField(1, record.aggregate.type)
  pbf.writeStringField(2, record.aggregate.id)
  pbf.writeStringField(3, record.commandId)
  pbf.writeVarintField(4, record.firstSequence)
  pbf.writeVarintField(5, record.timeMs)
  if (record.stamp !== undefined) {
    invariant(Number.isSafeInteger(record.stamp) && record.stamp >= 0, 'a stamp is a whole number from 0')
    const delta = toStampDelta(record.stamp, record.timeMs)
    pbf.writeVarintField(delta < 0 ? stampBeforeField : stampAfterField, Math.abs(delta))
  }
  if (record.metadata !== '{}') pbf.writeStringField(6, record.metadata)
  for (const event of record.events) pbf.writeMessage(7, writeEvent, event)
  return pbf
}

/** Skips unknown fields. Throws INVALID_ARGUMENT unless the bytes are a complete record. */
export function decodeRecord(bytes: Uint8Array): CommandRecord {
  const draft: RecordDraft = {
    type: '',
    id: '',
    commandId: '',
    firstSequence: 0,
    timeMs: 0,
    stampDelta: undefined,
    metadata: '{}',
    events: [],
  }
  try {
    const pbf = new PbfReader(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength))
    pbf.readFields(readRecordField, draft)
    if (pbf.pos !== bytes.length) throw new Error(`it ends at byte ${bytes.length} within a field`)
    if (draft.type === '' || draft.id === '') throw new Error('it names no aggregate')
    if (draft.commandId === '') throw new Error('it has no command id')
    if (!(draft.firstSequence >= 1)) throw new Error('it has no first sequence')
    if (draft.events.length === 0) throw new Error('it has no events')
  } catch (cause) {
    const why = messageOf(cause)
    throw new GlynError('INVALID_ARGUMENT', `record of ${bytes.length} bytes is not readable: ${why}`, {
      cause,
    })
  }
  const { type, id, commandId, firstSequence, timeMs, stampDelta, metadata, events } = draft
  const stamp = stampDelta === undefined ? undefined : fromStampDelta(stampDelta, timeMs)
  return withStamp({ aggregate: { type, id }, commandId, firstSequence, timeMs, metadata, events }, stamp)
}

/** Returns the stamp of a `command` payload. It reads only the first fields, and does not check the record. */
export function stampIn(payload: Uint8Array): number | undefined {
  const pbf = new PbfReader(payload)
  let timeMs = 0
  while (pbf.pos < pbf.length) {
    const key = pbf.readVarint()
    const tag = key >> 3
    if (tag === stampAfterField) return fromStampDelta(pbf.readVarint(), timeMs)
    if (tag === stampBeforeField) return fromStampDelta(-pbf.readVarint(), timeMs)
    if (tag === 7) break
    if (tag === 5) timeMs = pbf.readVarint()
    else pbf.skip(key)
  }
  return undefined
}

/** Costs far less than decoding, and does not check the record. */
export function countEvents(bytes: Uint8Array): number {
  let count = 0
  new PbfReader(bytes).readFields(tag => {
    if (tag === 7) count += 1
  }, undefined)
  return count
}

/**
 * Like pbf's `readString` at half the cost, because it needs no view and no TextDecoder. The reader must wrap a Buffer.
 */
function readText(pbf: PbfReader): string {
  const end = pbf.readVarint() + pbf.pos
  const text = (pbf.buf as Buffer).toString('utf8', pbf.pos, end)
  pbf.pos = end
  return text
}

interface RecordDraft {
  type: string
  id: string
  commandId: string
  firstSequence: number
  timeMs: number
  stampDelta: number | undefined
  metadata: string
  readonly events: RecordedEvent[]
}

interface EventDraft {
  type: string
  version: number
  data: string
}

function readRecordField(tag: number, draft: RecordDraft, pbf: PbfReader): void {
  switch (tag) {
    case 1:
      draft.type = readText(pbf)
      break
    case 2:
      draft.id = readText(pbf)
      break
    case 3:
      draft.commandId = readText(pbf)
      break
    case 4:
      draft.firstSequence = pbf.readVarint()
      break
    case 5:
      draft.timeMs = pbf.readVarint()
      break
    case stampAfterField:
      draft.stampDelta = pbf.readVarint()
      break
    case stampBeforeField:
      draft.stampDelta = -pbf.readVarint()
      break
    case 6:
      draft.metadata = readText(pbf)
      break
    case 7: {
      const event: EventDraft = { type: '', version: 1, data: '' }
      const end = pbf.readVarint() + pbf.pos
      if (end > pbf.length) throw new Error('an event reaches beyond its end')
      pbf.readFields(readEventField, event, end)
      if (pbf.pos !== end) throw new Error('an event ends within a field')
      if (event.type === '') throw new Error('an event has no type')
      draft.events.push(event)
    }
  }
}

function readEventField(tag: number, event: EventDraft, pbf: PbfReader): void {
  switch (tag) {
    case 1:
      event.type = readText(pbf)
      break
    case 2:
      event.version = pbf.readVarint()
      break
    case 3:
      event.data = readText(pbf)
  }
}

function writeEvent(event: RecordedEvent, pbf: PbfWriter): void {
  pbf.writeStringField(1, event.type)
  if (event.version !== 1) pbf.writeVarintField(2, event.version)
  pbf.writeStringField(3, event.data)
}

/**
 * The scratch buffer grows for large records. Above the limit it is discarded, so that one large record does not pin
 * its memory.
 */
const scratchBytes = 4096
const scratchBytesMax = 1024 * 1024
let scratch = new PbfWriter(new Uint8Array(scratchBytes))

function shrinkScratch(): void {
  if (scratch.buf.length > scratchBytesMax) scratch = new PbfWriter(new Uint8Array(scratchBytes))
}
