// Converts external records in CSV or JSON to historical events. Each row is one event of one aggregate and keeps its
// original time.
import { pipeline } from 'node:stream/promises'
import { isDeepStrictEqual } from 'node:util'
import { CsvError, parse } from 'csv-parse'
import { checkMetadata, parseJson } from '../api/command-request.ts'
import { decodeText } from '../api/decode-text.ts'
import { aggregateName } from '../core/aggregate-name.ts'
import { GlynError } from '../core/errors.ts'
import { checkAggregateKey, checkName } from '../core/names.ts'
import { pastIdPrefix } from '../core/system-types.ts'
import type { ImportCommand } from '../features/export/import-batch.ts'
import { checkEventTime } from '../time/moment.ts'
import { type JsonItem, openText, readJsonItems } from './read-json-items.ts'

export interface RecordOptions {
  /** Defaults for records that omit the aggregate type or the event type. */
  readonly type?: string
  readonly event?: string
  /** Accepts the file's order as the order of events, regardless of their times. */
  readonly asListed?: boolean
  /**
   * Called for each record that is older than its aggregate's previous record, in a file that is otherwise oldest
   * first.
   */
  readonly onOlder?: (line: number) => void
}

interface Row {
  readonly line: number
  readonly where: string
  readonly fields: Readonly<Record<string, unknown>>
}

const ownFields = ['type', 'id', 'event', 'time', 'data', 'version', 'metadata'] as const
const delimiters = [',', ';', '\t'] as const
/** The number of lines that are searched for the header row. */
const headerLineMax = 20
/** Fits the largest event as a spreadsheet may write it, and bounds an unclosed quote. */
const rowCharactersMax = 4 * 1024 * 1024
/** Matches a date with year, month and day in an unambiguous order. */
const wholeDate =
  /^(?:\d{4,}[-/.]\d\d?[-/.]\d\d?(?!\d)|(?:[a-z]{3,9},?\s+)?(?:\d\d?[\s-][a-z]{3}|[a-z]{3,9}\s+\d))/i
