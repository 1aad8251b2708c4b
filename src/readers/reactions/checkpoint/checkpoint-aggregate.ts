// The checkpoint of a partition: the positions of its handlers and process managers, and its pending timers. It is an
// aggregate in that partition, so the next leader can resume from it. It is split into parts that each begin with the
// complete state, so a new leader reads only the last part.

import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import type { AggregateKey, Command } from '../../../core/aggregate/command.ts'
import { systemPrefix } from '../../../core/aggregate/system-types.ts'
import type { ReactionLog } from '../reaction.ts'
import type { CheckpointPositions } from './checkpoint-keys.ts'

export const checkpointType = `${systemPrefix}reactions`

/** The aggregate lives in the partition that it describes, not where its key hashes. Parts are numbered from 1. */
export const checkpointPartKey = (partition: number, part: number): AggregateKey => ({
  type: checkpointType,
  id: `${partition}.${part}`,
})

/** A timer that has not fired yet. Its commands are stored with its instance. */
export interface PendingTimer {
  readonly process: string
  readonly instance: string
  readonly name: string
  /** The sequence of the step that set the timer. */
  readonly setBy: number
  /** The name in that step, if a migration has renamed the timer since. */
  readonly setAs?: string
  /** The wall-clock time of the leader that recorded the step, plus the delay. */
  readonly dueMs: number
  readonly delayMs: number
  /** Set for a date. Releases up to 0.6.0 let only such timers wait for earlier events. */
  readonly dated?: true
}

/** The state that a part's changes produce. It is mutated in place, because there may be a million timers. */
export interface Checkpoint {
  /** The index up to which each reaction is done, and other facts. See `checkpoint-keys.ts`. */
  positions: CheckpointPositions
  /** Keyed by {@link timerKey}. */
  readonly timers: Map<string, PendingTimer>
  /**
   * Whether the part's initial entries are all written. Until then, the previous part is authoritative. The first part
   * has no initial entries.
   */
  isWhole: boolean
}

/**
 * The changes since the last checkpoint. Timers and positions advance together. Those of a moved shared store have
 * further fields, which are ignored.
 */
export interface CheckpointChange {
  readonly positions?: CheckpointPositions
  readonly set?: readonly PendingTimer[]
  /** The keys of removed timers. */
  readonly gone?: readonly string[]
  /** Marks the entry that completes the part's initial state. */
  readonly whole?: true
}

export const timerKey = ({
  process,
  instance,
  name,
}: Pick<PendingTimer, 'process' | 'instance' | 'name'>): string => `${process}/${name}/${instance}`

export const emptyCheckpoint = (): Checkpoint => ({ positions: {}, timers: new Map(), isWhole: false })

export function applyChange(checkpoint: Checkpoint, change: CheckpointChange): void {
  checkpoint.positions = { ...checkpoint.positions, ...change.positions }
  checkpoint.isWhole ||= change.whole === true
  for (const key of change.gone ?? []) checkpoint.timers.delete(key)
  for (const timer of change.set ?? []) checkpoint.timers.set(timerKey(timer), timer)
}

/** Deciding a change needs no state. A new leader reads the changes themselves; see {@link readPart}. */
export const checkpointAggregate: AnyAggregate = {
  type: checkpointType,
  emptyState: {},
  snapshotEvery: 100,
  handle: (_, { data }: Command<'Checkpoint', CheckpointChange>) => ({ type: 'Checkpointed', data }),
  apply: state => state,
}

/** Only a moved shared store has events of this aggregate. Each resumed the reactions after a loss of events. */
export const resumedAggregate: AnyAggregate = {
  type: `${systemPrefix}resumed`,
  emptyState: {},
  handle: () => [],
  apply: state => state,
}

/**
 * Splits a change into pieces of at most `timersMax` timer changes, with the positions last. If only some pieces
 * commit, the next leader repeats the same steps and gets the same timers.
 */
export function changesOf(change: CheckpointChange, timersMax: number): readonly CheckpointChange[] {
  const { set = [], gone = [], ...rest } = change
  if (set.length + gone.length <= timersMax) return [change]
  const changes: CheckpointChange[] = []
  for (let at = 0; at < gone.length; at += timersMax) changes.push({ gone: gone.slice(at, at + timersMax) })
  for (let at = 0; at < set.length; at += timersMax) changes.push({ set: set.slice(at, at + timersMax) })
  return [...changes, rest]
}

