// Infers the date order or the decimal separator of each column of a file. Every value rules out the formats in which
// it is invalid. A column is decided when the remaining formats agree on all its values, so nothing is guessed.

import { invariant } from '../../core/assert.ts'
import { GlynError } from '../../core/errors.ts'
import {
  type DateOrder,
  type DecimalSeparator,
  dateOrders,
  dateReadings,
  decimalSeparators,
  numberReadings,
  type Readings,
} from './cell-formats.ts'
import type { Field } from './record-columns.ts'

type Format = DateOrder | DecimalSeparator

export interface FormatOptions {
  readonly dateOrder?: DateOrder | undefined
  readonly decimal?: DecimalSeparator | undefined
}

export interface ColumnFormat {
  readonly column: string
  readonly format: Format
  /** True if the column has only values like `1.100`, which were read as JSON numbers without evidence. */
  readonly isAssumed: boolean
  /** Says how the column was read, with an example. */
  readonly message: string
}

export interface ColumnFormats {
  /** Takes a cell as evidence. Throws INVALID_ARGUMENT if no format fits both it and the earlier cells of its column. */
  observe(field: Field, cell: string, where: string): void
  /** Whether each cell that was observed has only one reading. */
  isDecided(): boolean
  /**
   * Ends the wait for evidence. Throws INVALID_ARGUMENT, naming the flag, for an ambiguous column. `scope` says what was
   * searched, such as `the file`.
   */
  decide(scope: string): void
  /** Returns an observed date in ISO 8601 and an observed number in JSON. Other cells are returned unchanged. */
  normalize(field: Field, cell: string): string
  /** Lists the columns that are not plain ISO 8601 or JSON, and those whose format is assumed. */
  list(): readonly ColumnFormat[]
}

interface Sample {
  readonly cell: string
  readonly where: string
  readonly readings: Readings
}

interface Column {
  readonly label: string
  readonly flag: '--date-order' | '--decimal'
  /** The formats in which all observed cells are valid. It is never empty. */
  possible: readonly Format[]
  /** The last cell that ruled out a format. */
  evidence?: Sample
  /** For each pair of possible formats, the first cell on which they disagree. */
  disputes: readonly { readonly formats: readonly [Format, Format]; readonly sample: Sample }[]
  /** The first cell that is not read as plain ISO 8601 or JSON. */
  localized?: Sample
  /** The cell for which a decimal point was assumed, until another cell confirms it. */
  assumed?: Sample | undefined
}

const descriptions: Readonly<Record<Format, string>> = {
  dmy: 'as day, month, year',
  mdy: 'as month, day, year',
  ymd: 'as year, month, day',
  point: 'with a decimal point',
  comma: 'with a decimal comma',
}

/** Most numbers are integers, which are the same in every format. */
const integer = /^-?\d+$/

function readingsOf({ name, isOwn, isJson }: Field, cell: string): Readings | null {
  if (isJson) return integer.test(cell) ? null : numberReadings(cell)
  return isOwn && name === 'time' ? dateReadings(cell) : null
}

const labelOf = ({ name, isJson }: Field): string => (isJson ? `${name}:=` : name)

/** One instance may serve several passes over the same file, and later passes then start with its decisions. */
export function createColumnFormats({ dateOrder, decimal }: FormatOptions = {}): ColumnFormats {
  const columns = new Map<string, Column>()
  const undecided = new Set<Column>()

  function columnOf(field: Field): Column {
    const label = labelOf(field)
    const known = columns.get(label)
    if (known !== undefined) return known
    const [flag, chosen, all] = field.isJson
      ? (['--decimal', decimal, decimalSeparators] as const)
      : (['--date-order', dateOrder, dateOrders] as const)
    const column: Column = { label, flag, possible: chosen === undefined ? all : [chosen], disputes: [] }
    columns.set(label, column)
    return column
  }

  return {
    observe(field, cell, where) {
      const readings = readingsOf(field, cell)
      if (readings === null) return
      const column = columnOf(field)
      narrow(column, { cell, where, readings })
      if (column.disputes.length > 0) undecided.add(column)
      else undecided.delete(column)
    },
    isDecided: () => undecided.size === 0,
    decide(scope) {
      // Earlier releases read a file of plain JSON and ISO 8601, so such a file must keep its meaning.
      const isPlain = [...columns.values()].every(({ localized }) => localized === undefined)
      for (const column of undecided)
        for (const { sample } of column.disputes) {
          if (!isPlain) throw ambiguityError(column, sample, scope)
          column.assumed = sample
          column.possible = ['point']
          column.disputes = []
        }
      undecided.clear()
    },
    normalize(field, cell) {
      const readings = readingsOf(field, cell)
      return readings === null ? cell : readingIn(columnOf(field), readings)
    },
    list: () => [...columns.values()].flatMap(describe),
  }
}

