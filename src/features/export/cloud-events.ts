// CloudEvents 1.0 in the JSON event format, one per line: https://github.com/cloudevents/spec. Envelope fields without
// a standard attribute become extension attributes, so that an import loses nothing.

import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { Metadata } from '../../core/aggregate/command.ts'
import { parseToken, tokenOf } from '../../core/history/token.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { parseEnvelope } from '../../core/json/json.ts'
import type { ErasedEvents, ExportedEvent } from './erasure-notices.ts'
import { type ControlName, controlNames, type ExportFormat, type Fields } from './export-format.ts'

/** The `sequence` extension requires strings that sort in numeric order. */
const sequenceDigits = 16
const controlTypePrefix = 'glyn.export.'

interface CloudEvent {
  readonly specversion: '1.0'
  readonly id: string
  /** See {@link sourceOf}. Ids are unique within a source. Files of release 0.1.0 omit the cluster: `/glyn/<scope>`. */
  readonly source: string
  readonly type: string
  /** `<aggregate type>/<aggregate id>`, for display. The extension attributes hold the exact values. */
  readonly subject: string
  readonly time: string
  readonly datacontenttype: 'application/json'
  /** The sequence within the aggregate, with leading zeros. */
  readonly sequence: string
  readonly aggregatetype: string
  readonly aggregateid: string
  /** The version of the event's schema. */
  readonly eventversion: number
  readonly commandid: string
  /** A position token: `<partition>:<index>`. */
  readonly logposition: string
  /** A JSON string, because attributes cannot hold objects. */
  readonly metadata: string
  /** A JSON string. See {@link ErasedEvents}. */
  readonly erased?: string
  /** Set if the data has stand-ins. `erasedkey` is then the id of the destroyed key, if there was one. */
  readonly iserased?: true
  readonly erasedkey?: string
  readonly data: unknown
}

/** Returns `/glyn/<cluster>/<scope>`. */
export const sourceOf = ({ cluster, scope }: { readonly cluster: string; readonly scope: string }): string =>
  `/glyn/${encodeURIComponent(cluster)}/${encodeURIComponent(scope)}`

export function cloudEventsLines(source: string): ExportFormat {
  return {
    event: event => stringifyStored(toCloudEvent(event, source)),
    control: (name, fields) =>
      JSON.stringify({
        specversion: '1.0',
        type: `${controlTypePrefix}${name}`,
        source,
        id: `${name}-${String(fields['line'])}`,
        datacontenttype: 'application/json',
        data: fields,
      }),
    controlOf: line => controlNames.find(name => line.startsWith(controlPrefix(name))) ?? null,
    parseControl: line => (JSON.parse(line) as { readonly data: Fields }).data,
    parseEvent: line => fromCloudEvent(parseEnvelope<Partial<CloudEvent>>(line)),
  }
}

/** No event line starts with this prefix, because an event's second attribute is `id`. */
export const controlPrefix = (name: ControlName): string =>
  `{"specversion":"1.0","type":"${controlTypePrefix}${name}",`

function toCloudEvent(event: ExportedEvent, source: string): CloudEvent {
  const { id, aggregate, sequence, position, type, version, data, metadata, commandId, time } = event
  return {
    specversion: '1.0',
    id,
    source,
    type,
    subject: aggregateName(aggregate),
    time,
    datacontenttype: 'application/json',
    sequence: String(sequence).padStart(sequenceDigits, '0'),
    aggregatetype: aggregate.type,
    aggregateid: aggregate.id,
    eventversion: version,
    commandid: commandId,
    logposition: tokenOf(position),
    metadata: withoutControls(JSON.stringify(metadata)),
    ...(event.erased !== undefined && { erased: withoutControls(JSON.stringify(event.erased)) }),
    ...(event.isErased && { iserased: true, ...(event.key !== undefined && { erasedkey: event.key }) }),
    data,
  }
}

/** Attribute strings must not contain control characters or noncharacters, so these are escaped in the JSON. */
const withoutControls = (json: string): string =>
  json.replace(
    /[\u007f-\u009f\ufdd0-\ufdef\ufffe\uffff]/g,
    character => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )

function fromCloudEvent(event: Partial<CloudEvent>): ExportedEvent {
  if (event.specversion !== '1.0')
    throw new Error(`specversion is ${String(event.specversion)}; allowed: 1.0`)
  const { id, aggregatetype = '', aggregateid = '', sequence, logposition = '', type = '' } = event
  const { eventversion, data, metadata, commandid = '', time = '' } = event
  const [position] = parseToken(logposition)
  return {
    id: id ?? '',
    aggregate: { type: aggregatetype, id: aggregateid },
    sequence: Number(sequence),
    position: { partition: position?.[0] ?? 0, index: position?.[1] ?? 0 },
    type,
    version: Number(eventversion),
    data,
    metadata: JSON.parse(metadata ?? '{}') as Metadata,
    commandId: commandid,
    time,
    ...(event.erased !== undefined && { erased: JSON.parse(event.erased) as ErasedEvents }),
    ...(event.iserased && { isErased: true, ...(event.erasedkey !== undefined && { key: event.erasedkey }) }),
  }
}
