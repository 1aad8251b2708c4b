// How far handlers and processes are in one partition, and which timers wait there: an aggregate in that very partition, so
// that whoever leads next goes on from it. It is kept in parts, each of which begins with all that is known: the next
// leader reads the last part, however long all of this has been going on.
import type { AnyAggregate } from '../core/aggregate.ts'
import type { AggregateKey, Command } from '../core/command.ts'
import type { DomainEvent } from '../core/event.ts'
import { systemPrefix } from '../core/system-types.ts'
import type { ReactionLog } from './reaction.ts'

export const checkpointType = `${systemPrefix}reactions`

/** Outside of the hash: it lives in the partition that it is about. Parts are counted from 1. */
export const checkpointKey = (partition: number, part: number): AggregateKey => ({
  type: checkpointType,
  id: `${partition}.${part}`,
})

/** A timer that is not due yet. Its commands rest with its instance. */
export interface PendingTimer {
  readonly process: string
  readonly instance: string
  readonly name: string
  /** Sequence of the step that set it. */
  readonly setBy: number
  /** Wall time of the leader that recorded the step, and the delay. */
  readonly dueMs: number
  readonly delayMs: number
  /** For a date, not a delay: it fires when the process has read all that was stored by then, which may cancel it. */
  readonly dated?: true
}

/** Events of this partition that the shared store has lost, and that reactions may have acted on. */
export interface Loss {
  /** The last entry that is still there. */
  readonly keptIndex: number
  readonly lostIndex: number
  /** Wall time at which it was noticed. */
  readonly timeMs: number
  /** Events of {@link resumedAggregate} until then: the next one lets the reactions go on. */
  readonly resumed: number
}

/** What the changes of a part come to. There may be a million timers: it is changed in place. */
export interface Checkpoint {
  /** Index by reaction: everything through it is done. */
  positions: Readonly<Record<string, number>>
  /** By {@link timerKey}. */
  readonly timers: Map<string, PendingTimer>
  /** A part takes several entries to begin; before it has, the one before it counts. The first part needs no beginning. */
  isWhole: boolean
  /** The last one: nothing runs until somebody has resumed it. */
  lost?: Loss
  /** Of the last leader that wrote, where the store is shared: see {@link CheckpointChange}. */
  epoch?: number
}

/** What changed since the last one. Timers are those of the positions: both move together. */
export interface CheckpointChange {
  readonly positions?: Readonly<Record<string, number>>
  readonly set?: readonly PendingTimer[]
  /** Keys. */
  readonly gone?: readonly string[]
  readonly lost?: Loss
  /** Now the part holds all that is known. */
  readonly whole?: true
  /**
   * Where the store is shared, Raft keeps no late entry of a deposed leader out: what has an earlier epoch than the last
   * entry of its part is passed over.
   */
  readonly epoch?: number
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
  if (change.epoch !== undefined) checkpoint.epoch = change.epoch
  if (change.lost !== undefined) checkpoint.lost = change.lost
  for (const key of change.gone ?? []) checkpoint.timers.delete(key)
  for (const timer of change.set ?? []) checkpoint.timers.set(timerKey(timer), timer)
}

/** To decide about a change only the epoch is needed. Who leads next reads the changes themselves: see {@link readPart}. */
export const checkpointAggregate: AnyAggregate = {
  type: checkpointType,
  emptyState: {},
  snapshotEvery: 100,
  handle: (state: Pick<Checkpoint, 'epoch'>, { data }: Command<'Checkpoint', CheckpointChange>) =>
    data.epoch !== undefined && data.epoch < (state.epoch ?? 0) ? [] : { type: 'Checkpointed', data },
  apply: (state: Pick<Checkpoint, 'epoch'>, { data }: DomainEvent<string, CheckpointChange>) =>
    data.epoch === undefined ? state : { epoch: data.epoch },
}

/** One for the whole cluster. Each of its events says that reactions go on in spite of all losses of events until then. */
export const resumedAggregate: AnyAggregate = {
  type: `${systemPrefix}resumed`,
  emptyState: {},
  handle: () => ({ type: 'Resumed', data: {} }),
  apply: state => state,
}

