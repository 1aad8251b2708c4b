// Converts external records in CSV or JSON to historical events. Each row is one event of one aggregate and keeps its
// original time.
import { pipeline } from 'node:stream/promises'
import { isDeepStrictEqual } from 'node:util'
import { CsvError, parse } from 'csv-parse'
import { parse as parseAll } from 'csv-parse/sync'
import { checkMetadata, parseJson } from '../api/command-request.ts'
import { decodeText } from '../api/decode-text.ts'
import { aggregateName } from '../core/aggregate-name.ts'
import { GlynError } from '../core/errors.ts'
import { showValue } from '../core/format.ts'
import { checkAggregateKey, checkName } from '../core/names.ts'
import { pastIdPrefix } from '../core/system-types.ts'
import type { ImportCommand } from '../features/export/import-batch.ts'
import { checkEventTime } from '../time/moment.ts'
import { type ColumnFormats, createColumnFormats } from './column-formats.ts'
import { type JsonItem, openText, readJsonItems } from './read-json-items.ts'
import {
  type ColumnMapping,
  type Field,
  fieldsOfColumns,
  missingColumnError,
  missingMappings,
  ownFields,
} from './record-columns.ts'

export interface RecordOptions {
  /** Defaults for records that omit the aggregate type or the event type. */
  readonly type?: string
  readonly event?: string
  /** Takes fields from columns, or from keys of JSON objects, that have other names. */
  readonly columns?: readonly ColumnMapping[]
  /** Accepts the file's order as the order of events, regardless of their times. */
  readonly asListed?: boolean
  /**
   * Called for each record that is older than its aggregate's previous record, in a file that is otherwise oldest
   * first.
   */
  readonly onOlder?: (line: number) => void
  /** Decides how dates and numbers are read, and afterwards lists its decisions. */
  readonly formats?: ColumnFormats
  /** Reads the input again from its start, to search all of it for a value that settles an ambiguous column. */
  readonly reopen?: () => AsyncIterable<Uint8Array | string>
}

/** A row whose dates and JSON cells are still text. */
interface RawRow {
  readonly line: number
  readonly where: string
  readonly entries: readonly Entry[]
}

type Fields = Readonly<Record<string, unknown>>

const delimiters = [',', ';', '\t'] as const
/** The number of lines that are searched for the header row. */
const headerLineMax = 20
/** Fits the largest event as a spreadsheet may write it, and bounds an unclosed quote. */
const rowCharactersMax = 4 * 1024 * 1024
/** Matches a date with year, month and day in an unambiguous order. */
const wholeDate =
  /^(?:\d{4,}[-/.]\d\d?[-/.]\d\d?(?!\d)|(?:[a-z]{3,9},?\s+)?(?:\d\d?[\s-][a-z]{3}|[a-z]{3,9}\s+\d))/i
