// The types of an aggregate's `personal`, which classifies each field of the events that have a subject.
import type { DomainEvent } from '../events/event.ts'

/** Returns the value that replaces a personal one after an erasure. Equal values in one aggregate get the same token. */
export type StandIn<Value = unknown> = (token: string) => Value

/** Keeps a value, replaces it, or has a rule for each field of an object, or of each item in a list. */
export type Rule<Value = unknown> = 'keep' | StandIn<Value> | { readonly [field: string]: Rule<Value> }

export interface PersonalRules<Value = unknown> {
  readonly [eventType: string]: Rule<Value> | undefined
}

/** The compiler types `() => 'unknown'` before it knows the events. These literals keep it from widening the result. */
export type LiteralRules = PersonalRules<Literal>
type Literal =
  '' | 0 | boolean | null | undefined | [] | Literal[] | { [name: string]: Literal } | NonNullable<unknown>

/** `personal` for these events. Each listed event type must classify all of its fields. */
export type Personal<Event extends DomainEvent> = string extends Event['type']
  ? PersonalRules
  : { readonly [Type in Event['type']]?: RulesFor<DataOf<Event, Type>> }

type DataOf<Event, Type> = Event extends DomainEvent
  ? Type extends Event['type']
    ? Event['data']
    : never
  : never

/** `'keep'` is no rule for data with fields, because it would also keep a new one. */
type RulesFor<Data> = unknown extends Data
  ? Rule
  : [Exclude<Extract<Data, object>, readonly unknown[]>] extends [never]
    ? RuleFor<Data> | Record<string, never>
    : StandIn<Data> | FieldRules<Extract<ItemOf<Data>, object>>

type RuleFor<Value> = unknown extends Value
  ? Rule
  : 'keep' | StandIn<Value> | NestedRules<NonNullable<ItemOf<Value>>>

type NestedRules<Item> = [Item] extends [object] ? FieldRules<Item> : never

type FieldRules<Item> = { readonly [Name in NameIn<Item>]: RuleFor<ValueIn<Item, Name>> } & {
  readonly [Name in Exclude<AnyNameIn<Item>, NameIn<Item>>]?: Rule
}

/** The depth is limited, because a type may be a list of itself. */
type ItemOf<Value, Depth extends unknown[] = []> = Value extends readonly (infer Item)[]
  ? Depth['length'] extends 4
    ? unknown
    : ItemOf<Item, [...Depth, 0]>
  : Value

// The data of one event type may be a union, whose members have different fields.
type AnyNameIn<Data> = Data extends unknown ? keyof Data : never
type ValueIn<Data, Name> = Data extends unknown ? Data[Name & keyof Data] : never

/** If `handle` returns several object literals, the compiler gives each the fields of the others, as `name?: undefined`. */
type NameIn<Data> = Data extends unknown
  ? keyof { [Name in keyof Data as [Data[Name]] extends [undefined] ? never : Name]: 0 }
  : never

/** The top-level fields that have or contain a stand-in, by event type. `'*'` stands for the whole data. */
export type PersonalNames<Rules> = string extends keyof Rules
  ? unknown
  : { readonly [Type in keyof Rules]: NamesWithStandIn<Rules[Type]> }

type NamesWithStandIn<Rules> = Rules extends StandIn
  ? '*'
  : Rules extends object
    ? { [Name in keyof Rules]: [NamesWithStandIn<Rules[Name]>] extends [never] ? never : Name }[keyof Rules]
    : never

/** Removes the fields in `Names`, a result of {@link PersonalNames}, from each event. */
export type WithoutPersonal<Event, Names> = Event extends DomainEvent
  ? Event['type'] extends keyof Names
    ? Omit<Event, 'data'> & { readonly data: Without<Event['data'], Names[Event['type']]> }
    : Event
  : never

type Without<Data, Name> = [Name] extends [never]
  ? Data
  : '*' extends Name
    ? unknown
    : Data extends object
      ? Omit<Data, Name & PropertyKey>
      : Data

/** Requires `personal` if there is a `subject`. `Rules` is still its default if the compiler has found no `personal`. */
export type NeedsPersonal<Subject, Rules> = [Subject] extends [never]
  ? unknown
  : (<Probe>() => Probe extends Rules ? 1 : 2) extends <Probe>() => Probe extends LiteralRules ? 1 : 2
    ? { readonly personal: object }
    : unknown
