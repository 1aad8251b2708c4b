// Aggregates: a type, an empty state, `handle` that decides and `apply` that remembers.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { checkEventSchemas, checkSynchronous, inWords } from './check-definition.ts'
import type { Command, CommandContext } from './command.ts'
import { GlynError } from './errors.ts'
import type { DomainEvent } from './event.ts'
import { checkRetentions, type Retention } from './retention.ts'
import { isSystemType, systemPrefix } from './system-types.ts'
import {
  checkChains,
  type EventRename,
  type EventSplit,
  type UpcastChain,
  type Upcasts,
} from './upcast-chains.ts'

export type { EventRename, EventSplit, Upcast, UpcastChain, Upcasts } from './upcast-chains.ts'

/** The domain says no. A value, made with {@link reject}, never thrown. */
export interface Rejection<Code extends string = string> {
  readonly rejected: true
  readonly code: Code
  readonly message: string
  readonly details?: unknown
}

/**
 * Says no to a command: `return reject('insufficient_funds', 'balance is 3, asked for 5', { balance: 3 })`. The code is for
 * programs and part of the aggregate's type; the message is for people; `details` are JSON.
 */
export function reject<const Code extends string>(
  code: Code,
  message: string,
  details?: unknown,
): Rejection<Code> {
  return details === undefined
    ? { rejected: true, code, message }
    : { rejected: true, code, message, details }
}

/** What `handle` returns: one event, several, none (`[]`), or a no. */
export type Decision<Event, Code extends string = string> = Event | readonly Event[] | Rejection<Code>

/**
 * A type of aggregate. `Cmd` is what `handle` is given and `Sent` what a caller sends: they differ where a schema changes
 * what it checks (a default, a trimmed text). `Code` are the codes of its rejections.
 */
export interface Aggregate<
  State,
  Cmd extends Command = Command,
  Event extends DomainEvent = DomainEvent,
  Code extends string = string,
  Sent extends Command = Cmd,
> {
  /** Letters, digits, `_`, `.` and `-`, beginning with a letter; 128 at most. */
  readonly type: string
  /** The state before any event. JSON. */
  readonly emptyState: State
  /** Decides. Pure: same state, command and context, same answer. A node always gives a context. */
  handle(state: State, command: Cmd, context?: CommandContext): Decision<Event, Code>
  /** Remembers. Pure: returns the next state and leaves the given one as it is. */
  apply(state: State, event: Event): State
  /** A snapshot after every so many events; none when left out. A positive integer. */
  readonly snapshotEvery?: number
  /**
   * Aggregates whose ids begin with the same key before a slash (`course-7/seat-12`) are a group, with those of other grouped types: `handle`
   * may change several of them at once, see `group` in its context. Fixed with the first event of the type.
   */
  readonly grouped?: boolean
  /** Schemas by command type. When given, other command types are refused before they reach `handle`. */
  readonly commands?: { readonly [Type in Cmd['type']]?: StandardSchemaV1 }
  /**
   * The chain of each type of event whose schema has changed, without a gap. New events are written with the version that
   * the chain ends at, 1 without a chain. Of a type that was renamed, under its former name: `{ to: 'MemberRegistered' }`.
   * Of one that has become several: `{ into: ['Paid', 'Shipped'], split: data => […] }`.
   */
  readonly upcast?: { readonly [Type in Event['type']]?: UpcastChain | EventRename | EventSplit } & Upcasts
  /**
   * All types of events that `apply` knows. When given, an event of another type is a mistake: in `handle`, and in the history.
   * Without it nobody notices one.
   */
  readonly events?: readonly Event['type'][]
  /**
   * Schemas by event type, in its newest version. What `handle` yields must pass, and `import --check --records` asks them, too. They change nothing,
   * and nothing that is stored is refused.
   */
  readonly eventSchemas?: { readonly [Type in Event['type']]?: StandardSchemaV1 }
  /** For the compiler only; never there at run time. */
  readonly '~types'?: { readonly sent: Sent } | undefined
  /**
   * Whom the data of an event are about: they are stored encrypted with a key of this subject, and can be forgotten with it.
   * Undefined: they rest as they are. Pure. A name of 1 to 256 bytes, best one that says nothing: `customer-4711`.
   */
  subject?(event: Event, aggregateId: string): string | undefined
  /** In place of `apply`, for an event of this type whose data are forgotten. When left out, it is passed over. Pure. */
  forgotten?(state: State, eventType: Event['type']): State
  /**
   * What an aggregate in this state holds as the only one in the cluster: `({ email }) => [`email:${email}`]`. A command after which it would
   * hold what another aggregate holds is rejected with the code `claimed`. Pure.
   */
  claims?(state: State, aggregateId: string): readonly string[]
  /**
   * With `claims`: a command after which their list has a text more than once is rejected with the code `claimed`, too, such as the booking of
   * an hour that the same patient has booked already. Otherwise an aggregate may take again what it holds.
   */
  readonly claimsOnce?: boolean
  /**
   * An aggregate whose last command has yielded one of these events has ended. After `keepFor` all its events are removed, and it takes no more
   * commands. Every query that reads the type has to say `needsEnded: false`.
   */
  readonly ends?: Retention<Event['type']>
  /**
   * Closes the books: each of these events sets the whole state, so that `apply` needs nothing of what came before its command. That is removed
   * after `keepFor`, and the aggregate goes on. Every query that reads the type has to say `needsEnded: false`.
   */
  readonly carry?: Retention<Event['type']>
}

