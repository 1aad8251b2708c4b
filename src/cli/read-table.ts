// Reads the rows of a table as spreadsheets and databases save it: RFC 4180, with any of several delimiters.
import { pipeline } from 'node:stream/promises'
import { CsvError, type Options, parse } from 'csv-parse'
import { parse as parseAll } from 'csv-parse/sync'
import { parseJson } from '../api/command-request.ts'
import { decodeText } from '../api/decode-text.ts'
import { GlynError } from '../core/errors.ts'
import { dateReadings, wholeDate } from './cell-formats.ts'
import {
  type ColumnMapping,
  type Entry,
  type Field,
  fieldsOfColumns,
  missingColumnError,
  missingMappings,
  type RawRow,
} from './record-columns.ts'

export interface TableOptions {
  /** Takes fields from columns, or from keys of JSON objects, that have other names. */
  readonly columns: readonly ColumnMapping[]
  /** If false, a quote is an ordinary character. */
  readonly hasQuoting: boolean
  /** Called for a cell that holds lines which look like rows. `line` is where its quote opens. */
  readonly onMergedRows?: ((line: number, rows: number) => void) | undefined
  /** Called for a row with fewer cells than the header has names. */
  readonly onShortRow?: ((line: number) => void) | undefined
}

const delimiters = [',', ';', '\t'] as const
/** The number of lines that are searched for the header row. */
const headerLineMax = 20
/** Fits the largest event as a spreadsheet may write it, and bounds an unclosed quote. */
const rowCharactersMax = 4 * 1024 * 1024

interface Cells {
  readonly line: number
  readonly cells: readonly string[]
  readonly isMultiline: boolean
}

interface Dialect {
  readonly delimiter: string
  readonly quote: '"' | false
}

/**
 * Columns that are not record fields become event data: `title` is a string, and `amount:=` is JSON. Empty cells are
 * omitted.
 */
export async function* readTable(
  source: AsyncIterable<Buffer>,
  options: TableOptions,
): AsyncGenerator<RawRow> {
  const { columns: mappings, hasQuoting, onMergedRows, onShortRow } = options
  const parts = wholeLines(source)
  let text = ''
  for (;;) {
    const part = await parts.next()
    text += part.value ?? ''
    if (part.done === true || lineBreaks(text) >= headerLineMax) break
  }
  const dialects = delimiters.map((delimiter): Dialect => ({ delimiter, quote: hasQuoting && '"' }))
  const dialect = dialects.find(one => firstRows(text, one).some(cells => isHeader(cells, mappings)))
  if (dialect === undefined) throw noHeaderError(text, dialects, mappings)
  let columns: readonly (readonly Field[])[] | undefined
  for await (const row of parseTable(text, parts, dialect)) {
    const { line, cells } = row
    // A title may precede the header row.
    const isData = columns !== undefined
    columns ??= isHeader(cells, mappings) ? fieldsOfColumns(cells, mappings) : undefined
    if (columns === undefined) continue
    if (row.isMultiline) for (const found of findMergedRows(row, columns, dialect)) onMergedRows?.(...found)
    if (columns.findLastIndex(([field]) => field?.name !== '') >= cells.length) onShortRow?.(line)
    if (isData) yield toRow(line, cells, columns)
  }
  if (columns === undefined) throw noHeaderError(text, dialects, mappings)
}

const monthName = /jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec/i
/** `wholeDate` alone would take "Room 12" for a date. */
const isDate = (text: string): boolean =>
  dateReadings(text) !== null || (wholeDate.test(text) && (/^\d{4}/.test(text) || monthName.test(text)))

/**
 * A stray quote at the start of a cell makes one cell of everything up to the next quote, and that is valid CSV. A later
 * line of a cell counts as a row if it has a date in the column of the time.
 */
