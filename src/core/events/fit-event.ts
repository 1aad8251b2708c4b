// Decides whether an event fits its declaration. Aggregates, readers, appends and the release gate all ask here, and no
// application code receives an event that does not fit.
//
// A misfit has an unknown type or version, an upcaster that fails, or data outside the type that `stored-type/` reads from
// its schema. An event that only breaks a limit, or has a spare field, fits.
import type { AnyAggregate } from '../aggregate/aggregate.ts'
import { personalAfterUpcast } from '../aggregate/personal.ts'
import { replayed } from '../code/replayed.ts'
import { GlynError, hasCode, messageOf } from '../errors.ts'
import { stringifyStored } from '../json/deep-json.ts'
import type { DomainEvent } from './event.ts'
import { type EventFilter, passesSinceRenamed, type RenamedTypes } from './event-filter.ts'
import type { RecordedEvent, StoredEvent } from './record.ts'
import { parseErased, parseSealed } from './sealed-data.ts'
import { type FieldFault, findMisfit, type MisfitField } from './stored-type/find-misfit.ts'
import { typeOf } from './stored-type/type-of.ts'
import { describeMisfit, isCurrent, type Misfit, misfitOf, upcastEvent } from './upcast.ts'

const faultTexts: Readonly<Record<FieldFault, string>> = {
  missing: 'is missing',
  'missing-default': 'is missing, and its default applies only when an event is written',
  'other-type': 'has another type',
  'other-value': 'has a value that its schema does not list',
  'no-option': 'fits no option of its union',
}

/**
 * Returns the event as the aggregate declares it: upcast, and split into its parts. Throws AGGREGATE_FAILED with
 * `details: { misfit }`. The message has no values, because they may be personal data.
 */
export function fitEvent(
  aggregate: AnyAggregate,
  event: Required<DomainEvent>,
): readonly Required<DomainEvent>[] {
  const parts = upcastEvent(aggregate, event)
  const { eventSchemas } = aggregate
  if (eventSchemas === undefined) return parts
  for (const part of parts) {
    const schema = Object.hasOwn(eventSchemas, part.type) ? eventSchemas[part.type] : undefined
    if (schema === undefined) continue
    let field: MisfitField | undefined
    try {
      field = findMisfit(typeOf(schema), part.data)
    } catch (cause) {
      throw invalidData(aggregate, event, part, messageOf(cause))
    }
    if (field === undefined) continue
    const name = field.path.length === 0 ? 'the data' : `the field ${field.path.map(String).join('.')}`
    throw invalidData(aggregate, event, part, `${name} ${faultTexts[field.fault]}`, field)
  }
  return parts
}

function invalidData(
  aggregate: AnyAggregate,
  stored: Required<DomainEvent>,
  part: Required<DomainEvent>,
  why: string,
  field?: MisfitField,
): GlynError {
  const upcast = part === stored ? '' : `, upcast to ${part.type} v${part.version},`
  const text = `${aggregate.type}: ${stored.type} v${stored.version}${upcast} does not fit its schema: ${why}`
  return new GlynError('AGGREGATE_FAILED', text, {
    details: { misfit: 'invalid-data' satisfies Misfit, ...field },
  })
}

/** Whether the event certainly fits as it is stored, so that no code of the aggregate has to run. */
export const fitsUnread = (aggregate: AnyAggregate, event: Omit<RecordedEvent, 'data'>): boolean =>
  aggregate.eventSchemas?.[event.type] === undefined &&
  isCurrent(aggregate, event) &&
  misfitOf(aggregate, event) === null

/** Like {@link fitEvent}, but upcasters get the time and the random numbers of the stored event. */
export const fitStored = (
  aggregate: AnyAggregate,
  row: StoredEvent,
  event: Required<DomainEvent> = { type: row.type, version: row.version, data: JSON.parse(row.data) },
): readonly Required<DomainEvent>[] =>
  isCurrent(aggregate, row) ? fitEvent(aggregate, event) : replayed(row, () => fitEvent(aggregate, event))

/** Like {@link fitStored}, with rows. Returns the same row if nothing changes. */
export function fitRow(aggregate: AnyAggregate, row: StoredEvent): readonly StoredEvent[] {
  if (fitsUnread(aggregate, row)) return [row]
  const stored = { type: row.type, version: row.version, data: JSON.parse(row.data) as unknown }
  const events = fitStored(aggregate, row, stored)
  if (events[0] === stored) return [row]
  return events.map((event, index) => ({
    ...row,
    type: event.type,
    version: event.version,
    data: stringifyStored(event.data ?? null),
    ...(row.personal && { personal: personalAfterUpcast(aggregate, event, row.personal) }),
    ...(events.length === 1 ? {} : { part: index + 1 }),
  }))
}

/** Returns why a reader with this filter must not pass the row, or undefined if it fits or is outside the filter. */
export const misfitFor = (
  filter: EventFilter,
  row: StoredEvent,
  renamed?: RenamedTypes,
): string | undefined =>
  row.misfit !== undefined && passesSinceRenamed(filter, row, renamed) ? row.misfit : undefined

/** Returns what to change in the aggregate's file, so that it can read the event. */
export function remedyFor(misfit: Misfit, aggregateType: string, eventType: string): string {
  switch (misfit) {
    case 'unknown-version':
      return `the file of ${aggregateType} is older than its history. Deploy the newer file or its upcast chain`
    case 'unknown-type':
      return `add the event to the file of ${aggregateType} (events, apply), or declare its new name there with upcast: { ${eventType}: { to: '…' } }, or deploy the newer file`
    case 'invalid-data':
      return `add a step that converts the stored data to the file of ${aggregateType}: upcast: { ${eventType}: [data => ({ … })] }`
    case 'upcast-failed':
    case 'apply-failed':
      return `correct the file of ${aggregateType}`
  }
}

/** Returns the kind of misfit for an error of {@link fitEvent}. A call that was stopped has no details. */
export const misfitIn = (error: unknown): Misfit =>
  (hasCode(error, 'AGGREGATE_FAILED') && (error.details as { misfit?: Misfit } | undefined)?.misfit) ||
  'upcast-failed'

/** Returns the field at fault for an error of {@link fitEvent}, if it has one. */
export const misfitFieldIn = (error: unknown): Partial<MisfitField> =>
  (hasCode(error, 'AGGREGATE_FAILED') && (error.details as Partial<MisfitField> | undefined)) || {}

/** Like {@link remedyFor}, for an error of {@link fitEvent} at this row. */
export function remedyForError(error: unknown, { aggregateType, type }: StoredEvent): string {
  const remedy = remedyFor(misfitIn(error), aggregateType, type)
  if (misfitFieldIn(error).fault !== 'missing-default') return remedy
  return `${remedy}. Or, if your code can do without the field, write .optional() in place of its default in the event's schema`
}

/**
 * Returns why an event that is about to be stored would be a misfit, or null if it fits. Of encrypted data, only the type
 * and the version are checked.
 */
export function whyMisfit(aggregate: AnyAggregate, { type, version, data }: RecordedEvent): string | null {
  if (misfitOf(aggregate, { type, version }) !== null)
    return `${aggregate.type}: ${describeMisfit(aggregate, { type, version })}`
  if (parseSealed(data) !== undefined) return null
  try {
    fitEvent(aggregate, { type, version, data: JSON.parse(parseErased(data)?.rest ?? data) as unknown })
    return null
  } catch (error) {
    if (hasCode(error, 'AGGREGATE_FAILED')) return error.message
    throw error
  }
}