const withSlashes = /^(\d{4})[/.](\d\d?)[/.](\d\d?)/
const heldMax = 1000
/** Matches what a spreadsheet displays and saves instead of a long number or a failed formula. */
const lostInSheet = /^(?:\d[.,]\d*E\+\d+|#(?:N\/A|NAME\?|REF!|VALUE!|DIV\/0!|NUM!|NULL!)|#+)$/i

/**
 * Yields one command per record, numbered from 1 within its aggregate. The file must contain each aggregate's whole
 * history in order. Throws INVALID_ARGUMENT naming the line, the field, its value and what is allowed.
 */
export async function* readRecords(
  source: AsyncIterable<Uint8Array | string>,
  options: RecordOptions,
): AsyncGenerator<ImportCommand> {
  const { asListed = false, onOlder = () => {}, ...defaults } = options
  const lastRecords = new Map<string, { readonly sequence: number; readonly timeMs: number }>()
  /**
   * Piped input is imported as it arrives, so records are buffered until two of one aggregate have revealed the file's
   * order.
   */
  const held: ImportCommand[] = []
  let isHolding = true
  /** Detects ids that look identical but differ in Unicode normalisation, and would create two aggregates. */
  const spellings = new Map<string, string>()
  let isForward = asListed
  for await (const { line, where, fields } of readRows(source)) {
    const {
      type,
      id,
      event,
      time,
      data = {},
      version = 1,
      metadata = {},
    }: Row['fields'] = {
      ...defaults,
      ...fields,
    }
    const refuse = (field: string, found: unknown, allowed: string): never => {
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${where}: ${field} is ${JSON.stringify(found) ?? 'missing'}; allowed: ${allowed}`,
      )
    }
    const unknownField = Object.keys(fields).find(field => !(ownFields as readonly string[]).includes(field))
    if (unknownField !== undefined)
      refuse('a field', unknownField, `${ownFields.join(', ')}; the fields of the event belong into data`)
    for (const [field, value] of Object.entries({ type, id, event })) {
      if (typeof value === 'number') refuse(field, value, `a text, as "${value}"`)
      if (typeof value !== 'string' || value === '')
        refuse(field, value, field === 'id' ? 'the id of the aggregate' : `a name, here or with --${field}`)
    }
    // Neither trimming nor keeping the spaces is safe, because an earlier import may have kept them.
    if (String(id) !== String(id).trim()) refuse('id', id, 'an id without blanks around it')
    if (lostInSheet.test(String(id)))
      refuse('id', id, 'the id itself, so format its column as text in the spreadsheet, and save it again')
    // A date such as 01/02/2024 is ambiguous between locales.
    const allowedTime = 'when it happened, as 2019-03-01 or 2019-03-01T12:00+01:00 (UTC without an offset)'
    if (typeof time !== 'string' || !wholeDate.test(time)) refuse('time', time, allowedTime)
    const timeMs = checkEventTime(
      `${where}: time`,
      String(time).replace(withSlashes, '$1-$2-$3'),
      allowedTime,
    )
    if (!(Number.isSafeInteger(version) && Number(version) > 0))
      refuse('version', version, 'a whole number from 1 on')
    const aggregate = { type: String(type), id: String(id) }
    checkAggregateKey(aggregate)
    checkName('event', event)
    const key = aggregateName(aggregate)
    if (/\P{ASCII}/u.test(key)) {
      const spelled = spellings.get(key.normalize()) ?? key
      if (spelled !== key)
        refuse(
          'id',
          id,
          'one spelling of each letter: above, the same text has other characters (Unicode NFC and NFD)',
        )
      spellings.set(key.normalize(), key)
    }
    const before = lastRecords.get(key) ?? { sequence: 0, timeMs }
    // Otherwise the history would be stored in reverse order permanently.
    if (timeMs < before.timeMs && !isForward)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${where}: time is ${JSON.stringify(time)}, and a record of ${key} above it is younger, so the newest seem to come first; allowed: the oldest first, or --as-listed if all happened in this order`,
      )
    if (timeMs < before.timeMs && !asListed) onOlder(line)
    isForward ||= timeMs > before.timeMs
    const sequence = before.sequence + 1
    lastRecords.set(key, { sequence, timeMs })
    const envelope = {
      id: `${key}/${sequence}`,
      aggregate,
      sequence,
      position: { partition: 1, index: 1 },
      type: String(event),
      version: Number(version),
      data,
      metadata: checkMetadata(metadata, where),
      commandId: `${pastIdPrefix}${sequence}`,
      time: new Date(timeMs).toISOString(),
    }
    held.push({ events: [envelope], line })
    if (isForward || held.length === heldMax) isHolding = false
    if (!isHolding) yield* held.splice(0)
  }
  yield* held
}

async function* readRows(source: AsyncIterable<Uint8Array | string>): AsyncGenerator<Row> {
  const { first, parts } = await openText(source)
  if (first === undefined) return
  if (first === '{' || first === '[')
    for await (const item of readJsonItems(parts)) yield { ...item, fields: fieldsOf(item) }
  else yield* readTable(wholeLines(parts))
}

function fieldsOf({ where, parse }: JsonItem): Readonly<Record<string, unknown>> {
  const value = parse()
  if (typeof value === 'object' && value !== null && !Array.isArray(value))
    return value as Record<string, unknown>
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${where}: it is ${JSON.stringify(value)?.slice(0, 80)}; allowed: an object with ${ownFields.join(', ')}`,
  )
}

// The rest of this file parses CSV as spreadsheets save it: RFC 4180, with any of several delimiters.

interface Cells {
  readonly line: number
  readonly cells: readonly string[]
}

interface Column {
  readonly name: string
  /** True for a column in `ownFields`, as opposed to a single field of the event's data. */
  readonly isOwn: boolean
  /** True for a header such as `copies:=`, whose cells are JSON. */
  readonly isJson: boolean
}

/**
 * Columns that are not record fields become event data: `title` is a string, and `amount:=` is JSON. Empty cells are
 * omitted.
 */
async function* readTable(parts: AsyncGenerator<string>): AsyncGenerator<Row> {
  const isHeader = (cells: readonly string[]): boolean =>
    ['id', 'time'].every(name => cells.some(cell => columnOf(cell).name === name))
  let text = ''
  for (;;) {
    const part = await parts.next()
    text += part.value ?? ''
    if (part.done === true || lineBreaks(text) >= headerLineMax) break
  }
  const beginning = text.split('\n', headerLineMax).map(line => line.replaceAll('"', ''))
  const delimiter = delimiters.find(one => beginning.some(line => isHeader(line.split(one))))
  if (delimiter === undefined) {
    const found = JSON.stringify(text.trimStart().split('\n')[0]?.slice(0, 120))
    const allowed =
      'a line with the columns id and time, and type and event unless --type and --event say them'
    throw new GlynError('INVALID_ARGUMENT', `the table begins with ${found}; allowed: ${allowed}`)
  }
  let columns: readonly Column[] | undefined
  for await (const { line, cells } of parseTable(text, parts, delimiter)) {
    if (columns !== undefined) yield toRow(line, cells, columns)
    // A title may precede the header row.
    else if (isHeader(cells)) columns = cells.map(columnOf)
  }
}

function toRow(line: number, cells: readonly string[], columns: readonly Column[]): Row {
  const where = `line ${line}`
  const fields = new Map<string, unknown>()
  const data = new Map<string, unknown>()
  const put = (target: Map<string, unknown>, name: string, value: unknown): void => {
    if (target.has(name) && !isDeepStrictEqual(target.get(name), value))
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${where}: ${name} is ${JSON.stringify(target.get(name))} in one column and ${JSON.stringify(value)} in another; allowed: one column of each name`,
      )
    target.set(name, value)
  }
  for (const [index, found] of cells.entries()) {
    const { name, isOwn, isJson } = columns[index] ?? columnOf('')
    const cell = (isOwn && name !== 'id') || isJson || name === '' ? found.trim() : found
    if (cell === '') continue
    if (name === '')
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${where}: ${JSON.stringify(cell.slice(0, 80))} stands in column ${index + 1}, which has no name; allowed: ${columns.length} columns, and quotes around text with a delimiter`,
      )
    if (isJson) put(data, name, parseCell(cell, `${where}: ${name}:=`))
    else if (!isOwn) put(data, name, cell)
    else if (name === 'version') put(fields, name, Number(cell))
    else if (name === 'data' || name === 'metadata') put(fields, name, parseJson(cell, `${where}: ${name}`))
    else put(fields, name, cell)
  }
  const whole = fields.get('data')
  if (data.size > 0 && whole !== undefined) {
    if (typeof whole !== 'object' || whole === null || Array.isArray(whole))
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${where}: data is ${JSON.stringify(whole)}; allowed beside the columns ${[...data.keys()].join(', ')}: an object`,
      )
    for (const [name, value] of Object.entries(whole)) put(data, name, value)
  }
  // Avoid assignment, because a column may be named __proto__.
  if (data.size > 0 || whole === undefined) fields.set('data', Object.fromEntries(data))
  return { line, where, fields: Object.fromEntries(fields) }
}