/** Matches a spreadsheet's count of days. Its first day depends on the workbook, so it cannot be converted. */
const serialDate = /^\d{5}(?:[.,]\d+)?$/
const withSlashes = /^(\d{4})[/.](\d\d?)[/.](\d\d?)/
const timeField: Field = { name: 'time', isOwn: true, isJson: false }
/** The number of records that are buffered until their order, or the format of a column, is known. */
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
  const {
    asListed = false,
    onOlder = () => {},
    columns = [],
    formats = createColumnFormats(),
    reopen,
    ...defaults
  } = options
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
  for await (const row of decidedRows(source, { columns, formats, reopen })) {
    const { line, where } = row
    const fields = toFields(parseCells(row, formats), where)
    const {
      type,
      id,
      event,
      time,
      data = {},
      version = 1,
      metadata = {},
    }: Fields = {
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
      refuse('a field', unknownField, `${ownFields.join(', ')}; the fields of the event belong in data`)
    for (const [field, value] of Object.entries({ type, id, event })) {
      if (typeof value === 'number') refuse(field, value, `a string, such as "${value}"`)
      if (typeof value !== 'string' || value === '')
        refuse(field, value, field === 'id' ? 'the id of the aggregate' : `a name, here or with --${field}`)
    }
    // Neither trimming nor keeping the spaces is safe, because an earlier import may have kept them.
    if (String(id) !== String(id).trim()) refuse('id', id, 'an id without spaces around it')
    for (const [field, name] of Object.entries({ type, event }))
      if (String(name) !== String(name).trim()) refuse(field, name, 'a name without spaces around it')
    if (lostInSheet.test(String(id)))
      refuse('id', id, 'the id itself, so format its column as text in the spreadsheet, and save it again')
    const allowedTime = 'when it happened, as 2019-03-01 or 2019-03-01T12:00+01:00 (UTC without an offset)'
    const timeText = typeof time === 'string' ? formats.normalize(timeField, time) : ''
    if (serialDate.test(timeText))
      refuse(
        'time',
        time,
        'a date instead of a day number, so format its column as a date in the spreadsheet, and save it again',
      )
    if (!wholeDate.test(timeText)) refuse('time', time, allowedTime)
    const timeMs = checkEventTime(`${where}: time`, timeText.replace(withSlashes, '$1-$2-$3'), allowedTime)
    if (!(Number.isSafeInteger(version) && Number(version) > 0))
      refuse('version', version, 'a whole number of at least 1')
    const aggregate = { type: String(type), id: String(id) }
    try {
      checkAggregateKey(aggregate)
      checkName('event', event)
    } catch (cause) {
      if (!(cause instanceof GlynError)) throw cause
      throw new GlynError(cause.code, `${where}: ${cause.message}`, { cause, details: cause.details })
    }
    const key = aggregateName(aggregate)
    if (/\P{ASCII}/u.test(key)) {
      const spelled = spellings.get(key.normalize()) ?? key
      if (spelled !== key)
        refuse(
          'id',
          id,
          'one Unicode normalisation; an earlier record has the same id in another one (NFC or NFD)',
        )
      spellings.set(key.normalize(), key)
    }
    const before = lastRecords.get(key) ?? { sequence: 0, timeMs }
    // Otherwise the history would be stored in reverse order permanently.
    if (timeMs < before.timeMs && !isForward)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${where}: time is ${JSON.stringify(time)}, and an earlier row of ${key} has a later time, so the file seems to be sorted newest first. Sort it oldest first, or add --as-listed if the events happened in this order`,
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

/** Yields each row once its dates and numbers have only one reading. */
async function* decidedRows(
  source: AsyncIterable<Uint8Array | string>,
  options: {
    readonly columns: readonly ColumnMapping[]
    readonly formats: ColumnFormats
    readonly reopen: RecordOptions['reopen']
  },
): AsyncGenerator<RawRow> {
  const { columns, formats, reopen } = options
  const observe = ({ entries, where }: RawRow): void => {
    for (const [field, value] of entries) if (typeof value === 'string') formats.observe(field, value, where)
  }
  const waiting: RawRow[] = []
  for await (const row of readRows(source, columns)) {
    observe(row)
    waiting.push(row)
    if (waiting.length === heldMax) {
      if (reopen !== undefined) for await (const other of readRows(reopen(), columns)) observe(other)
      formats.decide(reopen === undefined ? `the ${heldMax} records from there on` : 'the file')
    }
    if (formats.isDecided()) yield* waiting.splice(0)
  }
  formats.decide('the file')
  yield* waiting
}

const parseCells = ({ entries, where }: RawRow, formats: ColumnFormats): readonly Entry[] =>
  entries.map(([field, value]) =>
    field.isJson && typeof value === 'string'
      ? [field, parseCell(formats.normalize(field, value), `${where}: ${field.name}:=`)]
      : [field, value],
  )

async function* readRows(
  source: AsyncIterable<Uint8Array | string>,
  mappings: readonly ColumnMapping[],
): AsyncGenerator<RawRow> {
  const { first, parts } = await openText(source)
  if (first === undefined) return
  if (first !== '{' && first !== '[') yield* readTable(wholeLines(parts), mappings)
  else if (mappings.length > 0) yield* readFlatObjects(readJsonItems(parts), mappings)
  else for await (const item of readJsonItems(parts)) yield { ...item, entries: ownEntriesOf(item) }
}

const ownEntriesOf = (item: JsonItem): readonly Entry[] =>
  Object.entries(fieldsOf(item)).map(([name, value]) => [{ name, isOwn: true, isJson: false }, value])

/** With `--column`, the keys of a JSON object are read like the columns of a table. */
async function* readFlatObjects(
  items: AsyncIterable<JsonItem>,
  mappings: readonly ColumnMapping[],
): AsyncGenerator<RawRow> {
  let unseen = mappings
  let keys: readonly string[] | undefined
  for await (const item of items) {
    const object = fieldsOf(item)
    keys = Object.keys(object)
    unseen = missingMappings(keys, unseen)
    const required = unseen.find(({ field }) => ['type', 'id', 'event', 'time'].includes(field.name))
    if (required !== undefined) throw missingColumnError(required, keys, item.where)
    const values = Object.values(object)
    const entries = fieldsOfColumns(keys, mappings).flatMap((fields, index) =>
      fields.map((field): Entry => [field, valueOfKey(values[index], field)]),
    )
    yield { ...item, entries }
  }
  // An optional key may be absent from any object, but one that no object has is probably misspelt.
  if (unseen[0] !== undefined && keys !== undefined) throw missingColumnError(unseen[0], keys)
}

function valueOfKey(value: unknown, { name, isOwn, isJson }: Field): unknown {
  // Other systems often have numeric ids, and write amounts as strings.
  if (isOwn && name === 'id' && Number.isSafeInteger(value)) return String(value)
  return isJson && typeof value === 'string' ? value.trim() : value
}

type Entry = readonly [field: Field, value: unknown]

/** Collects the values that are not record fields in `data`. */
function toFields(entries: readonly Entry[], where: string): Fields {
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
  for (const [{ name, isOwn }, value] of entries) put(isOwn ? fields : data, name, value)
  const whole = fields.get('data')
  if (data.size > 0 && whole !== undefined) {
    if (typeof whole !== 'object' || whole === null || Array.isArray(whole))
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${where}: data is ${JSON.stringify(whole)}; allowed together with the columns ${[...data.keys()].join(', ')}: an object`,
      )
    for (const [name, value] of Object.entries(whole)) put(data, name, value)
  }
  // Avoid assignment, because a column may be named __proto__.
  if (data.size > 0 || whole === undefined) fields.set('data', Object.fromEntries(data))
  return Object.fromEntries(fields)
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

