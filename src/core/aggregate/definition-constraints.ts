// The parameter types of `defineAggregate`: the shapes that the compiler infers from, and the mistakes that it reports.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { DomainEvent, ErasedMark, ReceivedEvent } from '../events/event.ts'
import type { EventRename, EventSplit, Upcasts } from '../events/upcast-chains.ts'
import type { Retention } from '../history/retention.ts'
import type { JsonForm, UnlessJson } from '../json/json-form.ts'
import type { Command, CommandContext } from './command.ts'
import type { Aggregate, AnyAggregate, Decision } from './definition.ts'
import type { NamedEvents } from './inferred-events.ts'
import type { UnlessState } from './inferred-state.ts'
import type { Personal } from './personal-types.ts'

/**
 * The shape from which types are inferred. `Result`, `Next` and `Erased` are the results of `handle`, `apply` and
 * `forgotten`. `Known` is what `apply` accepts, which may include event types that are no longer written.
 */
export interface Inferred<
  State,
  Cmd extends Command,
  Result,
  Known extends DomainEvent,
  Next,
  Erased,
  Upcasters extends Upcasts,
  Claim extends readonly string[],
  Grouped extends boolean | string,
  Listing,
  Retained extends string,
  Subject extends string | undefined,
  Rules,
> extends Pick<AnyAggregate, 'type' | 'frozenState' | 'snapshotEvery' | 'claimsOnce'> {
  readonly grouped?: Grouped
  readonly emptyState: State
  handle(state: State, command: Cmd, context: CommandContext): Result | NamedEvents
  apply(state: State, event: Known & ErasedMark): Next
  forgotten?(state: State, eventType: Known['type']): Erased
  readonly upcast?: Upcasters
  claims?(state: State, aggregateId: string): Claim
  subject?(event: Known, aggregateId: string, state: NoInfer<State>): Subject
  /** The check waits for the result of `handle`. If it failed earlier, the compiler would also blame the functions. */
  readonly personal?: Rules & NoInfer<[Result] extends [never] ? unknown : Personal<Known>>
  /** The names have type parameters of their own, so that they do not override the types inferred from `handle`. */
  readonly events?: Listing
  readonly eventSchemas?: { readonly [type: string]: StandardSchemaV1 }
  readonly ends?: Retention<Retained>
  readonly carry?: Retention<Retained>
}

/**
 * Catches a misspelt name in `events`: the list lacks a known type and has an unknown one. An unknown type alone is
 * valid, because the history may contain events that are no longer written.
 */
export type Lists<Known extends DomainEvent, Listed> = [Exclude<Listed, Known['type']>] extends [never]
  ? unknown
  : [Exclude<Known['type'], Listed | `glyn.${string}`>] extends [never]
    ? unknown
    : { readonly events: readonly Known['type'][] }

/** Without a schema that converts it, `handle` receives a command in its JSON form, and must declare that. */
export type Receives<Cmd, Call> = UnlessJson<
  Cmd,
  Call,
  | { readonly commands: object }
  | { readonly handle: (state: never, command: JsonForm<Cmd>, context: never) => unknown }
>

/** The event types that have an upcaster chain and were not renamed or split. It is `never` if nothing was inferred. */
type Chained<Upcasters extends Upcasts> = string extends keyof Upcasters
  ? never
  : {
      readonly [Type in keyof Upcasters]: Upcasters[Type] extends EventRename | EventSplit ? never : Type
    }[keyof Upcasters]

/**
 * Requires that each chain belongs to an event that `apply` knows, since any other would be unused. Skipped if no
 * events are known.
 */
export type Upcasting<Known extends DomainEvent, Upcasters extends Upcasts> = [Known] extends [never]
  ? unknown
  : [Chained<Upcasters>] extends [Known['type']]
    ? unknown
    : {
        readonly upcast: {
          readonly [Type in Exclude<Chained<Upcasters>, Known['type']>]: EventRename | EventSplit
        }
      }

/** What `handle` may return. The type parameters keep the literal types of event names and codes. */
export type Returned<Type extends string, Code extends string> =
  Decision<DomainEvent<Type>, Code> | readonly unknown[]

/** Requires that `apply` and `forgotten` return a state. */
export type ReturnsState<State, Next, Erased> = UnlessState<
  State,
  Next,
  { apply(...parameters: never): State }
> &
  UnlessState<State, Erased, { forgotten(...parameters: never): State }> &
  NoInfer<Whole<State | Next | Erased>>

/**
 * Requires that `apply` accepts every event that `handle` returns, in the form in which it arrives. That cannot be
 * checked if the compiler has widened an event's type to `string`.
 */
export type Applies<State, Yielded extends DomainEvent, Known> = [JsonForm<Yielded>] extends [Known]
  ? unknown
  : [string, Known] extends [Yielded['type'], JsonForm<Yielded>]
    ? unknown
    : { readonly apply: (state: State, event: NoInfer<JsonForm<Yielded>>) => State }

/**
 * Catches a `switch` in `apply` that misses an event and so returns undefined. An undefined state is allowed only if
 * `emptyState` is undefined too. Without `strictNullChecks`, the node reports the mistake at run time.
 */
type Whole<State> = unknown extends State
  ? unknown
  : undefined extends 0
    ? unknown
    : undefined extends State
      ? { readonly emptyState: undefined | 'apply returns undefined for an event; allowed: the next state' }
      : unknown

/** Always `unknown`. It lets an annotation of `apply` decide the event types, which `ReceivedEvent` would obscure. */
type InfersFromApply<State, Event, Call> = [Call] extends [never]
  ? { apply(state: State, event: Event & ErasedMark): State }
  : unknown

/** The shape of a definition whose types are passed as type arguments. */
export type Declared<
  State,
  Cmd extends Command,
  Event extends DomainEvent,
  Code extends string,
  Upcasters extends Upcasts,
> = Omit<Aggregate<State, Cmd, Event, Code>, 'handle' | 'personal'> & {
  readonly personal?: NoInfer<Personal<ReceivedEvent<Event>>>
  handle(state: State, command: Cmd, context: CommandContext): Decision<Event, Code>
} & { readonly upcast?: Upcasters } & Upcasting<Event, Upcasters> &
  InfersFromApply<State, Event, Upcasters> &
  Receives<Cmd, Upcasters> &
  Whole<State>

export type WithRetention = { readonly ends: object } | { readonly carry: object }
export type WithSubject = { readonly subject: object }

/** Requires that the stored form of each event that `handle` returns is one of `Allowed`. */
export type Writes<Yielded, Allowed> = [JsonForm<Yielded>] extends [Allowed]
  ? unknown
  : NoInfer<{ handle(...parameters: never): Decision<Allowed> }>
