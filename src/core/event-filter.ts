// Which events a reader wants.

import type { AnyAggregate } from './aggregate.ts'
import type { EventOf } from './aggregate-types.ts'
import { GlynError } from './errors.ts'
import type { EventEnvelope } from './event.ts'
import { showValue } from './format.ts'
import { type Forgotten, forgottenEventType, type Removed, removedEventType } from './system-types.ts'

/** Names that are left out let all pass. */
export interface EventFilter {
  readonly aggregateTypes?: readonly string[]
  readonly eventTypes?: readonly string[]
}

/** The same by definition: events of these aggregates, of these types only when they are given. The compiler then knows what comes. */
export interface AggregatesFilter<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = EventOf<Definition>['type'],
> {
  /** Definitions; their `type` counts. One at least. */
  readonly aggregates: readonly Definition[]
  readonly eventTypes?: readonly Type[]
}

/** One of the two forms, and no mix of them. */
export type EitherFilter<Definition extends AnyAggregate, Type extends FilteredType<Definition>> =
  | (EventFilter & { readonly aggregates?: undefined })
  | AggregatesFilter<Definition, Type>

/** What readers get in place of an event whose data are forgotten, if their filter has its type. */
export interface ForgottenEvent {
  readonly type: 'glyn.Forgotten'
  readonly data: Forgotten
}

/** What readers get when the events of an aggregate before this one count no more, if their filter has its type. */
export interface RemovedEvent {
  readonly type: 'glyn.Removed'
  readonly data: Removed
}

/** What {@link AggregatesFilter} may name. */
export type FilteredType<Definition extends AnyAggregate> =
  | EventOf<Definition>['type']
  | ForgottenEvent['type']
  | RemovedEvent['type']

/** The events that pass an {@link AggregatesFilter}. */
export type FilteredEvents<Definition extends AnyAggregate, Type extends string> = Extract<
  EventOf<Definition> | ForgottenEvent | RemovedEvent,
  { readonly type: Type }
>

/** The definition of a reader as it is stored: its filter by names. The same object where it is so already. */
export function withNamedFilter<Reader extends object>(
  reader: Reader,
): Reader & { readonly filter?: EventFilter } {
  const { filter } = (reader ?? {}) as { readonly filter?: unknown }
  if (typeof filter !== 'object' || filter === null || !('aggregates' in filter)) return reader
  const { aggregates, ...others } = filter
  const types = (Array.isArray(aggregates) ? aggregates : []).map(
    one => (one as AnyAggregate | undefined)?.type,
  )
  if (types.length === 0 || !types.every(type => typeof type === 'string') || 'aggregateTypes' in others) {
    const found = showValue(aggregates, 80)
    const allowed =
      'a list of one aggregate at least, as defineAggregate returns it, and no aggregateTypes beside it'
    throw new GlynError('INVALID_ARGUMENT', `filter.aggregates is ${found}; allowed: ${allowed}`)
  }
  return { ...reader, filter: { aggregateTypes: types, ...others } }
}

/** What a subscription takes, beside types: one aggregate. */
export interface SubscriptionFilter extends EventFilter {
  /** Only the aggregate with this id. The filter then names one type. */
  readonly aggregateId?: string
  /** Only from this sequence on. Needs an `aggregateId`. */
  readonly fromSequence?: number
}

/** By aggregate type: names that types of events had before, and those that they have now: one as a rule, several or none after a split. */
export type RenamedTypes = ReadonlyMap<string, ReadonlyMap<string, readonly string[]>>

/** What `aggregateId` and `fromSequence` say, and not the types. */
export const isOfAggregate = (
  { aggregateId, fromSequence = 1 }: SubscriptionFilter,
  event: { readonly aggregateId: string; readonly sequence: number },
): boolean =>
  aggregateId === undefined || (event.aggregateId === aggregateId && event.sequence >= fromSequence)

/** Whether the types of a row of history pass. */
export const passesStored = (
  { aggregateTypes, eventTypes }: EventFilter,
  { aggregateType, type }: { readonly aggregateType: string; readonly type: string },
): boolean => (aggregateTypes?.includes(aggregateType) ?? true) && (eventTypes?.includes(type) ?? true)

