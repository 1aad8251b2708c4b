// Takes snapshots of aggregates. A snapshot is only a cache; the events are the source of truth.

import { isDeepStrictEqual } from 'node:util'
import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { Clock } from '../core/clock.ts'
import { leastJsonBytes } from '../core/json/json-size.ts'
import { explainState } from '../core/json/non-json-values.ts'
import type { Log } from '../core/log.ts'
import { copyState } from '../core/state/own-state.ts'
import type { Snapshot } from '../store/store.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import type { AggregateActor } from './aggregate-actor.ts'

type Snapped = Pick<
  AggregateActor,
  | 'key'
  | 'definition'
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
    const stamp = { definition: definitionId, timeMs: init.clock.wallTime() }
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

/** A state may repeat one large value many times, and encoding all of them would exhaust the memory. */
export const stateBytesMax = 128 * 1024 * 1024

export const isTooLargeState = (state: unknown): boolean =>
  leastJsonBytes(state, stateBytesMax) > stateBytesMax

/**
 * Returns undefined for a state that is too large, or does not survive a JSON round trip, such as a Map, a Date or a class
 * instance.
 */
export function stateText(state: unknown): string | undefined {
  if (isTooLargeState(state)) return undefined
  try {
    const text = JSON.stringify(state)
    return isDeepStrictEqual(JSON.parse(text), copyState(state, true)) ? text : undefined
  } catch {
    // The caller explains the state with `explainState`.
    return undefined
  }
}

/** An aggregate whose state has kept it from getting a snapshot. */
export interface MissedSnapshot extends ReturnType<typeof explainState> {
  readonly aggregate: AggregateKey
}

/** The key is the aggregate's definition, so reloaded code starts without one. */
const missed = new WeakMap<object, MissedSnapshot>()

/** Returns the last aggregate of this definition that missed a snapshot, unless it has got one since. */
export const missedSnapshotOf = (definition: object): MissedSnapshot | undefined => missed.get(definition)

const tooLarge = {
  because: `its JSON would have more than ${stateBytesMax} bytes`,
  todo: 'Keep only what `handle` needs in it',
}

function textOf({ key, committedState, definition }: Snapped, log: Log): string | undefined {
  const text = stateText(committedState)
  if (text === undefined) {
    const { because, todo } = isTooLargeState(committedState) ? tooLarge : explainState(committedState)
    missed.set(definition, { aggregate: key, because, todo })
    const fields = { aggregate: aggregateName(key), error: `${because}. ${todo}` }
    log.warn(fields, 'aggregate: no snapshot, because the state is not JSON')
  } else if (missed.get(definition)?.aggregate.id === key.id) missed.delete(definition)
  return text
}