function narrow(column: Column, sample: Sample): void {
  const { cell, readings } = sample
  const possible = column.possible.filter(format => readings.has(format))
  if (possible.length === 0) throw misfitError(column, sample)
  if (possible.length < column.possible.length) column.evidence = sample
  if (readings.size === 1) column.assumed = undefined
  if (possible[0] !== 'point' || readings.get('point') !== cell) column.localized ??= sample
  column.possible = possible
  column.disputes = possible.flatMap((one, index) =>
    possible.slice(index + 1).flatMap(other => {
      const earlier = column.disputes.find(({ formats }) => formats[0] === one && formats[1] === other)
      if (earlier !== undefined) return [earlier]
      return readings.get(one) === readings.get(other) ? [] : [{ formats: [one, other] as const, sample }]
    }),
  )
}

function readingIn({ possible: [format], label }: Column, readings: Readings): string {
  const reading = format === undefined ? undefined : readings.get(format)
  invariant(reading !== undefined, `a cell of ${label} is read before it was observed`)
  return reading
}

function describe(column: Column): readonly ColumnFormat[] {
  const { label, possible, localized, assumed, evidence } = column
  const [format] = possible
  const sample = assumed ?? (localized === undefined ? undefined : (evidence ?? localized))
  if (format === undefined || sample === undefined) return []
  const example = `${JSON.stringify(sample.cell)} in ${sample.where} is ${showReading(readingIn(column, sample.readings))}`
  const read = `${label} is read ${descriptions[format]}: ${example}.`
  const advice = `If the point separates thousands, use --decimal comma. To confirm this reading, use --decimal point.`
  const isAssumed = assumed !== undefined
  return [{ column: label, format, isAssumed, message: isAssumed ? `${read} ${advice}` : read }]
}

/** Drops trailing zeros, because `1.100` would look as ambiguous as the cell. */
const showReading = (reading: string): string =>
  /^-?\d+\.\d+$/.test(reading) ? reading.replace(/\.?0+$/, '') : reading

function ambiguityError({ label, flag, possible }: Column, sample: Sample, scope: string): GlynError {
  const choices = possible.map(
    format => `${flag} ${format} for ${showReading(sample.readings.get(format) ?? '')}`,
  )
  return new GlynError(
    'INVALID_ARGUMENT',
    `${sample.where}: ${label} is ${JSON.stringify(sample.cell)}, which is ambiguous, and no other value of this column in ${scope} settles it. Add ${choices.join(', or ')}.`,
  )
}

function misfitError({ label, flag, possible, evidence, assumed }: Column, sample: Sample): GlynError {
  const refuse = (reason: string): GlynError =>
    new GlynError(
      'INVALID_ARGUMENT',
      `${sample.where}: ${label} is ${JSON.stringify(sample.cell)}, ${reason}`,
    )
  if (sample.readings.size === 0) return refuse('a day that does not exist. Correct the date.')
  const misfit = `which cannot be read ${possible.map(format => descriptions[format]).join(' or ')}`
  if (assumed !== undefined)
    return refuse(
      `${misfit}, as was assumed for ${JSON.stringify(assumed.cell)} in ${assumed.where}. Records that were already imported keep that reading. Check them, and name the format with ${flag}.`,
    )
  if (evidence === undefined) return refuse(`${misfit}. Correct the value, or change ${flag}.`)
  return refuse(
    `${misfit}, as ${JSON.stringify(evidence.cell)} in ${evidence.where} requires. Use one format in the whole column. With ${flag}, the error names the first row in another format.`,
  )
}