/** Any aggregate: every definition can be given where this is asked for. */
export type AnyAggregate = Aggregate<unknown>

/** Schemas by command type, as `commands` of an aggregate has them. */
export interface CommandSchemas {
  readonly [type: string]: StandardSchemaV1
}

/** The commands that schemas let through, as `handle` gets them. */
export type CheckedCommand<Schemas extends CommandSchemas> = {
  readonly [Type in keyof Schemas & string]: {
    readonly type: Type
    readonly data: StandardSchemaV1.InferOutput<Schemas[Type]>
  }
}[keyof Schemas & string]

/** The commands that schemas accept, as callers send them. */
export type SentCommand<Schemas extends CommandSchemas> = {
  readonly [Type in keyof Schemas & string]: {
    readonly type: Type
    readonly data: StandardSchemaV1.InferInput<Schemas[Type]>
  }
}[keyof Schemas & string]

/**
 * What is inferred from: `One` event alone, `Many` in a list, and those that `apply` says it knows, which may be more: events
 * of former days.
 */
interface Inferred<
  State,
  Cmd extends Command,
  One,
  Many extends DomainEvent,
  Known extends DomainEvent,
  Code extends string,
  Given extends Upcasts,
  Claim extends string,
  Grouped extends boolean,
> extends Pick<
    Aggregate<State, Cmd, Known, Code>,
    'type' | 'snapshotEvery' | 'subject' | 'forgotten' | 'claimsOnce'
  > {
  readonly grouped?: Grouped
  readonly emptyState: State
  handle(state: State, command: Cmd, context: CommandContext): One | readonly Many[] | Rejection<Code>
  apply(state: State, event: Known): State
  readonly upcast?: Given
  claims?(state: State, aggregateId: string): readonly Claim[]
  /** Texts: as types they would take the place of those that are inferred from handle. */
  readonly events?: readonly string[]
  readonly eventSchemas?: { readonly [type: string]: StandardSchemaV1 }
  readonly ends?: Retention
  readonly carry?: Retention
}

/** An aggregate with `claims` rejects commands with a code of its own, and a grouped one with those of the others that it asks. */
type CodeWith<Code extends string, Claim, Grouped> =
  | Code
  | ([Claim] extends [never] ? never : 'claimed')
  | (Grouped extends true ? string & {} : never)

