// The stored form of an instance: its steps, and the state that results from them.

import type { EventEnvelope } from '../../core/events/event.ts'
import type { Send } from './actions.ts'
import type { EventReference } from './event-input.ts'
import type { ChangedTimer, InstanceTimers, StoredTimer } from './instance-timers.ts'
import type { RunSummary, Turn } from './workflow/turns.ts'

/** The reason why an event was parked. */
export interface ParkReason {
  readonly code: string
  readonly message: string
}

/** A reference to an input that is delivered later. It is not a copy, so erasure also applies here. */
export type Waiting =
  | ({ readonly type: 'event' } & EventReference)
  | { readonly type: 'rejection'; readonly sentBy: number; readonly ordinal: number }
  | { readonly type: 'timer'; readonly name: string; readonly setBy: number }

/** The stored data of a step. Empty fields are omitted. */
export interface Reacted {
  readonly input:
    | { readonly type: 'event'; readonly id: string; readonly event: string }
    | { readonly type: 'rejection'; readonly commandId: string; readonly code: string }
    | { readonly type: 'timer'; readonly name: string; readonly setBy: number }
    /** A waiting input had no effect, or was dropped. */
    | { readonly type: 'none' }
    | { readonly type: 'migration'; readonly from: number }
  /** Identifies a split event; see `split-rollback.ts`. Release 0.8.0 ignores it. */
  readonly partOf?: string
  /** The version of `state`, unless it is 1. A step that creates, restarts or migrates an instance has both. */
  readonly version?: number
  /** Set if the input must wait, because it or an earlier one was parked. */
  readonly waits?: Waiting
  /** Set if the input was parked in this step and waits for an operator. */
  readonly why?: ParkReason
  /** Set if the first waiting input is done. It names the next one, or is null if there is none. */
  readonly next?: QueuedInput | null
  /** Omitted if the state is unchanged. */
  readonly state?: unknown
  /** The fields of `emptyState` that this state lacks; see `state-fields.ts`. */
  readonly omitted?: readonly string[]
  /** A workflow's commands have a `mark`, from which their ids follow. */
  readonly sends?: readonly (Pick<Send, 'aggregate' | 'command'> & { readonly mark?: string })[]
  /** Set with `sends` since release 0.11.0: their rejections are listed if they arrive after the instance's end. */
  readonly tracked?: true
  /** The timers set in this step. */
  readonly timers?: readonly StoredTimer[]
  /** Past dates for which no timer was set, in ISO 8601. */
  readonly over?: readonly string[]
  /** The dates in `over` that exceeded a limit which the process chose. Earlier releases omit it. */
  readonly overLimit?: readonly string[]
  /** The due date, in ISO 8601, if the timer of this step was skipped because of `skipAfter`. */
  readonly skipped?: string
  /** The names of cancelled timers. */
  readonly cancelled?: readonly string[]
  /** The timers that a migration renamed or gave other commands. */
  readonly changed?: readonly ChangedTimer[]
  readonly ended?: true
  /** In a workflow, a copy of the input's event, because the function may ask for it much later. */
  readonly received?: EventEnvelope
  /** In a workflow, what its function has received and asked for. */
  readonly turn?: Turn
  /** In a workflow, the key with which this step is encrypted. */
  readonly sealedWith?: string
  /** Set if an operator ended the instance. `dropped` is the step of the parked input that this discarded. */
  readonly operator?: { readonly reason: string; readonly dropped?: number }
}

/** A waiting input and the step that queued it. */
export type QueuedInput = Waiting & { readonly step: number }

/** A run lasts from the start or a restart of an instance to its end. It is identified by its first step. */
export const runOf = ({ restartedBy = 1 }: InstanceState): number => restartedBy

export interface InstanceState {
  /** The user-defined state. */
  readonly state: unknown
  /** Set until a step stores a state. `state` is then the `emptyState` of whichever code loaded the instance. */
  readonly hasEmptyState?: true
  /** As in the step that stored the state. */
  readonly omitted?: readonly string[]
  /** The kind of the first event that had an effect on the instance, such as `order/Placed`. */
  readonly startedBy?: string
  /** The version of the state and the timers. Omitted if it is 1. */
  readonly version?: number
  /** The sequence of the last event. Every step is one event. */
  readonly sequence: number
  readonly timers: InstanceTimers
  readonly ended: boolean
  /** The sequence of the step that restarted the instance after its end, if any. */
  readonly restartedBy?: number
  /** The most recent values of `partOf`. After the rollback of a split, these events may be redelivered whole. */
  readonly splitEvents?: readonly string[]
  /** Set in a workflow, from the first turn on. */
  readonly run?: RunSummary
  /** The inputs that wait, in order, starting with the parked one. Omitted if there are none. */
  readonly waiting?: readonly QueuedInput[]
}