function* findMergedRows(
  { line, cells }: Cells,
  columns: readonly (readonly Field[])[],
  { delimiter }: Dialect,
): Generator<[line: number, rows: number]> {
  const timeIndex = columns.findIndex(fields => fields.some(({ name, isOwn }) => isOwn && name === 'time'))
  let opensAt = line
  for (const [index, cell] of cells.entries()) {
    if (!cell.includes('\n')) continue
    // The cells after the closing quote are the rest of the last line.
    const lines = [cell, ...cells.slice(index + 1).map(one => one.split('\n')[0])].join(delimiter).split('\n')
    const rows = lines.slice(1).filter(text => {
      const time = text.split(delimiter)[timeIndex]?.trim() ?? ''
      return text.includes(delimiter) && isDate(time)
    })
    if (rows.length > 0) yield [opensAt, rows.length]
    opensAt += lines.length - 1
  }
}

const csvOptions = {
  trim: true,
  skip_empty_lines: true,
  relax_column_count: true,
  relax_quotes: true,
} as const

/** Returns the rows that may be the header if the table has this dialect. */
function firstRows(text: string, dialect: Dialect): readonly (readonly string[])[] {
  const lines = text.split('\n', headerLineMax)
  return [
    ...parseAll(lines.join('\n'), { ...csvOptions, ...dialect, skip_records_with_error: true }),
    // If a quote is not closed, the header is still found, and parsing the table reports the quote.
    ...lines.map(line => line.replaceAll('"', '').split(dialect.delimiter)),
  ]
}

function isHeader(cells: readonly string[], mappings: readonly ColumnMapping[]): boolean {
  const names = fieldsOfColumns(cells, mappings).flatMap(fields => fields.map(({ name }) => name))
  return names.includes('id') && names.includes('time') && missingMappings(cells, mappings).length === 0
}

function noHeaderError(
  text: string,
  dialects: readonly Dialect[],
  mappings: readonly ColumnMapping[],
): GlynError {
  const jsonLine = text.split('\n', headerLineMax).findIndex(line => /^\s*\[?\s*\{\s*"/.test(line))
  if (jsonLine > 0)
    return new GlynError(
      'INVALID_ARGUMENT',
      `Line ${jsonLine + 1} looks like JSON, but other text precedes it. Remove that text.`,
    )
  // The likeliest header has the most mapped columns, and then the most cells. Among equals, it is the first.
  const [likeliest] = dialects
    .flatMap(dialect => firstRows(text, dialect))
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

/** Skips empty lines. Throws INVALID_ARGUMENT for an unclosed quote. */
async function* parseTable(
  beginning: string,
  rest: AsyncIterable<string>,
  dialect: Dialect,
): AsyncGenerator<Cells> {
  /** The last line of the last complete row. The parser is ahead of its iterator, and drops its buffer when it fails. */
  let parsedLines = 0
  const toCells = (cells: string[], { lines }: { readonly lines: number }): Cells | null => {
    parsedLines = lines
    if (cells.every(cell => cell === '')) return null
    // Report the row's first line, because a cell may span several.
    const breaks = cells.reduce((sum, cell) => sum + lineBreaks(cell), 0)
    return { line: lines - breaks, cells, isMultiline: breaks > 0 }
  }
  // Without named columns, the types of the parser allow only arrays as records.
  const convert = { on_record: toCells } as unknown as Options
  const parser = parse({ ...csvOptions, ...dialect, ...convert, max_record_size: rowCharactersMax })
  const fed = pipeline(async function* () {
    yield beginning
    yield* rest
  }, parser)
  // The parser's iterator throws the same error.
  fed.catch(() => {})
  try {
    yield* parser as AsyncIterable<Cells>
  } catch (cause) {
    if (!(cause instanceof CsvError)) throw cause
    const allowed = '"…" around a whole cell, with "" for a quote in it'
    const what =
      cause.code === 'CSV_MAX_RECORD_SIZE'
        ? `row ${Number(cause['records']) + 1} does not end within ${rowCharactersMax} characters`
        : cause.message
    const advice = `Check the row after line ${parsedLines}, or add --no-quoting if the file does not quote its cells`
    throw new GlynError('INVALID_ARGUMENT', `the table: ${what}; allowed: ${allowed}. ${advice}`, { cause })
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
