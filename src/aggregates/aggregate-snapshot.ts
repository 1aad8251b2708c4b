// Takes snapshots of aggregates. A snapshot is only a cache; the events are the source of truth.

import { isDeepStrictEqual } from 'node:util'
import { aggregateName } from '../core/aggregate-name.ts'
import type { Clock } from '../core/clock.ts'
import { faultOf } from '../core/faults.ts'
import type { Log } from '../core/log.ts'
import { copyState } from '../core/own-state.ts'
import type { Snapshot } from '../store/store.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import type { AggregateActor } from './aggregate-actor.ts'

type Snapped = Pick<
  AggregateActor,
  | 'key'
  | 'committedSequence'
  | 'committedIndex'
  | 'committedState'
  | 'removedSequence'
  | 'partition'
  | 'keys'
  | 'isStale'
  | 'loss'
>

/** Takes a snapshot if one is due. It is called whenever a command or a replay advances the committed state. */
export type TakeSnapshot = (actor: AggregateActor) => void

export const createTakeSnapshot =
  (init: {
    readonly clock: Clock
    readonly log: Log
    readonly cipher: Pick<SubjectCipher, 'sealState'>
    write(snapshot: Snapshot): void
  }): TakeSnapshot =>
  actor => {
    const { definition, definitionId, snapshotSequence: from, committedSequence: to } = actor
    if (!isSnapshotDue(definition.snapshotEvery, { from, to })) return
    actor.snapshotSequence = to
    // A snapshot's time never precedes that of its last event, even with clock skew. That is how a load detects that a
    // shared store lost the event and reused its sequence.
    const stamp = { definition: definitionId, timeMs: Math.max(init.clock.wallTime(), actor.committedTimeMs) }
    const snapshot = snapshotOf(actor, stamp, init.log, init.cipher)
    if (snapshot === undefined) return
    actor.stateBytes = snapshot.state.length
    init.write(snapshot)
  }

/** True when the events (from, to] cross a multiple of `every`. */
export function isSnapshotDue(
  every: number | undefined,
  range: { readonly from: number; readonly to: number },
): boolean {
  if (every === undefined) return false
  return Math.floor(range.to / every) > Math.floor(range.from / every)
}

/**
 * Returns a snapshot of the committed state, sealed if it contains subjects' data. Returns undefined if such data was
 * erased, if the aggregate has ended (only its last event records that), or if the state is not JSON, which is logged.
 */
export function snapshotOf(
  actor: Snapped,
  stamp: Pick<Snapshot, 'definition' | 'timeMs'>,
  log: Log,
  cipher: Pick<SubjectCipher, 'sealState'>,
): Snapshot | undefined {
  const { key, committedSequence, committedIndex, partition } = actor
  if (actor.removedSequence > 0 && actor.removedSequence === committedSequence) return undefined
  // A load from this snapshot would skip the events that mark the loss.
  if (actor.loss !== undefined) return undefined
  const text = actor.isStale ? undefined : textOf(actor, log)
  if (text === undefined) return undefined
  const context = { aggregate: key, sequence: committedSequence, definition: stamp.definition }
  const state = actor.keys.size === 0 ? text : cipher.sealState(text, { ...context, keys: [...actor.keys] })
  if (state === undefined) return undefined
  return {
    aggregate: key,
    sequence: committedSequence,
    index: committedIndex,
    partition,
    state,
    ...stamp,
  }
}

/** Returns undefined for a state that does not survive a JSON round trip, such as a Map, a Date or a class instance. */
function textOf({ key, committedState }: Snapped, log: Log): string | undefined {
  try {
    const text = JSON.stringify(committedState)
    if (isDeepStrictEqual(JSON.parse(text), copyState(committedState, true))) return text
    throw new TypeError('the state changes when it is serialized to JSON and parsed again')
  } catch (error) {
    log.warn(
      { aggregate: aggregateName(key), error: String(error), fault: faultOf(error) },
      'aggregate: no snapshot, because the state is not JSON',
    )
    return undefined
  }
}