/** The types whose events have a chain, and no other name. Where nothing was inferred there are none. */
type Chained<Given extends Upcasts> = string extends keyof Given
  ? never
  : {
      readonly [Type in keyof Given]: Given[Type] extends EventRename | EventSplit ? never : Type
    }[keyof Given]

/** A chain is of an event that `apply` knows; of another one nobody would ever use it. Where no event is known nothing can be said. */
type Upcasting<Known extends DomainEvent, Given extends Upcasts> = [Known] extends [never]
  ? unknown
  : [Chained<Given>] extends [Known['type']]
    ? unknown
    : {
        readonly upcast: {
          readonly [Type in Exclude<Chained<Given>, Known['type']>]: EventRename | EventSplit
        }
      }

/** Where `handle` yields lists only, the compiler takes the list for the one event too. */
type Alone<One> = Exclude<One, readonly unknown[]>

/** `apply` has to know every event that `handle` yields. */
type Applies<State, Yielded, Known> = [Yielded] extends [Known]
  ? unknown
  : { readonly apply: (state: State, event: Yielded) => State }

/**
 * A `switch` in `apply` that forgets an event returns undefined, and the state would be that or another. Only where it is so
 * before any event is it meant. Who compiles without `strictNullChecks` is told by the node.
 */
type Whole<State> = unknown extends State
  ? unknown
  : undefined extends 0
    ? unknown
    : undefined extends State
      ? { readonly emptyState: undefined | 'apply returns undefined for an event; allowed: the next state' }
      : unknown

/**
 * The same type. Where a definition is written in place, as in `aggregates: [defineAggregate({ … })]`, the compiler also infers from what is
 * asked for there, which is any event. It cannot look through this one, so only the definition counts.
 */
type Found<Event extends DomainEvent> = [Event] extends [infer Same extends DomainEvent] ? Same : never

/**
 * Checks the definition and returns it, typed. Commands come from the schemas in `commands`, or else from the second
 * parameter of `handle`; events from what `handle` returns, or from the second parameter of `apply`; the state from
 * `emptyState`, `handle` and `apply`; the codes of rejections from `reject(…)` in `handle`. Type arguments
 * `<State, Command, Event, Code>` say the same by hand. Throws INVALID_ARGUMENT that names the field, and
 * NON_POSITIVE_ARGUMENT for `snapshotEvery`.
 */
export function defineAggregate<
  const Schemas extends CommandSchemas,
  State,
  Type extends string,
  Kind extends string,
  One extends DomainEvent<Type> | readonly unknown[] = never,
  Many extends DomainEvent<Kind> = never,
  Known extends DomainEvent = Alone<One> | Many,
  Code extends string = never,
  const Given extends Upcasts = Upcasts,
  Claim extends string = never,
  Grouped extends boolean = false,
>(
  definition: Inferred<State, CheckedCommand<Schemas>, One, Many, Known, Code, Given, Claim, Grouped> & {
    readonly commands: Schemas
  } & Upcasting<Known, Given> &
    Applies<State, Alone<One> | Many, Known> &
    Whole<State>,
): Aggregate<
  State,
  CheckedCommand<Schemas>,
  Found<Known>,
  CodeWith<Code, Claim, Grouped>,
  SentCommand<Schemas>
>
export function defineAggregate<
  State,
  Cmd extends Command,
  Type extends string,
  Kind extends string,
  One extends DomainEvent<Type> | readonly unknown[] = never,
  Many extends DomainEvent<Kind> = never,
  Known extends DomainEvent = Alone<One> | Many,
  Code extends string = never,
  const Given extends Upcasts = Upcasts,
  Claim extends string = never,
  Grouped extends boolean = false,
