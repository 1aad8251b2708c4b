// Finds the personal values of a stored event that destroying a key would not erase, because they are stored as plain text.
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { type FieldValue, personalValues, unclassifiedFields } from '../../core/aggregate/personal.ts'
import type { DomainEvent } from '../../core/events/event.ts'
import { fitStored } from '../../core/events/fit-event.ts'
import { hasFields, wholeData } from '../../core/events/personal-fields.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { SealedText } from '../../core/events/sealed-data.ts'
import { isCurrent } from '../../core/events/upcast.ts'

/** A shorter string may be part of an unrelated one by chance. */
const charactersMin = 3

/** Returns the event in its newest form. One that does not fit can only be judged as it is stored. */
function newestForms(aggregate: AnyAggregate, row: StoredEvent): readonly DomainEvent[] {
  const stored = { type: row.type, version: row.version, data: JSON.parse(row.data) as unknown }
  if (isCurrent(aggregate, row)) return [stored]
  try {
    const parts = fitStored(aggregate, row)
    return parts.length === 0 ? [stored] : parts
  } catch {
    return [stored]
  }
}

const pathsOf = (values: readonly FieldValue[]): readonly string[] =>
  values.map(({ path }) => path || wholeData)

/** For an unencrypted event, returns the fields that are personal, and those that would need a rule if it has a subject. */
export function fieldsInPlainEvent(aggregate: AnyAggregate, row: StoredEvent) {
  const events = newestForms(aggregate, row)
  return {
    personal: events.flatMap(event => pathsOf(personalValues(aggregate, event))),
    unclassified: events.flatMap(event => unclassifiedFields(aggregate, event)),
  }
}

/** For an encrypted event, returns the fields that were kept when it was written, and are personal now. It needs no key. */
export function keptPersonalFields(
  aggregate: AnyAggregate,
  row: StoredEvent,
  { rest, restAs, personal = [], kept = [] }: SealedText,
): readonly string[] {
  if (rest === undefined) return []
  const erased = { ...row, ...restAs, data: rest }
  const wasKept = (path: string): boolean =>
    (!personal.includes(wholeData) && !personal.some(field => isWithin(path, field))) ||
    kept.some(keptPath => isWithin(path, keptPath))
  const stored = leavesOf(JSON.parse(rest), '')
  const keptLeaves = stored.filter(({ path }) => wasKept(path))
  if (keptLeaves.length === 0) return []
  // An upcaster may have moved a kept string to a personal field of another name.
  const wasMoved = ({ value }: Leaf): boolean =>
    typeof value === 'string' &&
    !stored.some(one => one.value === value && !keptLeaves.includes(one)) &&
    keptLeaves.some(
      one => typeof one.value === 'string' && one.value.length >= charactersMin && value.includes(one.value),
    )
  const isExposed = ({ path, value }: FieldValue): boolean =>
    keptLeaves.some(one => isWithin(one.path, path)) ||
    (!isCurrent(aggregate, erased) && leavesOf(value, path).some(wasMoved))
  return newestForms(aggregate, erased).flatMap(event =>
    pathsOf(personalValues(aggregate, event).filter(isExposed)),
  )
}

type Leaf = Pick<FieldValue, 'path' | 'value'>

function leavesOf(value: unknown, path: string): readonly Leaf[] {
  if (Array.isArray(value)) return value.flatMap(item => leavesOf(item, path))
  if (!hasFields(value)) return value === null ? [] : [{ path, value }]
  return Object.entries(value).flatMap(([name, inner]) => leavesOf(inner, path ? `${path}.${name}` : name))
}

const isWithin = (path: string, outer: string): boolean =>
  outer === '' || path === outer || path.startsWith(`${outer}.`)