/** The same, where a type counts as what it is called now, in the event as in the filter: either may be older than that name. */
export function passesSinceRenamed(
  filter: EventFilter,
  row: { readonly aggregateType: string; readonly type: string },
  renamed: RenamedTypes,
): boolean {
  if (passesStored(filter, row)) return true
  const { aggregateTypes, eventTypes } = filter
  const names = renamed.get(row.aggregateType)
  if (names === undefined || aggregateTypes?.includes(row.aggregateType) === false) return false
  const nowOf = (type: string): readonly string[] => names.get(type) ?? [type]
  const now = nowOf(row.type)
  return eventTypes?.some(type => nowOf(type).some(name => now.includes(name))) === true
}

/** Types of events that the filter knows by a former name, with those of now. */
export const formerNames = (
  { aggregateTypes, eventTypes = [] }: EventFilter,
  renamed: RenamedTypes,
): readonly (readonly [former: string, now: readonly string[]])[] =>
  [...renamed].flatMap(([aggregateType, names]) =>
    aggregateTypes?.includes(aggregateType) === false
      ? []
      : [...names].filter(([former]) => eventTypes.includes(former)),
  )

const noNames: RenamedTypes = new Map()

/** The same of an event as readers get it. */
export const passesFilter = (
  filter: EventFilter,
  { aggregate, type }: Pick<EventEnvelope, 'aggregate' | 'type'>,
  renamed: RenamedTypes = noNames,
): boolean => passesSinceRenamed(filter, { aggregateType: aggregate.type, type }, renamed)

/**
 * What to look for in a store, which knows events as they were written: everything that can pass the filter, and maybe more. An
 * event whose data were forgotten has another type than where it is stored. What says that they were, or that events are gone, comes always:
 * copies have to follow.
 */
export function toStoredFilter<Filter extends EventFilter>(
  filter: Filter,
  renamed: RenamedTypes = noNames,
): Filter {
  const { eventTypes, ...others } = filter
  if (eventTypes === undefined || eventTypes.includes(forgottenEventType)) return others as Filter
  const pairs = [...renamed.values()].flatMap(names => [...names])
  const current = pairs.flatMap(([before, now]) => (eventTypes.includes(before) ? now : []))
  const wanted = [...eventTypes, ...current]
  const former = pairs.flatMap(([before, now]) => (now.some(name => wanted.includes(name)) ? [before] : []))
  return { ...filter, eventTypes: [...new Set([...wanted, ...former, forgottenEventType, removedEventType])] }
}

const isListOfNames = (value: unknown): boolean =>
  Array.isArray(value) && value.length > 0 && value.every(name => typeof name === 'string')

/** What each field may be, for the program and for people. */
const fields = new Map<string, readonly [isAllowed: (value: unknown) => boolean, allowed: string]>([
  ['aggregateTypes', [isListOfNames, 'a list of one name at least']],
  ['eventTypes', [isListOfNames, 'a list of one name at least']],
  ['aggregateId', [value => typeof value === 'string' && value !== '', 'the id of one aggregate']],
  ['fromSequence', [value => Number.isSafeInteger(value) && Number(value) > 0, 'a whole number from 1 on']],
])

/** Throws INVALID_ARGUMENT that names the field. */
export function checkEventFilter(filter: SubscriptionFilter): void {
  const refuse = (found: string, allowed: string): never => {
    throw new GlynError('INVALID_ARGUMENT', `filter.${found}; allowed: ${allowed}`)
  }
  for (const [name, value] of Object.entries(filter) as [string, unknown][]) {
    const shown = `${name} is ${showValue(value, 80)}`
    const [isAllowed, allowed] =
      fields.get(name) ?? refuse(shown, `the fields ${[...fields.keys()].join(', ')}`)
    if (value !== undefined && !isAllowed(value)) refuse(shown, allowed)
  }
  const { aggregateTypes, aggregateId, fromSequence } = filter
  if (aggregateId !== undefined && aggregateTypes?.length !== 1)
    refuse(`aggregateId is ${JSON.stringify(aggregateId)}`, 'together with one aggregate type, which it has')
  if (fromSequence !== undefined && aggregateId === undefined)
    refuse(`fromSequence is ${fromSequence}`, 'together with the id of one aggregate')
}