/** Record fields are case-insensitive (`ID`, `Time`). Data fields keep their case. */
function columnOf(cell: string): Column {
  const text = cell.trim()
  const json = /^(.*?)\s*:\s*=$/s.exec(text)?.[1]
  if (json !== undefined) return { name: json, isOwn: false, isJson: true }
  const lower = text.toLowerCase()
  const isOwn = (ownFields as readonly string[]).includes(lower)
  return { name: isOwn ? lower : text, isOwn, isJson: false }
}

/**
 * Parses JSON, and also TRUE and FALSE as spreadsheets write them. Rejects 1,234, whose value depends on the locale.
 */
function parseCell(cell: string, where: string): unknown {
  if (/^(?:true|false)$/i.test(cell)) return cell.toLowerCase() === 'true'
  if (!/^-?[\d.]+,[\d,.]+$/.test(cell)) return parseJson(cell, where)
  const text = `${where}: ${JSON.stringify(cell)} is not JSON; allowed: numbers with a point and nothing between thousands, as 1234.5`
  throw new GlynError('INVALID_ARGUMENT', text)
}

/** Skips empty lines. Throws INVALID_ARGUMENT for an unclosed quote. */
async function* parseTable(
  beginning: string,
  rest: AsyncIterable<string>,
  delimiter: string,
): AsyncGenerator<Cells> {
  const parser = parse({
    delimiter,
    info: true,
    max_record_size: rowCharactersMax,
    trim: true,
    skip_empty_lines: true,
    relax_column_count: true,
    relax_quotes: true,
  })
  const fed = pipeline(async function* () {
    yield beginning
    yield* rest
  }, parser)
  // The parser's iterator throws the same error.
  fed.catch(() => {})
  try {
    for await (const parsed of parser) {
      const { info, record } = parsed as { info: { lines: number }; record: readonly string[] }
      if (record.every(cell => cell === '')) continue
      // Report the row's first line, because a cell may span several.
      const breaks = record.reduce((sum, cell) => sum + lineBreaks(cell), 0)
      yield { line: info.lines - breaks, cells: record }
    }
  } catch (cause) {
    if (!(cause instanceof CsvError)) throw cause
    const allowed = '"…" around a whole cell, with "" for a quote in it'
    const what =
      cause.code === 'CSV_MAX_RECORD_SIZE'
        ? `row ${Number(cause['records']) + 1} does not end within ${rowCharactersMax} characters`
        : cause.message
    throw new GlynError('INVALID_ARGUMENT', `the table: ${what}; allowed: ${allowed}`, { cause })
  }
}

/** Yields chunks that end at a line break, except possibly the last. */
async function* wholeLines(parts: AsyncIterable<Buffer>): AsyncGenerator<string> {
  let held: Buffer[] = []
  for await (const part of parts) {
    const end = part.lastIndexOf(newline) + 1
    held.push(end === 0 ? part : part.subarray(0, end))
    if (end === 0) continue
    yield decodeText(Buffer.concat(held), 'the table')
    held = end === part.length ? [] : [part.subarray(end)]
  }
  if (held.length > 0) yield decodeText(Buffer.concat(held), 'the table')
}

const newline = 0x0a
function lineBreaks(text: string): number {
  let count = 0
  for (let at = text.indexOf('\n'); at !== -1; at = text.indexOf('\n', at + 1)) count += 1
  return count
}
