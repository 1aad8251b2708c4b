// Reads and verifies an export. It yields a block of events only after verifying the block's control line, and reports
// which line is damaged.
import { otherKindOf } from '../../api/decode-text.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/event.ts'
import { checkAggregateKey, checkName } from '../../core/names.ts'
import { eventIdOf, isBefore, type PartPosition, parseEventId, partIn } from '../../core/record.ts'
import { parseToken } from '../../core/token.ts'
import { createContentHash } from '../../store/content-hash.ts'
import type { ControlName, ExportFormat, Fields } from './export-format.ts'
import { formatOfFirstLine } from './export-formats.ts'
import { type ExportHeader, parseHeader } from './export-header.ts'
import { type ExportProgress, hashedControlLine, lineChecksum, newProgress } from './export-writer.ts'

export type ExportPart =
  | { readonly type: 'header'; readonly header: ExportHeader; readonly format: ExportFormat }
  /** A verified block. `progress` is the reader's live state after the block. */
  | {
      readonly type: 'block'
      readonly commands: readonly (readonly EventEnvelope[])[]
      readonly progress: Readonly<ExportProgress>
      /** The line number of the first event. */
      readonly firstLine: number
      /** True if the end line closes this block. */
      readonly isLast: boolean
    }
  | { readonly type: 'end'; readonly progress: Readonly<ExportProgress> }

/**
 * The limits of one block. A writer closes blocks much earlier, but never within a command, which can have a thousand
 * events that each repeat large metadata.
 */
const blockLinesMax = 4000
const blockBytesMax = 1024 * 1024 * 1024

/**
 * Yields the header, the blocks and the end. For a modified line or a truncated file, throws FILE_DAMAGED with `{ line
 * }` as details, after yielding the last valid part.
 */
export async function* readExport(
  source: AsyncIterable<Uint8Array | string>,
  name: string,
): AsyncGenerator<ExportPart, void, undefined> {
  let format: ExportFormat | null = null
  let isUpcast = false
  let block: ByteLine[] = []
  let blockBytesRead = 0
  let isEnded = false
  let progress = newProgress(new Map())

  const damaged = (line: number, why: string, cause?: unknown): GlynError =>
    new GlynError('FILE_DAMAGED', `${name}, line ${line}: ${why}`, {
      ...(cause === undefined ? {} : { cause }),
      details: { file: name, line },
    })
  const attempt = <T>(line: number, action: () => T): T => {
    try {
      return action()
    } catch (cause) {
      throw damaged(line, messageOf(cause), cause)
    }
  }

  /** Verifies a control line against the bytes before it, and returns its fields. */
  function verifyControlLine(line: ByteLine, kind: ControlName, lines: ExportFormat): Fields {
    const at = progress.lines + block.length + 1
    const { sha256, ...fields } = attempt(at, () => lines.parseControl(line.text))
    const before = progress.sha256.copy()
    for (const { bytes } of block) before.update(bytes)
    if (typeof sha256 === 'string' && line.text === hashedControlLine(lines, kind, { fields, before }))
      return fields
    throw damaged(...findFirstDamagedLine(fields, at))
  }

  /** Locates the first damaged line, using the per-line checksums in the control line. */
  function findFirstDamagedLine(fields: Fields, at: number): [line: number, why: string] {
    const notAsWritten = 'it is not as it was written'
    const { lines: sums, block: count, line } = fields
    if (typeof sums !== 'string' || typeof count !== 'number' || sums.length !== count * 8)
      return [at, notAsWritten]
    // A damaged earlier control line looks like an event line of this block.
    const ahead = block.length - count
    if (
      ahead > 0 &&
      block.slice(ahead).every(({ text }, index) => sums.startsWith(lineChecksum(text), index * 8))
    )
      return line === at ? [at - count - 1, notAsWritten] : [at - count, 'a line before it is missing']
    for (const [index, { text }] of block.entries())
      if (!sums.startsWith(lineChecksum(text), index * 8) || index >= count)
        return [progress.lines + index + 1, notAsWritten]
    if (count > block.length) return [at, `${count - block.length} lines before it are missing`]
    if (line !== at) return [at, `it was line ${String(line)}: lines before it are missing or too many`]
    return [at, notAsWritten]
  }

  function note({ bytes }: ByteLine): void {
    progress.sha256.update(bytes)
    progress.bytes += bytes.length
    progress.lines += 1
  }

  function takeBlock(line: ByteLine, kind: ControlName, lines: ExportFormat): ExportPart[] {
    const at = progress.lines + block.length + 1
    const fields = verifyControlLine(line, kind, lines)
    const first = progress.lines + 1
    const events = block.map(({ text }, index) => attempt(first + index, () => lines.parseEvent(text)))
    const commands = toRecordedCommands(events, isUpcast, (index, why) => damaged(first + index, why))
    for (const one of [...block, line]) note(one)
    block = []
    blockBytesRead = 0
    for (const event of events) progress.content.add(event)
    progress.events += events.length
    progress.commands += commands.length
    const isSame =
      fields['events'] === progress.events &&
      fields['commands'] === progress.commands &&
      fields['hash'] === progress.content.text()
    if (!isSame) throw damaged(at, 'its counts or its hash do not fit the events before it')
    progress.positions = attempt(at, () => new Map(parseToken(String(fields['token']))))
    isEnded = kind === 'end'
    const parts: ExportPart[] =
      commands.length === 0 ? [] : [{ type: 'block', commands, firstLine: first, progress, isLast: isEnded }]
    return parts
  }

  function takeFirst(line: ByteLine): ExportPart {
    const rewritten = describeReencoding(line.text)
    if (rewritten !== null) throw damaged(1, rewritten)
    const found = attempt(1, () => formatOfFirstLine(line.text))
    if (found === null)
      throw damaged(1, 'it does not begin an export of glyn-node; records of your own need --records')
    const header = attempt(1, () => parseHeader(found.parseControl(line.text)))
    format = found
    isUpcast = header.upcast === true
    verifyControlLine(line, 'export', format)
    progress = { ...progress, positions: attempt(1, () => new Map(parseToken(header.from))) }
    note(line)
    return { type: 'header', header, format }
  }

  for await (const lines of readByteLines(source)) {
    for (const line of lines) {
      const at = progress.lines + block.length + 1
      if (isEnded && line.text.trim() === '') continue
      if (isEnded) throw damaged(at, 'it follows the end of the export')
      const other = format === null ? otherKindOf(line.bytes) : undefined
      if (other !== undefined) throw damaged(at, other)
      if (!line.isWhole) throw damaged(at, 'the file is cut off within it')
      if (format === null) {
        yield takeFirst(line)
        continue
      }
      const kind = (format as ExportFormat).controlOf(line.text)
      if (kind !== null) {
        yield* takeBlock(line, kind, format)
        continue
      }
      block.push(line)
      blockBytesRead += line.bytes.length
      if (block.length > blockLinesMax || blockBytesRead > blockBytesMax)
        throw damaged(progress.lines + 1, 'no line follows that proves it and those after it')
    }
  }
  if (isEnded) {
    yield { type: 'end', progress }
    return
  }
  const last = progress.lines + block.length
  if (last === 0) throw damaged(1, 'the file is empty')
  throw damaged(last, 'the file is cut off after it: the line that says the end is missing')
}

