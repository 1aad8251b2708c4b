// A snapshot of an aggregate: only a cache, the events are the truth.
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../core/clock.ts'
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

/** Called whenever the committed state moved on, by a command or by reading a history. Does something when a snapshot is due. */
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
    // Never younger than its last event, whatever clock that is from: a shared store may have lost it, and given its place to another.
    const facts = { definition: definitionId, timeMs: Math.max(init.clock.wallTime(), actor.committedTimeMs) }
    const snapshot = snapshotOf(actor, facts, init.log, init.cipher)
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
 * Of the committed state, sealed when it was made of data of subjects. Undefined when some of those are forgotten, for an aggregate that has
 * ended, which only its last event says, and, with a line in the log, for a state that is not JSON.
 */
export function snapshotOf(
  actor: Snapped,
  facts: Pick<Snapshot, 'definition' | 'timeMs'>,
  log: Log,
  cipher: Pick<SubjectCipher, 'sealState'>,
): Snapshot | undefined {
  const { key, committedSequence, committedIndex, partition } = actor
  if (actor.removedSequence > 0 && actor.removedSequence === committedSequence) return undefined
  // A load from this snapshot would skip the events that mark the loss.
  if (actor.loss !== undefined) return undefined
  const text = actor.isStale ? undefined : textOf(actor, log)
  if (text === undefined) return undefined
  const place = { aggregate: key, sequence: committedSequence, definition: facts.definition }
  const state = actor.keys.size === 0 ? text : cipher.sealState(text, { ...place, keys: [...actor.keys] })
  if (state === undefined) return undefined
  return {
    aggregate: key,
    sequence: committedSequence,
    index: committedIndex,
    partition,
    state,
    ...facts,
  }
}

/**
 * Undefined for a state that JSON cannot say, or says otherwise (a Map, a Date, an instance of a class): it would come
 * back as another one.
 */
function textOf({ key, committedState }: Snapped, log: Log): string | undefined {
  try {
    const text = JSON.stringify(committedState)
    if (isDeepStrictEqual(JSON.parse(text), copyState(committedState, true))) return text
    throw new TypeError('read back from JSON it is another state')
  } catch (error) {
    log.warn(
      { aggregate: `${key.type}/${key.id}`, error: String(error) },
      'aggregate: no snapshot, because the state is not JSON',
    )
    return undefined
  }
}
