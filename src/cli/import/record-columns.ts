// Decides which field of a record each column of a file holds: by its header, or as `--column` maps it.
import { findNearest } from '../../api/input/suggest.ts'
import { GlynError } from '../../core/errors.ts'

export const ownFields = ['type', 'id', 'event', 'time', 'data', 'version', 'metadata'] as const

export interface Field {
  readonly name: string
  /** True for a field in `ownFields`, as opposed to a single field of the event's data. */
  readonly isOwn: boolean
  /** True for a name such as `copies:=`, whose cells are JSON. */
  readonly isJson: boolean
  /** The header of the column that holds the field. */
  readonly header?: string
}

export type Entry = readonly [field: Field, value: unknown]

/** A row whose dates and JSON cells are still text. */
export interface RawRow {
  readonly line: number
  readonly where: string
  readonly entries: readonly Entry[]
  /** The fields of each column of a table, including those whose cell is empty in this row. */
  readonly columns?: readonly (readonly Field[])[]
}

/** One `--column` flag: the column with this header holds this field. */
export interface ColumnMapping {
  readonly field: Field
  readonly header: string
}

/** Record fields are case-insensitive (`ID`, `Time`). Data fields keep their case. */
function fieldNamed(cell: string): Field {
  const text = cell.trim()
  const json = /^(.*?)\s*:\s*=$/s.exec(text)?.[1]
  if (json !== undefined) return { name: json, isOwn: false, isJson: true }
  const lower = text.toLowerCase()
  const isOwn = (ownFields as readonly string[]).includes(lower)
  return { name: isOwn ? lower : text, isOwn, isJson: false }
}

/** Parses `field=header` and `field:=header`. Throws INVALID_ARGUMENT for other text, or a field that is mapped twice. */
export function parseColumnMappings(flags: readonly string[]): readonly ColumnMapping[] {
  const mappings: ColumnMapping[] = []
  for (const flag of flags) {
    const [, name = '', sign, header = ''] = /^([^=]*?)(:?=)(.*)$/s.exec(flag) ?? []
    if (name.trim() === '' || header.trim() === '')
      throw new GlynError(
        'INVALID_ARGUMENT',
        `--column is ${JSON.stringify(flag)}; allowed: field=header, such as id=case:concept:name, or field:=header for JSON values`,
      )
    const named = fieldNamed(name)
    const field = named.isOwn ? named : { ...named, isJson: sign === ':=' }
    if (mappings.some(other => other.field.name === field.name))
      throw new GlynError('INVALID_ARGUMENT', `--column maps ${field.name} twice. Keep one of the two.`)
    mappings.push({ field, header: header.trim() })
  }
  return mappings
}

/** Ignores differences that are hard to see or to type: case, the kind of whitespace, and Unicode normalisation. */
const loosely = (header: string): string => header.normalize().replaceAll(/\s+/g, ' ').trim().toLowerCase()

/** Returns the indexes of the columns with this header. An exact match takes precedence. */
function findColumns(headers: readonly string[], wanted: string): readonly number[] {
  const matching = (spell: (header: string) => string): number[] =>
    headers.flatMap((header, index) => (spell(header) === spell(wanted) ? [index] : []))
  const exact = matching(header => header.trim())
  return exact.length > 0 ? exact : matching(loosely)
}

/**
 * Returns the fields that each column holds. If `--column` takes a record field from another column, a column that is
 * named like that field becomes event data.
 */
export function fieldsOfColumns(
  headers: readonly string[],
  mappings: readonly ColumnMapping[],
): readonly (readonly Field[])[] {
  const found = mappings.map(({ field, header }) => ({ field, indexes: findColumns(headers, header) }))
  return headers.map((header, index) => {
    const mapped = found.filter(({ indexes }) => indexes.includes(index)).map(({ field }) => field)
    const named = fieldNamed(header)
    const isTaken = named.isOwn && mappings.some(({ field }) => field.name === named.name)
    const unmapped = isTaken ? { name: header.trim(), isOwn: false, isJson: false } : named
    return (mapped.length > 0 ? mapped : [unmapped]).map(field => ({ ...field, header: header.trim() }))
  })
}

export const missingMappings = (
  headers: readonly string[],
  mappings: readonly ColumnMapping[],
): readonly ColumnMapping[] => mappings.filter(({ header }) => findColumns(headers, header).length === 0)

const headersShownMax = 30

export function missingColumnError(
  { field, header }: ColumnMapping,
  headers: readonly string[],
  where = 'The file',
): GlynError {
  const nearest = findNearest(header, headers)
  const shown = headers.slice(0, headersShownMax).map(one => JSON.stringify(one.slice(0, 80)))
  const hint = nearest === null ? '' : ` Did you mean ${JSON.stringify(nearest)}?`
  return new GlynError(
    'INVALID_ARGUMENT',
    `${where} has no column ${JSON.stringify(header)}, which --column names for ${field.name}.${hint} Its columns are ${shown.join(', ')}${headers.length > headersShownMax ? ', …' : ''}.`,
  )
}
