// Finds the fields of records that a schema spells differently, such as AMOUNT for amount. Nothing is renamed, because a
// repeated import must give the same events even if the schema has changed.
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import type { RecordCommand } from './read-records.ts'
import { fieldsOf, schemaOf } from './schema-fields.ts'

export interface MisspeltField {
  readonly found: string
  readonly expected: string
  /** The flag that maps the field. It is undefined for a field inside `data`, which no flag can rename. */
  readonly flag: string | undefined
}

/** Databases also export `customerId` as CUSTOMER_ID. */
const loosely = (name: string): string => name.toLowerCase().replaceAll(/[\s_-]/g, '')

export function* findMisspeltFields(
  definitions: ReadonlyMap<string, AnyAggregate>,
  { events, entries }: RecordCommand,
): Generator<MisspeltField> {
  for (const event of events) {
    const { data } = event
    const schema = schemaOf(definitions, event)
    if (schema === undefined) continue
    const fields = fieldsOf(schema)
    const names = typeof data === 'object' && data !== null ? Object.keys(data) : []
    for (const found of names.filter(name => !fields.names.has(name))) {
      const expected = [...fields.names].find(
        name => loosely(name) === loosely(found) && !names.includes(name),
      )
      if (expected === undefined) continue
      const [column] = entries.find(([{ name, isOwn }]) => !isOwn && name === found) ?? []
      const sign = column?.isJson === true || fields.kindOf(expected) !== 'text' ? ':=' : '='
      const flag = column && `--column ${quoted(`${expected}${sign}${column.header}`)}`
      yield { found, expected, flag }
    }
  }
}