>(
  definition: Inferred<State, Cmd, One, Many, Known, Code, Given, Claim, Grouped> &
    Pick<Aggregate<State, Cmd>, 'commands'> &
    Upcasting<Known, Given> &
    Applies<State, Alone<One> | Many, Known> &
    Whole<State>,
): Aggregate<State, Cmd, Found<Known>, CodeWith<Code, Claim, Grouped>>
export function defineAggregate<
  State,
  Cmd extends Command = Command,
  Event extends DomainEvent = DomainEvent,
  Code extends string = string,
  const Given extends Upcasts = Upcasts,
>(
  definition: Omit<Aggregate<State, Cmd, Event, Code>, 'handle'> & {
    handle(state: State, command: Cmd, context: CommandContext): Decision<Event, Code>
  } & { readonly upcast?: Given } & Upcasting<Event, Given> &
    Whole<State>,
): Aggregate<State, Cmd, Event, Code>
export function defineAggregate(definition: AnyAggregate): AnyAggregate {
  checkAggregate(definition)
  return definition
}

/** Throws INVALID_ARGUMENT unless `value` has the form of an aggregate. */
export function checkAggregate(value: unknown): asserts value is AnyAggregate {
  const complain = (field: string, found: unknown, allowed: string): never => {
    throw new GlynError('INVALID_ARGUMENT', `aggregate: ${field} is ${inWords(found)}; allowed: ${allowed}`)
  }
  if (typeof value !== 'object' || value === null) return complain('the definition', value, 'an object')
  const { type, handle, apply, snapshotEvery, grouped, commands, subject, forgotten, claims, claimsOnce } =
    value as Record<string, unknown>
  if (typeof type !== 'string' || !namePattern.test(type)) {
    complain('type', type, 'letters, digits, _ . -, starting with a letter, at most 128')
  } else if (isSystemType(type)) {
    complain(
      'type',
      type,
      `a name that does not begin with ${systemPrefix}, which is kept for glyn-node itself`,
    )
  }
  if (!('emptyState' in value)) complain('emptyState', undefined, 'the state before any event')
  checkSynchronous({ handle, apply, subject, forgotten, claims }, (field, found, allowed) =>
    complain(`${String(type)}: ${field}`, found, allowed),
  )
  if (typeof handle !== 'function')
    complain('handle', handle, 'a function (state, command, context) => events')
  if (typeof apply !== 'function') complain('apply', apply, 'a function (state, event) => state')
  if (subject !== undefined && typeof subject !== 'function')
    complain('subject', subject, 'a function (event, aggregateId) => subject or undefined')
  if (forgotten !== undefined && typeof forgotten !== 'function')
    complain('forgotten', forgotten, 'a function (state, eventType) => state')
  if (claims !== undefined && typeof claims !== 'function')
    complain('claims', claims, 'a function (state, aggregateId) => a list of texts')
  if (claims !== undefined && grouped === true)
    complain('claims', claims, 'none together with `grouped: true`; give them to a type of its own')
  if (claimsOnce !== undefined && typeof claimsOnce !== 'boolean')
    complain('claimsOnce', claimsOnce, 'true or false')
  if (claimsOnce === true && claims === undefined)
    complain('claims', claims, 'a function (state, aggregateId) => a list of texts, because of `claimsOnce`')
  if (snapshotEvery !== undefined && !(Number.isInteger(snapshotEvery) && (snapshotEvery as number) > 0)) {
    throw new GlynError(
      'NON_POSITIVE_ARGUMENT',
      `aggregate ${String(type)}: snapshotEvery is ${inWords(snapshotEvery)}; allowed: a positive integer`,
    )
  }
  if (grouped !== undefined && typeof grouped !== 'boolean') complain('grouped', grouped, 'true or false')
  if (commands !== undefined && (typeof commands !== 'object' || commands === null))
    complain('commands', commands, 'an object by type')
  for (const check of [checkEventSchemas, checkChains, checkRetentions])
    check(value, (field, found, allowed) => complain(`${String(type)}: ${field}`, found, allowed))
}

export const namePattern = /^[A-Za-z][A-Za-z0-9_.-]{0,127}$/
