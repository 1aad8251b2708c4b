// The outcome of a command. Acceptance and rejection are both returned as values.

import type { DomainEvent, EnvelopeOf } from '../events/event.ts'
import type { Position } from '../history/position.ts'
import type { AggregateKey } from './command.ts'

/** The outcome of an accepted command. Its events are durable. */
export interface Accepted<Event extends DomainEvent = DomainEvent> {
  readonly type: 'accepted'
  readonly commandId: string
  readonly aggregate: AggregateKey
  /** Empty if the command produced no events. */
  readonly events: readonly EnvelopeOf<Event>[]
  /** The sequence of the aggregate after this command. @count */
  readonly sequence: number
  /** The position of the events, or the current position of the partition if there are none. */
  readonly position: Position
  /** A position token, for `after` and `from`. Pass it as `after` to read your writes on any node. */
  readonly token: string
  /** The number of replicas known to have fsynced the events at the time of the reply. @count */
  readonly replicas: number
  /** True if this command id was already decided. The events are then those of the first outcome. */
  readonly replayed: boolean
}

/** The outcome of a command that domain code rejected. No events were stored. */
export interface Rejected<Code extends string = string> {
  readonly type: 'rejected'
  readonly commandId: string
  /** The rejection code, as the aggregate defines it. */
  readonly code: Code
  readonly message: string
  readonly details?: unknown
}

/** A rejection as process managers receive it. The events that caused it were committed before `position`. */
export interface RejectedAt extends Rejected {
  readonly position: Position
  /** The keys of the personal data that the message and the details may quote. */
  readonly keys?: readonly string[]
}

/** The result of a command: accepted or rejected. */
export type Outcome<Event extends DomainEvent = DomainEvent, Code extends string = string> =
  Accepted<Event> | Rejected<Code>

/**
 * Replaces the message of a rejection or error if the aggregate has a `subject` but no key is available to encrypt the
 * message.
 */
export const reasonNotKept = 'the reason is not kept, because it may speak of people'