/**
 * Describes how a text tool has re-encoded the first line, or returns null if none has. An export is verified byte by
 * byte, so a re-encoded file is invalid.
 */
function describeReencoding(text: string): string | null {
  const what = text.includes('\0')
    ? 'it is UTF-16, as PowerShell writes what comes through a pipe'
    : text.startsWith('\ufeff')
      ? 'it begins with a byte order mark'
      : text.endsWith('\r')
        ? 'its end is CR LF, and not LF'
        : null
  return what === null ? null : `${what}: another program has rewritten it; take the file as it was exported`
}

/** Copies the progress of a reader, so that a writer can resume from it. */
export function toProgress(read: Readonly<ExportProgress>): ExportProgress {
  return {
    ...read,
    sha256: read.sha256.copy(),
    content: createContentHash(read.content.text()),
    positions: new Map(read.positions),
  }
}

// Splits a byte stream into lines and keeps their terminators, because the hash must cover the exact bytes.

interface ByteLine {
  /** The line without its terminator. */
  readonly text: string
  /** The line with its terminator. */
  readonly bytes: Buffer
  /** False if the stream ends in the middle of the line. */
  readonly isWhole: boolean
}

/** This is far above the size of a 1 MiB event with doubly escaped metadata, and of a control line. */
const lineBytesMax = 16 * 1024 * 1024

const newline = 0x0a

