// The line formats of an export: event envelopes as in the HTTP API, or CloudEvents 1.0 in JSON. Control lines between
// the events let a reader verify that the file is complete.
import type { EventEnvelope } from '../../core/events/event.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { parseEnvelope } from '../../core/json/json.ts'

export const exportFormats = ['ndjson', 'cloudevents'] as const
export type ExportFormatName = (typeof exportFormats)[number]

/** `export` is the first line, `checkpoint` ends a block of events, `end` is the last line. */
export const controlNames = ['export', 'checkpoint', 'end'] as const
export type ControlName = (typeof controlNames)[number]

export type Fields = Readonly<Record<string, unknown>>

export interface ExportFormat {
  /** Formats an event, without a line terminator. */
  event(event: EventEnvelope): string
  control(name: ControlName, fields: Fields): string
  /** Identifies a control line by its prefix. Returns null for any other line. */
  controlOf(line: string): ControlName | null
  /** Throws SyntaxError, or an Error that says what is wrong. */
  parseControl(line: string): Fields
  parseEvent(line: string): EventEnvelope
}

export const envelopeLines: ExportFormat = {
  event: event => stringifyStored(event),
  control: (name, fields) => JSON.stringify({ [name]: fields }),
  controlOf: line => controlNames.find(name => line.startsWith(`{"${name}":`)) ?? null,
  parseControl: line => Object.values(JSON.parse(line) as Record<string, Fields>)[0] ?? {},
  parseEvent: parseEnvelope,
}
