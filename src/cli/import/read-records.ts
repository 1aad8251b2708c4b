// Converts external records in CSV or JSON to historical events. Each row is one event of one aggregate and keeps its
// original time.
import { isDeepStrictEqual } from 'node:util'
import { checkAppend, checkNewEvents } from '../../api/commands/check-append.ts'
import { checkMetadata, parseJson } from '../../api/commands/command-request.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { checkAggregateKey, checkName } from '../../core/aggregate/names.ts'
import { pastIdPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import { type ImportCommand, toAppend } from '../../features/export/import-batch.ts'
import { checkEventTime } from '../../time/moment.ts'
import { wholeDate } from './cell-formats.ts'
import { type ColumnFormats, createColumnFormats } from './column-formats.ts'
import { type JsonItem, openText, readJsonItems } from './read-json-items.ts'
import { readTable, type TableOptions } from './read-table.ts'
import {
  type Entry,
  type Field,
  fieldsOfColumns,
  missingColumnError,
  missingMappings,
  ownFields,
  type RawRow,
} from './record-columns.ts'
import { databaseOf } from './table-dialects.ts'

export interface RecordOptions extends Partial<TableOptions> {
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
  /** Decides how dates and numbers are read, and afterwards lists its decisions. */
  readonly formats?: ColumnFormats
  /** Decides which cells of a row are not strings, before their formats are inferred. */
  readonly typeCells?: (row: RawRow) => RawRow
  /** Reads the input again from its start, to search all of it for a value that settles an ambiguous column. */
  readonly reopen?: () => AsyncIterable<Uint8Array | string>
}

/** A record, and the row that it was read from. */
export type RecordCommand = ImportCommand & RawRow

type Fields = Readonly<Record<string, unknown>>

export const allowedTime = 'when it happened, as 2019-03-01 or 2019-03-01T12:00+01:00 (UTC without an offset)'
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
): AsyncGenerator<RecordCommand> {
  const {
    asListed = false,
    onOlder = () => {},
    columns = [],
    hasQuoting = true,
    dialect,
    defaultTimeMs,
    onExportSign,
    onMergedRows,
    onShortRow,
    formats = createColumnFormats(),
    reopen,
    typeCells = row => row,
    ...defaults
  } = options
  const lastRecords = new Map<string, { readonly sequence: number; readonly timeMs: number }>()
  /**
   * Piped input is imported as it arrives, so records are buffered until two of one aggregate have revealed the file's
   * order.
   */
  const held: RecordCommand[] = []
  let isHolding = true
  /** Detects ids that look identical but differ in Unicode normalisation, and would create two aggregates. */
  const spellings = new Map<string, string>()
  let isForward = asListed
  for await (const row of decidedRows(source, {
    columns,
    hasQuoting,
    dialect,
    defaultTimeMs,
    onExportSign,
    onMergedRows,
    onShortRow,
    formats,
    reopen,
    typeCells,
  })) {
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
      const text = `${where}: ${field} is ${found === undefined ? 'missing' : showValue(found)}; allowed: ${allowed}`
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${text}. The row has ${showValue(row.entries.map(([, cell]) => cell))}`,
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
    const readTime = (): number => {
      if (time === undefined || time === null || time === '')
        return defaultTimeMs ?? refuse('time', time, `${allowedTime}, here or with --time`)
      const timeText = typeof time === 'string' ? formats.normalize(timeField, time) : ''
      if (serialDate.test(timeText))
        refuse(
          'time',
          time,
          'a date instead of a day number, so format its column as a date in the spreadsheet, and save it again',
        )
      if (!wholeDate.test(timeText)) refuse('time', time, allowedTime)
      return checkEventTime(`${where}: time`, timeText.replace(withSlashes, '$1-$2-$3'), allowedTime)
    }
    const timeMs = readTime()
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
        `${where}: time is ${time ? JSON.stringify(time) : 'that of --time'}, and an earlier row of ${key} has a later time, so the file seems to be sorted newest first. Sort it oldest first, or add --as-listed if the events happened in this order`,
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
    const record = { ...row, events: [envelope] }
    // The node could not name the line, and would exempt a record from the limits of new events, like an export.
    checkNewEvents(checkAppend(toAppend(record), where), where)
    held.push(record)
    if (isForward || held.length === heldMax) isHolding = false
    if (!isHolding) yield* held.splice(0)
  }
  yield* held
}

/** Yields each row once its dates and numbers have only one reading. */
async function* decidedRows(
  source: AsyncIterable<Uint8Array | string>,
  options: TableOptions & {
    readonly formats: ColumnFormats
    readonly reopen: RecordOptions['reopen']
    typeCells(row: RawRow): RawRow
  },
): AsyncGenerator<RawRow> {
  const { formats, reopen, typeCells } = options
  const observe = ({ entries, where }: RawRow): void => {
    for (const [field, value] of entries) if (typeof value === 'string') formats.observe(field, value, where)
  }
  const waiting: RawRow[] = []
  for await (const read of readRows(source, options)) {
    const row = typeCells(read)
    observe(row)
    waiting.push(row)
    if (waiting.length === heldMax) {
      const { columns, hasQuoting, dialect, defaultTimeMs } = options
      const silent = { columns, hasQuoting, dialect, defaultTimeMs }
      if (reopen !== undefined)
        for await (const other of readRows(reopen(), silent)) observe(typeCells(other))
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
  options: TableOptions,
): AsyncGenerator<RawRow> {
  const isOfDatabase = databaseOf(options.dialect) !== undefined
  const { first, parts } = await openText(source, { keepsReturns: isOfDatabase })
  if (first === undefined)
    throw new GlynError('INVALID_ARGUMENT', 'the file is empty. Check the program that wrote it.')
  if (first !== '{' && first !== '[') yield* readTable(parts, options)
  else if (isOfDatabase)
    throw new GlynError(
      'INVALID_ARGUMENT',
      '--dialect describes a table, but the file begins like JSON. Omit --dialect, or export a table with a header.',
    )
  else if (options.columns.length > 0) yield* readFlatObjects(readJsonItems(parts), options)
  else for await (const item of readJsonItems(parts)) yield { ...item, entries: ownEntriesOf(item) }
}

const ownEntriesOf = (item: JsonItem): readonly Entry[] =>
  Object.entries(fieldsOf(item)).map(([name, value]) => [{ name, isOwn: true, isJson: false }, value])

/** With `--column`, the keys of a JSON object are read like the columns of a table. */
async function* readFlatObjects(
  items: AsyncIterable<JsonItem>,
  { columns: mappings, defaultTimeMs }: TableOptions,
): AsyncGenerator<RawRow> {
  const needed = ['type', 'id', 'event', ...(defaultTimeMs === undefined ? ['time'] : [])]
  let unseen = mappings
  let keys: readonly string[] | undefined
  for await (const item of items) {
    const object = fieldsOf(item)
    keys = Object.keys(object)
    unseen = missingMappings(keys, unseen)
    const required = unseen.find(({ field }) => needed.includes(field.name))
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
  const isJson = /^(?:null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?)$/.test(cell)
  return isJson ? null : 'allowed: a number such as 1234.5, 1,234.5 or 1.234,5, or other JSON'
}
