// Validates import records against the aggregate types and event schemas of the config directory.
import { findNearest } from '../../api/input/suggest.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { withDefaults } from '../../core/events/stored-type/with-defaults.ts'
import { describeMisfit, misfitOf } from '../../core/events/upcast.ts'
import { eventIssues } from '../../core/json/schema-issues.ts'
import { showValue } from '../../core/text/format.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import type { RecordCommand } from './read-records.ts'
import { fieldsOf, refusedFields, schemaOf } from './schema-fields.ts'

/**
 * Gives each field of an empty cell null or else an empty string, if the schema refuses its absence and accepts that. An
 * optional field stays absent. The NULL of a database is never an empty string, and takes precedence over a default.
 */
export function fillEmptyCells(
  definitions: ReadonlyMap<string, AnyAggregate>,
  record: RecordCommand,
  { isOfDatabase }: { readonly isOfDatabase: boolean },
): RecordCommand {
  const [event] = record.events
  const schema = event && schemaOf(definitions, event)
  const read = event?.data
  if (event === undefined || schema === undefined || typeof read !== 'object' || read === null) return record
  const empty = (record.columns ?? [])
    .flat()
    .filter(({ name, isOwn }) => !isOwn && !Object.hasOwn(read, name))
  if (empty.length === 0) return record
  const required = refusedFields(schema, read)
  const { notNull, withDefault, kindOf } = fieldsOf(schema)
  let missing = empty
    .map(({ name }) => name)
    .filter(name => required.has(name) || (isOfDatabase && withDefault.has(name)))
  let data = read
  for (const value of isOfDatabase ? [null] : [null, '']) {
    const tried = missing.filter(name => (value === null ? !notNull.has(name) : kindOf(name) === 'text'))
    if (tried.length === 0) continue
    const filled = (names: readonly string[]): object => ({
      ...data,
      ...Object.fromEntries(names.map(name => [name, value])),
    })
    const refused = refusedFields(schema, filled(tried))
    data = filled(tried.filter(name => !refused.has(name)))
    missing = missing.filter(name => !Object.hasOwn(data, name))
  }
  return { ...record, events: [{ ...event, data }] }
}

/** A record is a new event, so it is stored with the defaults of its schema. */
export function addDefaults(
  definitions: ReadonlyMap<string, AnyAggregate>,
  record: RecordCommand,
): RecordCommand {
  const events = record.events.map(event => {
    const definition = definitions.get(event.aggregate.type)
    return definition === undefined ? event : { ...event, data: withDefaults(definition, event) }
  })
  return { ...record, events }
}

/** Returns a sentence about the first cell of a table's row that the schema refuses, with its remedy. */
export function explainCell(
  definitions: ReadonlyMap<string, AnyAggregate>,
  { events: [event], entries, columns }: RecordCommand,
): string | undefined {
  const schema = event && schemaOf(definitions, event)
  const [name] = schema === undefined ? [] : refusedFields(schema, event?.data).keys()
  if (name === undefined || columns === undefined) return undefined
  const [field, cell] = entries.find(([one]) => !one.isOwn && one.name === name) ?? []
  if (field === undefined) {
    if (Object.hasOwn(Object(event?.data), name)) return undefined
    return columns.flat().some(one => !one.isOwn && one.name === name)
      ? `The cell of ${name} is empty. Fill it, or make the field optional in the schema`
      : `No column holds ${name}. Name one with --column ${quoted(`${name}=<header>`)}`
  }
  const mayBeJson = !field.isJson && /^\s*(?:-?[\d.,]+\s*$|true\s*$|false\s*$|[[{])/i.test(String(cell))
  const asJson = mayBeJson ? `, or read it as JSON with --column ${quoted(`${name}:=${field.header}`)}` : ''
  return `The cell of ${field.header} is ${showValue(cell)}. Correct it${asJson}`
}

/**
 * Returns what is wrong with an event, or null. If a node checks the event too, an undefined type passes unless it looks
 * like a typo, because that node may have other files. Throws AGGREGATE_FAILED if a schema fails.
 */
export function findFault(
  definitions: ReadonlyMap<string, AnyAggregate>,
  { aggregate, type, version, data }: Pick<EventEnvelope, 'aggregate' | 'type' | 'version' | 'data'>,
  isOnlyCheck: boolean,
): string | null {
  const definition = definitions.get(aggregate.type)
  if (definition === undefined) {
    const hint = meant(aggregate.type, [...definitions.keys()])
    return hint === '' && !(isOnlyCheck && definitions.size > 0)
      ? null
      : `no file defines the aggregate type ${aggregate.type}${hint}`
  }
  const { events: known, eventSchemas = {} } = definition
  if (misfitOf(definition, { type, version }) !== null)
    return `${aggregate.type}: ${describeMisfit(definition, { type, version })}${meant(type, known ?? [])}`
  const hint = Object.hasOwn(eventSchemas, type) ? '' : meant(type, Object.keys(eventSchemas))
  if (known === undefined && hint !== '') return `${aggregate.type} has no schema for ${type}${hint}`
  const issues = eventIssues(definition, { type, version, data })
  if (issues === null) return null
  const fields = typeof data === 'object' && data !== null ? Object.keys(data).join(', ') : typeof data
  return `${type} has invalid data: ${issues}; it has: ${fields}`
}

function meant(found: string, known: readonly string[]): string {
  const nearest = findNearest(found, known)
  return nearest === null ? '' : `; did you mean ${nearest}?`
}
