// Types for events, as domain code writes them and as readers receive them.
import type { AggregateKey, Metadata } from '../aggregate/command.ts'
import type { Position } from '../history/position.ts'
import type { IfChanged, JsonForm } from '../json/json-form.ts'

/** An event in domain code. `version` is its schema version and defaults to the newest one of its upcaster chain. */
export interface DomainEvent<Type extends string = string, Data = unknown> {
  readonly type: Type
  readonly data: Data
  readonly version?: number
}

/** What `apply` learns about an event, beyond what was written. */
export interface ErasedMark {
  /** Present if the event's subject was forgotten, so that its personal fields hold stand-ins. */
  readonly isErased?: true
}

/** Only these fields of an event are stored. */
export const eventFields = { type: true, version: true, data: true } as const

/** A committed event as every reader sees it, in the library, the CLI and the HTTP API. */
export interface EventEnvelope<Event extends DomainEvent = DomainEvent> {
  /**
   * `<aggregate type>/<aggregate id>/<sequence>`, which is unique within a scope and the same in every store. If
   * `upcast` splits a stored event, the ids of the later parts end in `#2`, `#3` and so on.
   */
  readonly id: string
  readonly aggregate: AggregateKey
  /** The event's number within its aggregate, from 1 and without gaps. @count @minimum 1 */
  readonly sequence: number
  readonly position: Position
  readonly type: Event['type']
  /** The schema version of the data. @count @minimum 1 */
  readonly version: number
  readonly data: Event['data']
  readonly metadata: Metadata
  readonly commandId: string
  /**
   * The time of the leader's decision, as ISO 8601 in UTC. Order events by position or sequence, never by time.
   * @format date-time
   */
  readonly time: string
  /** The id of the key that encrypts the stored data. It is absent if the data is not encrypted. */
  readonly key?: string
  /**
   * The fields of `data` that an erasure will replace with stand-ins, or `*` for all of it. It is absent if the event is
   * erased, or was written without `personal`.
   */
  readonly personal?: readonly string[]
  /** Present if the event's subject was forgotten, so that its personal fields hold stand-ins. */
  readonly isErased?: true
}

/** An event as `apply` and readers receive it: its data is in its {@link JsonForm}, so a `Date` is a string. */
export type ReceivedEvent<Event extends DomainEvent> =
  // `Same` keeps this type covariant in `Event`, so that every definition is assignable to `AnyHandler` and the like.
  Event extends infer Same ? IfChanged<Same, Extract<JsonForm<Same>, DomainEvent>, Event> : never

/**
 * A union with one envelope per event type, so that `switch (event.type)` narrows `event.data`. The data is in its
 * {@link JsonForm}.
 */
export type EnvelopeOf<Event extends DomainEvent> = Event extends DomainEvent
  ? EventEnvelope<ReceivedEvent<Event>>
  : never

/** A batch of events from a stream. Readers on one node share these objects and must not mutate them. */
export interface EventBatch<Envelope extends EventEnvelope = EventEnvelope> {
  /** Empty if the filter excluded every event. */
  readonly events: readonly Envelope[]
  /**
   * For each event, the cursor that resumes after it. Unlike a position token, a cursor can point between the events of
   * one command.
   */
  readonly places: readonly string[]
  /** The cursor after the whole batch, including filtered events. */
  readonly end: string
  /** Returns the result of `make`, which is cached for all readers that pass the same name. */
  form<Form>(name: string, make: () => Form): Form
}
