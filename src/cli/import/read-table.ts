// Reads the rows of a table as spreadsheets and databases save it: RFC 4180, with any of several delimiters.
import { parseJson } from '../../api/commands/command-request.ts'
import { GlynError } from '../../core/errors.ts'
import { decodeText } from '../../core/text/decode-text.ts'
import { dateReadings, wholeDate } from './cell-formats.ts'
import { type Cells, lineBreaks, parseTable, possibleRows, type Syntax } from './parse-table.ts'
import {
  type ColumnMapping,
  type Entry,
  type Field,
  fieldsOfColumns,
  missingColumnError,
  missingMappings,
  type RawRow,
} from './record-columns.ts'
import {
  type DatabaseDialect,
  type DialectName,
  databaseOf,
  type ExportSign,
  findExportSign,
  unescapeCell,
} from './table-dialects.ts'

export interface TableOptions {
  /** Takes fields from columns, or from keys of JSON objects, that have other names. */
  readonly columns: readonly ColumnMapping[]
  /** If false, a quote is an ordinary character. */
  readonly hasQuoting: boolean
  /** The default is `plain`. */
  readonly dialect?: DialectName | undefined
  /** The time of the records that have none. With it, a table needs no column of times. */
  readonly defaultTimeMs?: number | undefined
  /** Unless the dialect is named, this is called for each cell that suggests the export of a database. */
  readonly onExportSign?: ((line: number, sign: ExportSign) => void) | undefined
  /** Called for a cell that holds lines which look like rows. `line` is where its quote opens. */
  readonly onMergedRows?: ((line: number, rows: number) => void) | undefined
  /** Called for a row with fewer cells than the header has names. */
  readonly onShortRow?: ((line: number) => void) | undefined
}

const delimiters = [',', ';', '\t'] as const
/** The number of lines that are searched for the header row. */
const headerLineMax = 20

/**
 * Columns that are not record fields become event data: `title` is a string, and `amount:=` is JSON. Empty cells are
 * omitted. In the export of a database, NULL is omitted, and an empty string stays.
 */
export async function* readTable(
  source: AsyncIterable<Buffer>,
  options: TableOptions,
): AsyncGenerator<RawRow> {
  const { dialect, defaultTimeMs, onMergedRows, onShortRow, onExportSign } = options
  const database = databaseOf(dialect)
  const hasQuoting = options.hasQuoting && database?.escapes === undefined
  const parts = wholeLines(source)
  let text = ''
  for (;;) {
    const part = await parts.next()
    text += part.value ?? ''
    if (part.done === true || lineBreaks(text) >= headerLineMax) break
  }
  const syntaxes = (database?.delimiters ?? delimiters).map(delimiter => ({
    delimiter,
    hasQuoting,
    database,
  }))
  const syntax = syntaxes.find(one => hasHeader(text, one, options))
  if (syntax === undefined) throw noHeaderError(text, syntaxes, options)
  let columns: readonly (readonly Field[])[] | undefined
  let mayBeExport = false
  for await (const row of parseTable(text, parts, syntax)) {
    const { line, cells } = row
    // A title may precede the header row.
    const isData = columns !== undefined
    columns ??= isHeader(cells, options) ? fieldsOfColumns(cells, options.columns) : undefined
    if (columns === undefined) continue
    if (row.isMultiline && database === undefined)
      for (const found of findMergedRows(row, columns, syntax, defaultTimeMs !== undefined))
        onMergedRows?.(...found)
    if (columns.findLastIndex(([field]) => field?.name !== '') >= cells.length) onShortRow?.(line)
    if (mayBeExport && onExportSign !== undefined)
      for (const sign of findExportSigns(row, columns, syntax)) onExportSign(line, sign)
    if (isData) yield toRow(row, columns, database)
    // Some programs quote every cell, but a database quotes a header only where it must.
    else mayBeExport = dialect === undefined && row.bare.some(cell => cell !== null)
  }
  if (columns === undefined) throw noHeaderError(text, syntaxes, options)
}

const timeIndexOf = (columns: readonly (readonly Field[])[]): number =>
  columns.findIndex(fields => fields.some(({ name, isOwn }) => isOwn && name === 'time'))

function* findExportSigns(
  { cells, bare }: Cells,
  columns: readonly (readonly Field[])[],
  { delimiter }: Syntax,
): Generator<ExportSign> {
  const row = { hasTabs: delimiter === '\t', time: bare[timeIndexOf(columns)] ?? '' }
  for (const [index, cell] of cells.entries())
    for (const field of columns[index] ?? []) {
      const sign = findExportSign({ field, cell, bare: bare[index] ?? null }, row)
      if (sign !== undefined) yield sign
    }
}

const monthName = /jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec/i
/** `wholeDate` alone would take "Room 12" for a date. */
const isDate = (text: string): boolean =>
  dateReadings(text) !== null || (wholeDate.test(text) && (/^\d{4}/.test(text) || monthName.test(text)))

/**
 * A stray quote at the start of a cell makes one cell of everything up to the next quote, and that is valid CSV. A later
 * line of a cell counts as a row if it has a date in the column of the time, or needs none and has all columns.
 */