/**
 * Yields the changes that begin a part with this state, at most `timersMax` timers each. The part is ignored until the
 * last one commits. The state must not change meanwhile.
 */
export function* beginningOf(
  { positions, timers }: Checkpoint,
  timersMax: number,
): Generator<CheckpointChange> {
  let set: PendingTimer[] = []
  for (const timer of timers.values()) {
    set.push(timer)
    if (set.length < timersMax) continue
    yield { set }
    set = []
  }
  if (set.length > 0) yield { set }
  yield { positions, whole: true }
}

/** The number of entries read at a time. Each may hold hundreds of timers. */
const pageEntries = 20

/** Returns a part's state and its number of changes. `pause` yields to other work between pages. */
export async function readPart(
  store: Pick<ReactionLog, 'readAggregate'>,
  { partition, part, throughIndex }: Readonly<Record<'partition' | 'part' | 'throughIndex', number>>,
  pause: () => Promise<void>,
): Promise<{ readonly state: Checkpoint; readonly sequence: number }> {
  const state = emptyCheckpoint()
  for (let sequence = 0; ;) {
    const range = { partition, fromSequence: sequence + 1, throughIndex, limit: pageEntries }
    const rows = await store.readAggregate(checkpointPartKey(partition, part), range)
    if (rows.length === 0) return { state, sequence }
    for (const row of rows) {
      applyChange(state, JSON.parse(row.data) as CheckpointChange)
      sequence = row.sequence
    }
    await pause()
  }
}

/** Returns the number of the last part that has begun, or 1 if none has. Part numbers have no gaps. */
export async function lastPart(
  store: Pick<ReactionLog, 'readAggregate'>,
  partition: number,
  throughIndex: number,
): Promise<number> {
  const has = async (part: number): Promise<boolean> => {
    const range = { partition, fromSequence: 1, throughIndex, limit: 1 }
    return (await store.readAggregate(checkpointPartKey(partition, part), range)).length > 0
  }
  let low = 1
  while (await has(low * 2)) low *= 2
  let high = low * 2
  while (high - low > 1) {
    const middle = (low + high) >> 1
    if (await has(middle)) low = middle
    else high = middle
  }
  return low
}

/** Returns a reaction's first recorded position, or 0 if there is none. `pause` yields to other work between pages. */
export async function firstPosition(
  store: Pick<ReactionLog, 'readAggregate'>,
  reaction: string,
  { partition, throughIndex }: Readonly<Record<'partition' | 'throughIndex', number>>,
  pause: () => Promise<void>,
): Promise<number> {
  const last = await lastPart(store, partition, throughIndex)
  async function positionIn(part: number, entries: 'initial' | 'all'): Promise<number | undefined> {
    for (let fromSequence = 1; ; fromSequence += pageEntries) {
      const range = { partition, fromSequence, throughIndex, limit: pageEntries }
      const rows = await store.readAggregate(checkpointPartKey(partition, part), range)
      for (const row of rows) {
        // Most entries hold only timers. The entry that completes the initial state also has positions.
        if (!row.data.includes('"positions":')) continue
        const { positions = {}, whole } = JSON.parse(row.data) as CheckpointChange
        if (positions[reaction] !== undefined) return positions[reaction]
        if (entries === 'initial' && whole === true) return undefined
      }
      if (rows.length < pageEntries) break
      await pause()
    }
    if (entries === 'all') return undefined
    // An unfinished part has no positions, so use the next part. After the last part, 0 makes the search try earlier ones.
    return part < last ? await positionIn(part + 1, 'initial') : 0
  }
  // A part begins with all positions, so the first record is in the last part that begins without this reaction.
  let low = 1
  let high = last + 1
  while (high - low > 1) {
    const middle = (low + high) >> 1
    if ((await positionIn(middle, 'initial')) === undefined) low = middle
    else high = middle
  }
  return (await positionIn(low, 'all')) ?? 0
}
