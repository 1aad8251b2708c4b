// The types of the events that glyn-node adds to an aggregate, as readers receive them.
import type { Forgotten, Removed } from '../aggregate/system-types.ts'

/** Replaces an event whose data was erased. Readers receive it if their filter includes its type. */
export interface ForgottenEvent {
  readonly type: 'glyn.Forgotten'
  readonly data: Forgotten
}

/**
 * A tombstone: the aggregate's earlier events no longer count. Readers receive it if their filter includes its type.
 */
export interface RemovedEvent {
  readonly type: 'glyn.Removed'
  readonly data: Removed
}
