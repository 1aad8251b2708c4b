// Validates external events before they are appended, because stored events are permanent.

import { checkAggregateKey, checkName } from '../../core/aggregate/names.ts'
import { isSystemType, systemPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError } from '../../core/errors.ts'
import type { RecordedEvent } from '../../core/events/record.ts'
import { isLikeSealed, parseErased, parseSealed, sealedField } from '../../core/events/sealed-data.ts'
import { checkDepth } from '../../core/json/json-depth.ts'
import { checkEncodable } from '../../core/json/json-size.ts'
import { checkMetadataCopies, limits } from '../../core/limits.ts'
import { latestMomentMs } from '../../time/moment.ts'
import { checkAt, checkMetadata, refuseField } from '../input/check-arguments.ts'
import type { GivenAppend } from '../node-api.ts'

/**
 * Returns only the fields of an append. Throws INVALID_ARGUMENT or MESSAGE_TOO_LARGE with a message that starts with
 * `where`.
 */
export function checkAppend(input: GivenAppend, where: string): GivenAppend {
  const { aggregate, expectedSequence, commandId, timeMs, metadata, events } = input
  checkAt(where, () => {
    checkAggregateKey(aggregate)
    checkName('command id', commandId)
  })
  if (isSystemType(aggregate.type))
    refuseField(where, 'aggregate type', aggregate.type, `one that does not begin with ${systemPrefix}`)
  if (!(Number.isSafeInteger(expectedSequence) && expectedSequence >= 0))
    refuseField(
      where,
      'expectedSequence',
      expectedSequence,
      'the sequence of the last event before these, or 0',
    )
  if (!(Number.isSafeInteger(timeMs) && timeMs >= 0 && timeMs <= latestMomentMs))
    refuseField(
      where,
      'timeMs',
      timeMs,
      `whole milliseconds since 1970 UTC, at most ${latestMomentMs}, the end of the year 9999`,
    )
  checkMetadataText(metadata, where)
  if (!Array.isArray(events) || events.length === 0)
    refuseField(where, 'events', events, 'at least one event')
  if (events.length > limits.eventsPerCommandMax)
    tooLarge(where, `${events.length} events`, `${limits.eventsPerCommandMax}`)
  checkEncodable(`${where} has`, events, limits.entryBytesMax)
  return {
    aggregate: { type: aggregate.type, id: aggregate.id },
    expectedSequence,
    commandId,
    timeMs,
    metadata,
    events: events.map((event, index) => checkEvent(event, `${where}: event ${index + 1}`)),
  }
}

/** Checks the limits that only new events have. Throws INVALID_ARGUMENT or MESSAGE_TOO_LARGE. */
export function checkNewEvents({ metadata, events }: GivenAppend, where: string): void {
  checkMetadataCopies(where, metadata, events.length)
  for (const [index, { data }] of events.entries()) checkDepth(data, `${where}: event ${index + 1}: data`)
}

/** Marks an append of stored events only if it needs the mark. */
export function asImported(append: GivenAppend): GivenAppend {
  try {
    checkNewEvents(append, 'the import')
    return append
  } catch {
    return { ...append, imported: true }
  }
}

function checkEvent({ type, version, data }: RecordedEvent, where: string): RecordedEvent {
  // Accept every type that `handle` may emit. A stricter rule would prevent importing an existing history.
  if (!isEventType(type))
    refuseField(
      where,
      'event type',
      type,
      `a string of 1 to ${limits.nameBytesMax} bytes without U+0000 or lone surrogates`,
    )
  if (!(Number.isSafeInteger(version) && version >= 1))
    refuseField(where, 'version', version, 'a whole number from 1')
  if (typeof data !== 'string' || !isJson(data)) refuseField(where, 'data', data, 'a string that holds JSON')
  // This cluster would not have the key, and every reader of the partition would wait for it.
  if (parseSealed(data) !== undefined || isMalformedErased(data))
    refuseField(
      where,
      'data',
      JSON.parse(data),
      `unencrypted data, because the field ${sealedField} is reserved for glyn-node`,
    )
  const bytes = Buffer.byteLength(data)
  if (bytes > limits.dataBytesMax) tooLarge(where, `${bytes} bytes of data`, `${limits.dataBytesMax}`)
  return { type, version, data }
}

const isEventType = (type: unknown): boolean =>
  typeof type === 'string' &&
  type !== '' &&
  !type.includes('\u0000') &&
  type.isWellFormed() &&
  Buffer.byteLength(type) <= limits.nameBytesMax

function checkMetadataText(metadata: string, where: string): void {
  if (metadata === '{}') return
  if (typeof metadata !== 'string' || !isJson(metadata))
    refuseField(where, 'metadata', metadata, 'a flat object of strings, as a JSON string')
  checkAt(where, () => void checkMetadata(JSON.parse(metadata)))
}

/** An import appends erased events in their stored form, which every reader must be able to open. */
function isMalformedErased(data: string): boolean {
  const { rest, key = '' } = parseErased(data) ?? {}
  return rest !== undefined && (!isJson(rest) || isLikeSealed(rest) || typeof key !== 'string')
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return text.isWellFormed()
  } catch {
    return false
  }
}

function tooLarge(where: string, found: string, allowed: string): never {
  throw new GlynError('MESSAGE_TOO_LARGE', `${where} has ${found}; allowed: ${allowed}`)
}