/**
 * Columns that are not record fields become event data: `title` is a string, and `amount:=` is JSON. Empty cells are
 * omitted.
 */
async function* readTable(
  parts: AsyncGenerator<string>,
  mappings: readonly ColumnMapping[],
): AsyncGenerator<RawRow> {
  let text = ''
  for (;;) {
    const part = await parts.next()
    text += part.value ?? ''
    if (part.done === true || lineBreaks(text) >= headerLineMax) break
  }
  const delimiter = delimiters.find(one => firstRows(text, one).some(cells => isHeader(cells, mappings)))
  if (delimiter === undefined) throw noHeaderError(text, mappings)
  let columns: readonly (readonly Field[])[] | undefined
  for await (const { line, cells } of parseTable(text, parts, delimiter)) {
    if (columns !== undefined) yield toRow(line, cells, columns)
    // A title may precede the header row.
    else if (isHeader(cells, mappings)) columns = fieldsOfColumns(cells, mappings)
  }
  if (columns === undefined) throw noHeaderError(text, mappings)
}

const csvOptions = {
  trim: true,
  skip_empty_lines: true,
  relax_column_count: true,
  relax_quotes: true,
} as const

/** Returns the rows that may be the header if the table has this delimiter. */
function firstRows(text: string, delimiter: string): readonly (readonly string[])[] {
  const lines = text.split('\n', headerLineMax)
  return [
    ...parseAll(lines.join('\n'), { ...csvOptions, delimiter, skip_records_with_error: true }),
    // If a quote is not closed, the header is still found, and parsing the table reports the quote.
    ...lines.map(line => line.replaceAll('"', '').split(delimiter)),
  ]
}