/** Stops after a line of more than {@link lineBytesMax} bytes, and yields that line as incomplete. */
async function* readByteLines(source: AsyncIterable<Uint8Array | string>): AsyncGenerator<ByteLine[]> {
  let rest: Buffer[] = []
  let restBytes = 0
  for await (const part of source) {
    const chunk =
      typeof part === 'string'
        ? Buffer.from(part)
        : Buffer.from(part.buffer, part.byteOffset, part.byteLength)
    const lines: ByteLine[] = []
    let from = 0
    for (let end = chunk.indexOf(newline); end !== -1; end = chunk.indexOf(newline, from)) {
      const piece = chunk.subarray(from, end + 1)
      lines.push(lineOf(rest.length === 0 ? piece : Buffer.concat([...rest, piece]), true))
      rest = []
      restBytes = 0
      from = end + 1
    }
    if (from < chunk.length) {
      rest.push(chunk.subarray(from))
      restBytes += chunk.length - from
    }
    if (lines.length > 0) yield lines
    if (restBytes > lineBytesMax) break
  }
  if (restBytes > 0) yield [lineOf(Buffer.concat(rest), false)]
}

const lineOf = (bytes: Buffer, isWhole: boolean): ByteLine => ({
  text: bytes.toString('utf8', 0, isWhole ? bytes.length - 1 : bytes.length),
  bytes,
  isWhole,
})

// Validates the events of an export and groups them as they were stored, with one entry per command.

/** `errorAt` creates the error for the event at an index. */
function toRecordedCommands(
  events: readonly EventEnvelope[],
  isUpcast: boolean,
  errorAt: (index: number, why: string) => Error,
): EventEnvelope[][] {
  const commands: EventEnvelope[][] = []
  let last: EventEnvelope | undefined
  for (const [index, event] of events.entries()) {
    try {
      checkEvent(event)
    } catch (cause) {
      throw errorAt(index, messageOf(cause))
    }
    if (last !== undefined && isSameEntry(last, event)) {
      const why = whyNotNext(last, event, isUpcast)
      if (why !== null) throw errorAt(index, why)
      commands.at(-1)?.push(event)
    } else commands.push([event])
    last = event
  }
  return commands
}

const isSameEntry = (a: EventEnvelope, b: EventEnvelope): boolean =>
  a.position.partition === b.position.partition && a.position.index === b.position.index

/**
 * Returns why an event cannot follow `last` in its command, or null. An upcast may have split or dropped a stored
 * event.
 */
function whyNotNext(last: EventEnvelope, event: EventEnvelope, isUpcast: boolean): string | null {
  const isSameAggregate =
    last.aggregate.type === event.aggregate.type && last.aggregate.id === event.aggregate.id
  if (!isSameAggregate || last.commandId !== event.commandId)
    return 'it has the position of the event before it, and another aggregate or command'
  const isNext = isUpcast
    ? isBefore(partPositionOf(last), partPositionOf(event))
    : event.sequence === last.sequence + 1
  if (!isNext) return `its sequence is ${event.sequence} after ${last.sequence} of the same command`
  return null
}

const partPositionOf = ({ id, sequence }: EventEnvelope): PartPosition => parseEventId(id) ?? { sequence }

function checkEvent(event: EventEnvelope): void {
  if (typeof event !== 'object' || event === null) throw new Error('it is no event')
  const { id, aggregate, sequence, position, type, version, metadata, commandId, time } = event
  if (typeof aggregate !== 'object' || aggregate === null) throw new Error('it has no aggregate')
  checkAggregateKey(aggregate)
  if (typeof type !== 'string' || type === '')
    throw new Error(`type is ${JSON.stringify(type)}; allowed: a text`)
  checkName('commandId', commandId)
  for (const [field, value] of Object.entries({
    sequence,
    version,
    index: position?.index,
    partition: position?.partition,
  }))
    if (!Number.isSafeInteger(value) || (value as number) < 1)
      throw new Error(`${field} is ${JSON.stringify(value)}; allowed: a positive whole number`)
  const { part } = parseEventId(String(id)) ?? {}
  const identity = { aggregateType: aggregate.type, aggregateId: aggregate.id, sequence, ...partIn({ part }) }
  if (id !== eventIdOf(identity))
    throw new Error(`id is ${JSON.stringify(id)}; allowed: that of its aggregate and sequence`)
  if (typeof time !== 'string' || !isIsoTime(time))
    throw new Error(`time is ${JSON.stringify(time)}; allowed: ISO 8601 in UTC`)
  const texts =
    typeof metadata === 'object' && metadata !== null && !Array.isArray(metadata)
      ? Object.values(metadata)
      : [0]
  if (texts.some(text => typeof text !== 'string')) throw new Error('metadata is no flat object of texts')
  if (event.data === undefined) throw new Error('it has no data')
}

const isIsoTime = (text: string): boolean => {
  const ms = Date.parse(text)
  return !Number.isNaN(ms) && new Date(ms).toISOString() === text
}