export const resumedKey: AggregateKey = { type: resumedAggregate.type, id: 'reactions' }

/**
 * A change in pieces, with `timersMax` changes of timers in each at most; the positions come last. Where only the first of
 * them are committed, the next leader does the same steps again, which come to the same timers.
 */
export function changesOf(change: CheckpointChange, timersMax: number): readonly CheckpointChange[] {
  const { set = [], gone = [], ...rest } = change
  if (set.length + gone.length <= timersMax) return [change]
  const changes: CheckpointChange[] = []
  for (let place = 0; place < gone.length; place += timersMax)
    changes.push({ gone: gone.slice(place, place + timersMax) })
  for (let place = 0; place < set.length; place += timersMax)
    changes.push({ set: set.slice(place, place + timersMax) })
  return [...changes, rest]
}

/**
 * The changes that begin a part with this state, `timersMax` timers in each at most. Until the last of them is committed
 * the part does not count. The state must not change meanwhile.
 */
export function* beginningOf(
  { positions, timers, lost }: Checkpoint,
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
  yield { positions, ...(lost === undefined ? {} : { lost }), whole: true }
}

/** Entries that are read at a time: each may have hundreds of timers. */
const pageEntries = 20

/** What the changes of a part come to, and how many there are. `pause` lets others go on between pages. */
export async function readPart(
  store: Pick<ReactionLog, 'readAggregate'>,
  { partition, part, throughIndex }: Readonly<Record<'partition' | 'part' | 'throughIndex', number>>,
  pause: () => Promise<void>,
): Promise<{ readonly state: Checkpoint; readonly sequence: number }> {
  const state = emptyCheckpoint()
  for (let sequence = 0; ; ) {
    const range = { partition, fromSequence: sequence + 1, throughIndex, limit: pageEntries }
    const rows = await store.readAggregate(checkpointKey(partition, part), range)
    if (rows.length === 0) return { state, sequence }
    for (const row of rows) {
      applyChange(state, JSON.parse(row.data) as CheckpointChange)
      sequence = row.sequence
    }
    await pause()
  }
}

/** The number of the last part that has begun, 1 when none has. There are no gaps. */
export async function lastPart(
  store: Pick<ReactionLog, 'readAggregate'>,
  partition: number,
  throughIndex: number,
): Promise<number> {
  const has = async (part: number): Promise<boolean> => {
    const range = { partition, fromSequence: 1, throughIndex, limit: 1 }
    return (await store.readAggregate(checkpointKey(partition, part), range)).length > 0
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

/** The first place of a reaction that was written down; 0 when none is found. `pause` lets others go on between pages. */
export async function firstPlace(
  store: Pick<ReactionLog, 'readAggregate'>,
  reaction: string,
  { partition, throughIndex }: Readonly<Record<'partition' | 'throughIndex', number>>,
  pause: () => Promise<void>,
): Promise<number> {
  /** In its first entries, or in any of them. */
  async function placeIn(
    part: number,
    { isWhole }: { readonly isWhole: boolean },
  ): Promise<number | undefined> {
    for (let fromSequence = 1; ; fromSequence += pageEntries) {
      const range = { partition, fromSequence, throughIndex, limit: pageEntries }
      const rows = await store.readAggregate(checkpointKey(partition, part), range)
      for (const row of rows) {
        // Most have hundreds of timers, and nothing else. The one that makes a part whole has places, too.
        if (!row.data.includes('"positions":')) continue
        const { positions = {}, whole } = JSON.parse(row.data) as CheckpointChange
        if (positions[reaction] !== undefined) return positions[reaction]
        if (!isWhole && whole === true) return undefined
      }
      if (rows.length < pageEntries || (part === 1 && !isWhole)) return undefined
      await pause()
    }
  }
  // A part begins with all places: the last that begins without this one has its first entry.
  let low = 1
  let high = (await lastPart(store, partition, throughIndex)) + 1
  while (high - low > 1) {
    const middle = (low + high) >> 1
    if ((await placeIn(middle, { isWhole: false })) === undefined) low = middle
    else high = middle
  }
  return (await placeIn(low, { isWhole: true })) ?? 0
}
