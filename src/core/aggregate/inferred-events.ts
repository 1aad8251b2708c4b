// Infers an aggregate's events and rejection codes from the result of `handle`.
import type { DomainEvent } from '../events/event.ts'
import type { IfTrue } from '../json/json-form.ts'

/** Any string. Where this type is expected, the compiler does not widen a literal to `string`. */
type Name = (string & {}) | ''

/**
 * Keeps the `type` of an event literal in a callback, as in `days.map(day => ({ type: 'Taken', … }))`, which the
 * constraint of a type parameter does not reach. The compiler would not infer from a result that it matches with
 * `DomainEvent` or an array type here, so both have types of their own.
 */
export type NamedEvents = NamedEvent | NamedEventList
interface NamedEvent extends DomainEvent<Name> {}
interface NamedEventList extends ReadonlyArray<NamedEvent> {}

/**
 * The events in a result of `handle`. The result is inferred as a whole and taken apart here, because the compiler picks
 * only one of several lists when it infers their element type.
 */
export type EventsIn<Result> = Result extends readonly (infer Item)[]
  ? AsEvent<Item>
  : Result extends { readonly rejected: true }
    ? never
    : AsEvent<Result>

/**
 * Like `EventsIn`, unless the events are a type parameter of a function that builds definitions. `apply` then gets a type
 * that is assignable to that parameter. `Call` is another type parameter, which postpones the decision until a call.
 */
export type ResolvedEventsIn<Result, Call> = IfTrue<
  EventsIn<Result> extends unknown ? true : never,
  EventsIn<Result>,
  Extract<Result, DomainEvent>,
  Call
>

/** The rejection codes in a result of `handle`. */
export type CodesIn<Result> = Result extends {
  readonly rejected: true
  readonly code: infer Code extends string
}
  ? Code
  : never

/** The type of a list still has its falsy items after `filter(Boolean)`. Any other item may be any event. */
type AsEvent<Item> =
  Item extends DomainEvent<infer Type>
    ? IfTrue<IsUnion<Type>, OnePerType<Item, Type>, Item, Item>
    : Item extends false | 0 | '' | null | undefined
      ? never
      : DomainEvent

type IsUnion<Type, Whole = Type> = Type extends unknown ? ([Whole] extends [Type] ? never : true) : never

/** Turns `{ type: 'A' | 'B' }` into `{ type: 'A' } | { type: 'B' }`, so that each can be selected or ruled out. */
export type OnePerType<Event extends DomainEvent, Type> = Type extends unknown
  ? Extract<{ [Field in keyof Event]: Field extends 'type' ? Type : Event[Field] }, DomainEvent>
  : never