function isHeader(cells: readonly string[], mappings: readonly ColumnMapping[]): boolean {
  const names = fieldsOfColumns(cells, mappings).flatMap(fields => fields.map(({ name }) => name))
  return names.includes('id') && names.includes('time') && missingMappings(cells, mappings).length === 0
}

function noHeaderError(text: string, mappings: readonly ColumnMapping[]): GlynError {
  const jsonLine = text.split('\n', headerLineMax).findIndex(line => /^\s*\[?\s*\{\s*"/.test(line))
  if (jsonLine > 0)
    return new GlynError(
      'INVALID_ARGUMENT',
      `Line ${jsonLine + 1} looks like JSON, but other text precedes it. Remove that text.`,
    )
  // The likeliest header has the most mapped columns, and then the most cells. Among equals, it is the first.
  const [likeliest] = delimiters
    .flatMap(delimiter => firstRows(text, delimiter))
    .map(cells => ({ cells, missing: missingMappings(cells, mappings) }))
    .sort((one, other) => one.missing.length - other.missing.length || other.cells.length - one.cells.length)
  if (likeliest?.missing[0] !== undefined) return missingColumnError(likeliest.missing[0], likeliest.cells)
  const found = JSON.stringify(text.trimStart().split('\n')[0]?.slice(0, 120))
  const allowed = 'a line with the columns id and time, and type and event unless you pass --type and --event'
  const advice = 'If the columns have other names, map them with --column id=<header> --column time=<header>.'
  return new GlynError('INVALID_ARGUMENT', `the table begins with ${found}; allowed: ${allowed}. ${advice}`)
}

const unnamed: readonly Field[] = [{ name: '', isOwn: false, isJson: false }]

function toRow(line: number, cells: readonly string[], columns: readonly (readonly Field[])[]): RawRow {
  const where = `line ${line}`
  const entries: Entry[] = []
  for (const [index, found] of cells.entries()) {
    for (const field of columns[index] ?? unnamed) {
      const { name, isOwn, isJson } = field
      const cell = (isOwn && name !== 'id') || isJson || name === '' ? found.trim() : found
      if (cell === '') continue
      if (name === '')
        throw new GlynError(
          'INVALID_ARGUMENT',
          `${where}: ${JSON.stringify(cell.slice(0, 80))} is in column ${index + 1}, which has no name; allowed: ${columns.length} columns, and quotes around text with a delimiter`,
        )
      entries.push([field, valueOfCell(cell, field, where)])
    }
  }
  return { line, where, entries }
}

function valueOfCell(cell: string, { name, isOwn }: Field, where: string): unknown {
  if (!isOwn) return cell
  if (name === 'version') return Number(cell)
  return name === 'data' || name === 'metadata' ? parseJson(cell, `${where}: ${name}`) : cell
}

/** Parses JSON, and also TRUE and FALSE as spreadsheets write them. */
function parseCell(cell: string, where: string): unknown {
  if (/^(?:true|false)$/i.test(cell)) return cell.toLowerCase() === 'true'
  const advice = adviceForCell(cell)
  if (advice === null) return parseJson(cell, where)
  throw new GlynError('INVALID_ARGUMENT', `${where}: ${showValue(cell)} is not a number; ${advice}`)
}

/** Recognises what spreadsheets save in place of a number, for which a JSON syntax error would not name the cause. */
function adviceForCell(cell: string): string | null {
  if (/^["[{]/.test(cell)) return null
  if (cell.startsWith('#'))
    return 'correct the formula or widen the column in the spreadsheet, and save it again'
  if (/[\p{Sc}%]/u.test(cell)) return 'format the column as plain numbers, without currency or percent signs'
  return /^-?[\d.]+,[\d,.]+$/.test(cell) ? 'allowed: a number such as 1234.5, 1,234.5 or 1.234,5' : null
}

/** Skips empty lines. Throws INVALID_ARGUMENT for an unclosed quote. */
async function* parseTable(
  beginning: string,
  rest: AsyncIterable<string>,
  delimiter: string,
): AsyncGenerator<Cells> {
  const parser = parse({ ...csvOptions, delimiter, info: true, max_record_size: rowCharactersMax })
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
