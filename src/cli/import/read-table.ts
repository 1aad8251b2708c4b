// Reads the rows of a table as spreadsheets and databases save it: RFC 4180, with any of several delimiters.
import { parseJson } from '../../api/commands/command-request.ts'
import { GlynError } from '../../core/errors.ts'
import { decodeText } from '../../core/text/decode-text.ts'
import { dateReadings, wholeDate } from './cell-formats.ts'
import {
  delimiters,
  findSyntax,
  type HeaderOptions,
  headerLineMax,
  isHeader,
  isTitle,
  noHeaderError,
} from './find-header.ts'
import { type Cells, lineBreaks, parseTable, rowBytesMax, type Syntax } from './parse-table.ts'
import { type Entry, type Field, fieldsOfColumns, type RawRow } from './record-columns.ts'
import {
  type DatabaseDialect,
  type DialectName,
  databaseOf,
  type ExportSign,
  findExportSign,
  unescapeCell,
} from './table-dialects.ts'

export interface TableOptions extends HeaderOptions {
  /** If false, a quote is an ordinary character. */
  readonly hasQuoting: boolean
  /** The default is `plain`. */
  readonly dialect?: DialectName | undefined
  /** Unless the dialect is named, this is called for each cell that suggests the export of a database. */
  readonly onExportSign?: ((line: number, sign: ExportSign) => void) | undefined
  /** Called for a cell that holds lines which look like rows. `line` is where its quote opens. */
  readonly onMergedRows?: ((line: number, rows: number) => void) | undefined
  /** Called for a row with fewer cells than the header has names. */
  readonly onShortRow?: ((line: number) => void) | undefined
}

/**
 * Columns that are not record fields become event data: `title` is a string, and `amount:=` is JSON. Empty cells get no
 * entry. In the export of a database, NULL gets none, and an empty string stays.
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
    if (part.done === true || lineBreaks(text) >= headerLineMax || text.length > rowBytesMax) break
  }
  const syntaxes = (database?.delimiters ?? delimiters).map(delimiter => ({
    delimiter,
    hasQuoting,
    database,
  }))
  const syntax = findSyntax(text, syntaxes, options)
  if (syntax === undefined) throw noHeaderError(text, syntaxes, options)
  let columns: readonly (readonly Field[])[] | undefined
  let header: readonly string[] = []
  const titles: Cells[] = []
  let mayBeExport = false
  for await (const row of parseTable(text, parts, syntax)) {
    const { line, cells } = row
    const isData = columns !== undefined
    if (columns === undefined) {
      if (line > headerLineMax) break
      if (!isHeader(cells, options)) {
        titles.push(row)
        continue
      }
      const headerLine = text.split('\n', line).at(-1) ?? ''
      const wide = titles.find(title => !isTitle(title.cells, cells, headerLine, syntax))
      if (wide !== undefined) {
        const remark = ` If line ${line} is the header, remove line ${wide.line}, which has too many cells for a title.`
        throw noHeaderError(text, syntaxes, options, remark)
      }
      header = cells
      columns = fieldsOfColumns(cells, options.columns)
    } else if (header.every((name, index) => name === cells[index]?.replace('\ufeff', '')))
      throw new GlynError('INVALID_ARGUMENT', `line ${line} repeats the header. Remove that line.`)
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
  function looksLikeRow(text: string): boolean {
    const found = text.split(delimiter)
    const time = found[timeIndex]?.trim() ?? ''
    if (hasDefaultTime && time === '') return found.length === columns.length
    return text.includes(delimiter) && isDate(time)
  }
  let opensAt = line
  for (const [index, cell] of cells.entries()) {
    if (!cell.includes('\n')) continue
    // The cells after the closing quote are the rest of the last line.
    const lines = [cell, ...cells.slice(index + 1).map(one => one.split('\n')[0])].join(delimiter).split('\n')
    // The last line of a first cell always looks like a row. A stray quote there has swallowed a row in its first line too.
    const isLastOwn = index === 0 && !looksLikeRow(lines[0] ?? '')
    const rows = lines.slice(1, isLastOwn ? -1 : undefined).filter(looksLikeRow)
    if (rows.length > 0) yield [opensAt, rows.length]
    opensAt += lines.length - 1
  }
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
  return { line, where, entries, columns }
}

function valueOfCell(cell: string, { name, isOwn }: Field, where: string): unknown {
  if (!isOwn) return cell
  if (name === 'version') return Number(cell)
  return name === 'data' || name === 'metadata' ? parseJson(cell, `${where}: ${name}`) : cell
}

/** Yields chunks that end at a line break, except possibly the last. Refuses a line that is too long before its end. */
async function* wholeLines(parts: AsyncIterable<Buffer>): AsyncGenerator<string> {
  let held: Buffer[] = []
  let line = 1
  let lineBytes = 0
  for await (const part of parts) {
    const end = part.lastIndexOf(newline) + 1
    if (lineBytes + (end === 0 ? part.length : part.indexOf(newline)) > rowBytesMax)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `line ${line}: the row does not end within ${rowBytesMax} bytes. Shorten it`,
      )
    lineBytes = end === 0 ? lineBytes + part.length : part.length - end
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
