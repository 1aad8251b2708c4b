// Lets the event's schema guide the reading of a row. A cell changes its meaning only if its field takes no string.
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { Entry, Field, RawRow } from './record-columns.ts'
import { fieldsOf, type SchemaFields, schemaOf } from './schema-fields.ts'

const truths: ReadonlyMap<string, boolean> = new Map([
  ...['true', 't', 'yes', 'y', '1'].map(word => [word, true] as const),
  ...['false', 'f', 'no', 'n', '0'].map(word => [word, false] as const),
])

/** `defaults` has the values of `--type` and `--event`. */
export function typeCells(
  definitions: ReadonlyMap<string, AnyAggregate>,
  defaults: { readonly type?: string; readonly event?: string },
  row: RawRow,
): RawRow {
  if (row.columns === undefined) return row
  const own = (wanted: string): unknown =>
    row.entries.find(([{ name, isOwn }]) => isOwn && name === wanted)?.[1]
  const schema = schemaOf(definitions, {
    aggregate: { type: String(own('type') ?? defaults.type) },
    type: String(own('event') ?? defaults.event),
    version: Number(own('version') ?? 1),
  })
  if (schema === undefined) return row
  const fields = fieldsOf(schema)
  const all = own('data') === undefined ? [...row.entries, ...sharedEntries(row, fields)] : row.entries
  const entries = all.flatMap(([field, value]): readonly Entry[] => {
    const kind = field.isOwn || field.isJson ? 'text' : fields.kindOf(field.name)
    if (kind === 'text' || typeof value !== 'string') return [[field, value]]
    const cell = value.trim()
    if (cell === '') return []
    if (kind === 'boolean') return [[field, truths.get(cell.toLowerCase()) ?? value]]
    return [[{ ...field, isJson: true }, cell]]
  })
  return { ...row, entries }
}

/** The column of the id, or one that `--column` has taken for the record, also fills a required field of its name. */
function sharedEntries({ entries, columns = [] }: RawRow, { required }: SchemaFields): readonly Entry[] {
  return entries.flatMap(([{ name, isOwn, header = '' }, cell]): readonly Entry[] => {
    if (!isOwn || !required.has(header) || (header.toLowerCase() === name && name !== 'id')) return []
    const field: Field = { name: header, isOwn: false, isJson: false, header }
    return columns.flat().some(other => !other.isOwn && other.name === header) ? [] : [[field, cell]]
  })
}