function* findMergedRows(
  { line, cells }: Cells,
  columns: readonly (readonly Field[])[],
  { delimiter }: Syntax,
  hasDefaultTime: boolean,
): Generator<[line: number, rows: number]> {
  const timeIndex = timeIndexOf(columns)
  let opensAt = line
  for (const [index, cell] of cells.entries()) {
    if (!cell.includes('\n')) continue
    // The cells after the closing quote are the rest of the last line.
    const lines = [cell, ...cells.slice(index + 1).map(one => one.split('\n')[0])].join(delimiter).split('\n')
    const rows = lines.slice(1).filter(text => {
      const found = text.split(delimiter)
      const time = found[timeIndex]?.trim() ?? ''
      if (hasDefaultTime && time === '') return found.length === columns.length
      return text.includes(delimiter) && isDate(time)
    })
    if (rows.length > 0) yield [opensAt, rows.length]
    opensAt += lines.length - 1
  }
}

const firstRows = (text: string, syntax: Syntax): readonly (readonly string[])[] =>
  possibleRows(text.split('\n', headerLineMax), syntax)

const hasHeader = (text: string, syntax: Syntax, options: TableOptions): boolean =>
  firstRows(text, syntax).some(cells => isHeader(cells, options))

function isHeader(cells: readonly string[], { columns: mappings, defaultTimeMs }: TableOptions): boolean {
  const names = fieldsOfColumns(cells, mappings).flatMap(fields => fields.map(({ name }) => name))
  const hasTime = names.includes('time') || defaultTimeMs !== undefined
  return names.includes('id') && hasTime && missingMappings(cells, mappings).length === 0
}

function noHeaderError(text: string, syntaxes: readonly Syntax[], options: TableOptions): GlynError {
  const jsonLine = text.split('\n', headerLineMax).findIndex(line => /^\s*\[?\s*\{\s*"/.test(line))
  if (jsonLine > 0)
    return new GlynError(
      'INVALID_ARGUMENT',
      `Line ${jsonLine + 1} looks like JSON, but other text precedes it. Remove that text.`,
    )
  const command = syntaxes[0]?.database?.command
  const other = [...delimiters, '|']
    .filter(delimiter => !syntaxes.some(tried => tried.delimiter === delimiter))
    .find(delimiter => hasHeader(text, { delimiter, hasQuoting: true, database: undefined }, options))
  if (other !== undefined) {
    const advice =
      command === undefined
        ? 'Export the table as CSV, for example with `sqlite3 -csv -header -escape off`, and name its --dialect'
        : `Check --dialect, or export the table with \`${command}\``
    return new GlynError(
      'INVALID_ARGUMENT',
      `The columns are separated by ${JSON.stringify(other)}. ${advice}.`,
    )
  }
  // The likeliest header has the most mapped columns, and then the most cells. Among equals, it is the first.
  const [likeliest] = syntaxes
    .flatMap(syntax => firstRows(text, syntax))
    .map(cells => ({ cells, missing: missingMappings(cells, options.columns) }))
    .sort((one, other) => one.missing.length - other.missing.length || other.cells.length - one.cells.length)
  if (likeliest?.missing[0] !== undefined) return missingColumnError(likeliest.missing[0], likeliest.cells)
  const found = JSON.stringify(text.trimStart().split('\n')[0]?.slice(0, 120))
  const allowed = 'a line with the columns id and time, and type and event unless you pass --type and --event'
  const advice =
    'If the columns have other names, map them with --column id=<header> --column time=<header>. If the records have no time, add --time.'
  const source = command === undefined ? '' : ` \`${command}\` writes a header.`
  return new GlynError(
    'INVALID_ARGUMENT',
    `the table begins with ${found}; allowed: ${allowed}. ${advice}${source}`,
  )
}

const unnamed: readonly Field[] = [{ name: '', isOwn: false, isJson: false }]

function toRow(
  { line, cells, bare }: Cells,
  columns: readonly (readonly Field[])[],
  database: DatabaseDialect | undefined,
): RawRow {
  const where = `line ${line}`
  const entries: Entry[] = []
  for (const [index, spelt] of cells.entries()) {
    if (database !== undefined && bare[index] === database.nullText) continue
    const found = database === undefined ? spelt : unescapeCell(spelt, database, where)
    for (const field of columns[index] ?? unnamed) {
      const { name, isOwn, isJson } = field
      const cell = (isOwn && name !== 'id') || isJson || name === '' ? found.trim() : found
      const keepsEmpty = database !== undefined && !isOwn && !isJson && name !== ''
      if (cell === '' && !keepsEmpty) continue
      if (name === '')
        throw new GlynError(
          'INVALID_ARGUMENT',
          `${where}: ${JSON.stringify(cell.slice(0, 80))} is in column ${index + 1}, which has no name; allowed: ${columns.length} columns, and quotes around text with a delimiter`,
        )
      const truth = isJson ? (database?.booleans?.indexOf(cell) ?? -1) : -1
      entries.push([field, truth === -1 ? valueOfCell(cell, field, where) : truth === 1])
    }
  }
  return { line, where, entries }
}

function valueOfCell(cell: string, { name, isOwn }: Field, where: string): unknown {
  if (!isOwn) return cell
  if (name === 'version') return Number(cell)
  return name === 'data' || name === 'metadata' ? parseJson(cell, `${where}: ${name}`) : cell
}

/** Yields chunks that end at a line break, except possibly the last. */
async function* wholeLines(parts: AsyncIterable<Buffer>): AsyncGenerator<string> {
  let held: Buffer[] = []
  let line = 1
  for await (const part of parts) {
    const end = part.lastIndexOf(newline) + 1
    held.push(end === 0 ? part : part.subarray(0, end))
    if (end === 0) continue
    const text = decodeText(Buffer.concat(held), 'the table', line)
    line += lineBreaks(text)
    yield text
    held = end === part.length ? [] : [part.subarray(end)]
  }
  if (held.length > 0) yield decodeText(Buffer.concat(held), 'the table', line)
}

const newline = 0x0a
