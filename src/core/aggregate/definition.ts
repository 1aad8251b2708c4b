// The type of an aggregate's definition: a type name, an initial state, `handle` to decide commands and `apply` to fold
// events into the state.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { DomainEvent, ErasedMark, ReceivedEvent } from '../events/event.ts'
import type { EventRename, EventSplit, UpcastChain, Upcasts } from '../events/upcast-chains.ts'
import type { Retention } from '../history/retention.ts'
import type { Command, CommandContext, Rejection } from './command.ts'
import type { PersonalRules } from './personal-types.ts'

/** The result of `handle`: one event, several, none (`[]`), or a rejection. */
export type Decision<Event, Code extends string = string> = Event | readonly Event[] | Rejection<Code>

/**
 * The definition of an aggregate type. `Cmd` is what `handle` receives and `Sent` is what a caller sends. They differ
 * if a schema transforms its input, for example with a default. `Code` is the union of the rejection codes.
 * `System` has the types of the events that glyn-node adds because of `ends`, `carry` and `subject`, if they are known.
 * `Erasable` has the names of the personal fields of each event type, if they are known.
 */
export interface Aggregate<
  State,
  Cmd extends Command = Command,
  Event extends DomainEvent = DomainEvent,
  Code extends string = string,
  Sent extends Command = Cmd,
  System extends string = string,
  Erasable = unknown,
> {
  /** The type name: up to 128 letters, digits, `_`, `.` and `-`, starting with a letter. */
  readonly type: string
  /** The state before the first event. It must be JSON. */
  readonly emptyState: State
  /**
   * Decides a command. It must be pure: the same state, command and context give the same result. A node always passes
   * a context.
   */
  handle(state: State, command: Cmd, context?: CommandContext): Decision<Event, Code>
  /**
   * Returns the state after an event. It must be pure and must not mutate `state`. The event's data has passed through
   * JSON, so a `Date` arrives as a string.
   */
  apply(state: State, event: ReceivedEvent<Event> & ErasedMark): State
  /**
   * Gives the code a frozen state instead of a copy, so that a command costs only what it changes. A mutation then fails
   * with its line. The state must consist of plain objects, arrays and primitives.
   */
  readonly frozenState?: boolean
  /** The number of events between snapshots, a positive integer. If omitted, no snapshots are taken. */
  readonly snapshotEvery?: number
  /**
   * Lets `handle` read and change several aggregates atomically, through `group` in its context. All types with the same
   * name, such as `'library'`, form one group. With `true`, the part of an id before its first slash names the group, so
   * each tenant can have one (`acme/invoice-7`). With several partitions, changing it for a type with events needs `glyn-node restore --regroup`.
   */
  readonly grouped?: boolean | string
  /** Schemas by command type. If set, other command types are refused before they reach `handle`. */
  readonly commands?: { readonly [Type in Cmd['type']]?: StandardSchemaV1 }
  /**
   * The upcaster chain of each event type whose schema has changed. A chain must have no gaps. New events get the
   * version at the end of the chain, or 1 if there is no chain. List a renamed type under its former name with `{ to:
   * 'MemberRegistered' }`, and a split type with `{ into: ['Paid', 'Shipped'], split: data => […] }`.
   */
  readonly upcast?: { readonly [Type in Event['type']]?: UpcastChain | EventRename | EventSplit } & Upcasts
  /**
   * All event types that `apply` knows. If set, any other type is an error, whether `handle` returns it or the history
   * contains it. If omitted, unknown types go unnoticed.
   *
   * `defineAggregate` also accepts a schema for each type, and expands that into this list, `eventSchemas` and `frozenState`.
   */
  readonly events?: readonly Event['type'][]
  /**
   * Schemas for the newest version of each event type. They validate the events that `handle` returns, and never transform
   * data. No code receives a stored event that lacks a required field, or has one of another type.
   */
  readonly eventSchemas?: { readonly [Type in Event['type']]?: StandardSchemaV1 }
  /** Carries types for the compiler. It does not exist at run time. */
  readonly '~types'?:
    | { readonly sent: Sent; readonly event: Event; readonly system: System; readonly personal: Erasable }
    | undefined
  /**
   * Returns the data subject of an event, for crypto-shredding: the data is encrypted with the subject's key and can be
   * erased by destroying that key. Return undefined to store the data unencrypted. The function must be pure. A subject
   * has 1 to 256 bytes and should be a pseudonym, such as `customer-4711`. `state` is the state before the event. Use
   * only those parts of it that come from kept fields, because an erasure changes the others.
   */
  subject?(event: ReceivedEvent<Event>, aggregateId: string, state: State): string | undefined
  /**
   * Classifies every field of each event type that has a subject: `Booked: { seat: 'keep', name: () => 'Former
   * guest', email: token => `${token}@erased.invalid` }`. After an erasure, the event keeps its type and its kept fields,
   * and each personal field has its stand-in. Kept fields are stored unencrypted. Rules nest, for an object and for each
   * item of a list: `lines: { guest: () => 'Former guest', price: 'keep' }`.
   */
  readonly personal?: PersonalRules
  /** Replaces `apply` for an erased event that was written without `personal`, and so has lost all its data. It must be pure. */
  forgotten?(state: State, eventType: Event['type']): State
  /**
   * Returns the values that must be unique in the cluster for this state: `({ email }) => [`email:${email}`]`. A
   * command that would take a value held by another aggregate is rejected with the code `claimed`. The function must be
   * pure.
   */
  claims?(state: State, aggregateId: string): readonly string[]
  /**
   * Also rejects a command with the code `claimed` if `claims` would list a value twice, as when a patient books the
   * same hour again. By default, an aggregate may claim a value that it already holds.
   */
  readonly claimsOnce?: boolean
  /**
   * Retention for finished aggregates. An aggregate has ended if its last command produced one of these events. After
   * `keepFor`, all its events are removed and it accepts no more commands. Every query that reads the type must set
   * `needsEnded: false`.
   */
  readonly ends?: Retention<Event['type']>
  /**
   * Retention for long-lived aggregates ("closing the books"). Each of these events sets the whole state, like a
   * balance carried forward, so `apply` needs no events of earlier commands. Those are removed after `keepFor`, and the
   * aggregate stays usable. Every query that reads the type must set `needsEnded: false`.
   */
  readonly carry?: Retention<Event['type']>
}

/** The type that every aggregate definition is assignable to. */
export type AnyAggregate = Aggregate<unknown>
