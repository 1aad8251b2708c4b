// Turns events into the lines of an export. Each block of events ends with a control line, which verifies the block and
// records where to resume.
import { createHash, type Hash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { Positions } from '../../core/history/position.ts'
import { formatToken } from '../../core/history/token.ts'
import { type ContentHash, createContentHash } from '../../store/content-hash.ts'
import type { ControlName, ExportFormat, Fields } from './export-format.ts'

/**
 * A block ends at the first command boundary after this many events or bytes. Readers hold only one block in memory.
 */
const blockEvents = 500
const blockBytes = 1024 * 1024

/** The state of what has been written, or read and verified, so far. The writer or reader that owns it mutates it. */
export interface ExportProgress {
  /** The number of lines, including control lines. */
  lines: number
  bytes: number
  events: number
  commands: number
  /** The running hash of all bytes. */
  readonly sha256: Hash
  content: ContentHash
  /** For each partition, the index up to which all events are in the file or precede its start. */
  positions: Map<number, number>
}

export interface ExportWriter {
  /** Returns the first line. */
  begin(fields: Fields): string
  /** Returns the lines to write next. The events of a command must be added consecutively. */
  add(event: EventEnvelope): string
  /** Returns the last line. */
  end(): string
}

export const newProgress = (from: Positions): ExportProgress => ({
  lines: 0,
  bytes: 0,
  events: 0,
  commands: 0,
  sha256: createHash('sha256'),
  content: createContentHash(),
  positions: new Map(from),
})

/** Returns the CRC-32 of a line as eight hex digits. */
export const lineChecksum = (line: string): string => crc32(line).toString(16).padStart(8, '0')

/**
 * Formats a control line with a `sha256` field. The hash covers all preceding bytes and the JSON of the line's other
 * fields, so it also protects the line itself.
 */
export function hashedControlLine(
  format: ExportFormat,
  name: ControlName,
  { fields, before }: { readonly fields: Fields; readonly before: Hash },
): string {
  const sha256 = before.copy().update(JSON.stringify(fields)).digest('hex')
  return format.control(name, { ...fields, sha256 })
}

export function createExportWriter(format: ExportFormat, progress: ExportProgress): ExportWriter {
  let sums: string[] = []
  let bytesOfBlock = 0
  let last: EventEnvelope['position'] | undefined

  function note(line: string): string {
    const text = `${line}\n`
    const length = Buffer.byteLength(text)
    progress.sha256.update(text)
    progress.bytes += length
    progress.lines += 1
    bytesOfBlock += length
    return text
  }

  function control(name: 'checkpoint' | 'end'): string {
    const fields = {
      line: progress.lines + 1,
      events: progress.events,
      commands: progress.commands,
      token: formatToken(progress.positions),
      hash: progress.content.text(),
      block: sums.length,
      lines: sums.join(''),
    }
    const text = note(hashedControlLine(format, name, { fields, before: progress.sha256 }))
    sums = []
    bytesOfBlock = 0
    return text
  }

  return {
    begin: fields =>
      note(hashedControlLine(format, 'export', { fields: { line: 1, ...fields }, before: progress.sha256 })),
    add(event) {
      const { position } = event
      const isNext = last?.partition !== position.partition || last.index !== position.index
      const isFull = sums.length >= blockEvents || bytesOfBlock >= blockBytes
      const before = isNext && isFull ? control('checkpoint') : ''
      if (isNext) progress.commands += 1
      last = position
      progress.events += 1
      progress.content.add(event)
      progress.positions.set(position.partition, position.index)
      const line = format.event(event)
      sums.push(lineChecksum(line))
      return before + note(line)
    },
    end: () => control('end'),
  }
}
