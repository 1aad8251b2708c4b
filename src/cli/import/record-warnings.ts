// Collects what is doubtful about the records of an import. Each kind of doubt is one warning, however many rows have it.
// Invalid records are counted too, and refused together.
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { explainCell, findFault } from './check-records.ts'
import { findMisspeltFields, type MisspeltField } from './misspelt-columns.ts'
import type { RecordCommand, RecordOptions } from './read-records.ts'
import { type ExportSign, findEscapedControl } from './table-dialects.ts'

export interface RecordWarning {
  readonly kind:
    | 'database-export'
    | 'escaped-controls'
    | 'merged-rows'
    | 'short-rows'
    | 'total-row'
    | 'misspelt-fields'
    | 'older-records'
    | 'assumed-format'
  /** The first line that is affected. An assumed format has none. */
  readonly line?: number
  readonly message: string
}

export interface RecordWarnings {
  readonly listeners: Pick<RecordOptions, 'onExportSign' | 'onMergedRows' | 'onShortRow' | 'onOlder'>
  check(record: RecordCommand): void
  list(): readonly RecordWarning[]
  /** Throws INVALID_ARGUMENT if a record so far was invalid. */
  refuseInvalid(): void
}

/** Keys of JSON objects are unbounded, so only this many are reported. */
const misspeltMax = 100

/** Without `--time`, a spreadsheet's row of totals is refused, because it has no time. */
function isTotalRow({ events: [event], entries }: RecordCommand): boolean {
  const hasTime = entries.some(([{ name, isOwn }, value]) => isOwn && name === 'time' && Boolean(value))
  return !hasTime && /^((grand |sub-?)?totals?|sum|summe|gesamt):?$/i.test(event?.aggregate.id ?? '')
}

function note(tally: { line: number; count: number }, line: number): void {
  tally.line ||= line
  tally.count += 1
}

/** `check` throws AGGREGATE_FAILED if a schema throws. */
export function createRecordWarnings(
  definitions: ReadonlyMap<string, AnyAggregate>,
  { dialect, isOnlyCheck }: Pick<RecordOptions, 'dialect'> & { readonly isOnlyCheck: boolean },
): RecordWarnings {
  /** The first of the signs that fit the fewest dialects. */
  let exported: (ExportSign & { readonly line: number }) | undefined
  let escaped: { readonly line: number; readonly text: string } | undefined
  const merged = { line: 0, count: 0, rows: 0 }
  const short = { line: 0, count: 0 }
  const totals = { line: 0, count: 0 }
  const older = { line: 0, count: 0 }
  const invalid = { line: 0, count: 0, text: '' }
  const misspelt = { line: 0, fields: new Map<string, MisspeltField>() }

  function faultsOf(record: RecordCommand): readonly string[] {
    const faults = record.events.flatMap(event => findFault(definitions, event, isOnlyCheck) ?? [])
    for (const field of findMisspeltFields(definitions, record)) {
      misspelt.line ||= record.line
      if (misspelt.fields.size < misspeltMax) misspelt.fields.set(field.found, field)
    }
    return faults
  }

  function* list(): Generator<RecordWarning> {
    if (exported !== undefined) {
      const { line, reading, dialects } = exported
      const flags = dialects.map(name => `--dialect ${name}`).join(' or ')
      const message = `line ${line}: ${reading}, but the file looks like the export of a database. If it is one, add ${flags}. Otherwise add --dialect plain`
      yield { kind: 'database-export', line, message }
    }
    if (escaped !== undefined) {
      const message = `line ${escaped.line}: ${escaped.text} is read as two characters, but newer sqlite3 shells write a control character like that. Export the table with -escape off. If you did, or if your shell refuses that option, the text is right`
      yield { kind: 'escaped-controls', line: escaped.line, message }
    }
    if (merged.count > 0) {
      const more =
        merged.count === 1
          ? ''
          : ` ${counted(merged.count - 1, 'later cell has', 'later cells have')} such lines too.`
      const message =
        `line ${merged.line}: a quote opens a cell that contains ${counted(merged.rows, 'more line that looks like a row', 'more lines that look like rows')}.${more} ` +
        'Such lines become no records. If the quote is part of the text, add --no-quoting'
      yield { kind: 'merged-rows', line: merged.line, message }
    }
    if (short.count > 0) {
      const message = `${counted(short.count, 'row has', 'rows have')} fewer cells than the header, first in line ${short.line}. The last columns count as empty, so check that no separator is missing and that the file is complete`
      yield { kind: 'short-rows', line: short.line, message }
    }
    if (totals.count > 0) {
      const message = `line ${totals.line} looks like a row of totals, but becomes an event. Remove it unless it is a record`
      yield { kind: 'total-row', line: totals.line, message }
    }
    if (misspelt.fields.size > 0)
      yield {
        kind: 'misspelt-fields',
        line: misspelt.line,
        message: describeMisspelt([...misspelt.fields.values()]),
      }
    if (older.count > 0) {
      const message = `${older.count} records are older than the previous record of their aggregate, first in line ${older.line}; they keep the order of the file`
      yield { kind: 'older-records', line: older.line, message }
    }
  }

  return {
    listeners: {
      onExportSign(line, sign) {
        if (exported === undefined || sign.dialects.length < exported.dialects.length)
          exported = { ...sign, line }
      },
      onMergedRows(line, rows) {
        if (merged.count === 0) merged.rows = rows
        note(merged, line)
      },
      onShortRow: line => note(short, line),
      onOlder: line => note(older, line),
    },
    check(record) {
      for (const [, cell] of dialect === 'sqlite' ? record.entries : []) {
        const text = typeof cell === 'string' ? findEscapedControl(cell) : undefined
        if (text !== undefined) escaped ??= { line: record.line, text }
      }
      if (isTotalRow(record)) note(totals, record.line)
      const [fault] = faultsOf(record)
      if (fault === undefined) return
      invalid.text ||= [`${record.where}: ${fault}`, explainCell(definitions, record) ?? []].flat().join('. ')
      note(invalid, record.line)
    },
    list: () => [...list()],
    refuseInvalid() {
      if (invalid.count === 0) return
      const more =
        invalid.count === 1
          ? ''
          : ` (${counted(invalid.count - 1, 'later record is', 'later records are')} invalid too)`
      throw new GlynError('INVALID_ARGUMENT', invalid.text + more)
    },
  }
}

function describeMisspelt(fields: readonly MisspeltField[]): string {
  const pairs = fields.map(({ found, expected }) => `${JSON.stringify(found)} instead of ${expected}`)
  const flags = fields.flatMap(({ flag }) => flag ?? [])
  const fix =
    flags.length === fields.length
      ? `Map the columns with ${flags.join(' ')}`
      : 'Correct the names in the file'
  return `the file spells fields differently from their schema: ${pairs.join(', ')}. ${fix}`
}
