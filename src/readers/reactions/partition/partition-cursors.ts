// Opens a cursor for each reaction of a partition, and keeps it for the rest of the leadership.
import { Alarm } from '../../../time/alarm.ts'
import { linkSignal } from '../../../time/linked-signal.ts'
import { nextTurn } from '../../../time/waiting.ts'
import { createParkedEvents } from '../../dead-letters/parked-events.ts'
import { KnownMarks, loadMarks, markedThrough } from '../backlogs/known-marks.ts'
import type { LocalRows } from '../causal-order/lane-order.ts'
import { firstPosition } from '../checkpoint/checkpoint-aggregate.ts'
import { type CheckpointPositions, readerOfKey, standInsOf } from '../checkpoint/checkpoint-keys.ts'
import type { Checkpointer } from '../checkpoint/checkpointer.ts'
import { createConcurrentCursor } from '../concurrent/concurrent-cursor.ts'
import { createCursor } from '../cursor/cursor.ts'
import type { Cursor, CursorInit } from '../cursor/cursor-types.ts'
import type { OwnerPositions } from '../cursor/read-window.ts'
import { RoutedCursor } from '../cursor/routed-cursor.ts'
import { findMissed, isStartUnrecorded, type Missed } from '../missed-events.ts'
import { createPauses, type PauseChange, type PausedBy } from '../pauses.ts'
import { type Reaction, type ReactionEnvironment, waitingForFiles } from '../reaction.ts'
import type { Restores } from '../restores.ts'
import type { FirstSeen } from './first-seen.ts'
import type { PartitionRoutes } from './partition-routes.ts'
import { planStart } from './plan-start.ts'

/** How soon after a commit the checkpointer learns that the other reactions have skipped it. */
const recordSkippedMs = 5000
/** Replaces the filter of a reaction whose file was deleted. It differs from every filter, so a refresh reopens the reaction. */
const unloaded = 'unloaded'

/** The slowest handler or process manager of a partition. All others are done up to its position. */
export interface LastReader {
  /** A name such as `handler mail`, or null if no reader lags. */
  readonly name: string | null
  readonly position: number
}

export interface PartitionCursorsInit {
  readonly environment: ReactionEnvironment
  readonly partition: number
  readonly term: number
  /** The commit index when this leadership began to serve. */
  readonly firstIndex: number
  readonly firstSeen: Pick<FirstSeen, 'indexOf' | 'settle'>
  /** Called for a renamed reaction without `formerly`. It is not run, because its stored state would be orphaned. */
  readonly onMisnamed: (reaction: string, message: string) => void
  /** The positions at the start of this leadership. */
  readonly positions: CheckpointPositions
  readonly checkpointer: Checkpointer
  readonly restores: Restores
  readonly routes: PartitionRoutes
  readonly commitIndex: () => number
  readonly signal: AbortSignal
  /** Whether the leadership is draining or has ended. */
  readonly isEnding: () => boolean
}

export interface PartitionCursors {
  /** Opens the reactions that are new or whose filter or aggregates have changed, and their stand-ins. Resumes those that are no longer held. */
  refresh(reactions: readonly Reaction[]): void
  /** Drains these reactions and their stand-ins. They keep their positions. */
  unload(reactions: readonly string[]): Promise<unknown>
  /** Returns undefined until the reaction's position is known. */
  get(reaction: string): Cursor | undefined
  /** Returns the index up to which all entries are done or unwanted, or undefined until that is known. */
  positionOf(reaction: string): number | undefined
  localRowsOf(reaction: string): LocalRows | undefined
  instancePositionsOf(reaction: string): OwnerPositions | undefined
  standIns(reaction: string): readonly Cursor[]
  /** Returns undefined until all positions are known. */
  lastReader(): LastReader | undefined
  /** The caller flushes the checkpoint. */
  setPaused(change: PauseChange): void
  /** Looks the process manager up by its original name. */
  isProcessPaused(name: string): boolean
  /** Called when `isServerUnconfirmed` or `areCallsPaused` has changed. */
  reviewPauses(): void
  /** The lag of the handlers and activities behind the commit index at `resume`. It is infinite while they wait for that. */
  owedEntries(): number
  /** Called for each commit. It wakes no reaction, and takes constant time. */
  committed(): void
  /** Passes the entries that the reactions have skipped to the checkpointer now. */
  recordSkipped(): void
  /** Marks the work that the reactions have finished beyond their positions. */
  mark(): Promise<unknown>
  /** See {@link Cursor}. `logAll` returns the events by the key of their reaction. */
  isWorking(): boolean
  logAll(): Promise<readonly (readonly [key: string, events: readonly string[]])[]>
  drain(): Promise<unknown>
}

export function createPartitionCursors(init: PartitionCursorsInit): PartitionCursors {
  const { environment, partition, term, checkpointer, restores, routes, commitIndex, signal, isEnding } = init
  const { clock } = environment
  const cursors = new Map<string, RoutedCursor>()
  /** The result of `wantsOf` for each opened reaction, even if its first position is not yet written. */
  const opened = new Map<string, string>()
  const signals = new Map<string, AbortSignal>()
  const pauses = createPauses({ ...init, wallTime: () => clock.wallTime() })
  let wasPaused = environment.areCallsPaused?.() === true
  /** The commit index at `resume`, until the handlers have reached it. */
  let owedThrough = 0
  const skippedAlarm = new Alarm(clock, recordSkipped)
  signal.addEventListener('abort', () => skippedAlarm.cancel())

  /** A cursor is valid while this stays the same. It holds rows that were selected and upcast when they were read. */
  function wantsOf({ reads, insteadOf, isConcurrent, filter, order }: Reaction): string {
    const isForUserCode = reads !== undefined || insteadOf !== undefined
    const revision = isForUserCode ? environment.upcastRevisionOf(filter().aggregateTypes) : 0
    return JSON.stringify([reads, isConcurrent, revision, order?.id])
  }

  /** Each call adds a listener, in a time that grows with the number of listeners. Reactions therefore share no signal. */
  function signalOf(key: string): AbortSignal {
    return signals.getOrInsertComputed(key, () => linkSignal([signal]).signal)
  }

  function recordSkipped(): void {
    for (const routed of cursors.values()) routed.recordSkipped()
  }

  function handlerPausedBy(handler: string): PausedBy | undefined {
    return pauses.isHandlerPaused(handler) ? 'operator' : restorePause()
  }

  function processPausedBy(process: string, { makesCalls }: Reaction): PausedBy | undefined {
    return pauses.isProcessPaused(process) ? 'operator' : makesCalls && restorePause()
  }

  function restorePause(): PausedBy | undefined {
    return environment.isServerUnconfirmed?.() || environment.areCallsPaused?.() ? 'restore' : undefined
  }

  function reviewHold(key: string): void {
    const cursor = cursors.get(key)?.cursor
    cursor?.pauseChanged()
    cursor?.advance()
  }

  function reviewPauses(): void {
    for (const { cursor } of cursors.values()) cursor.pauseChanged()
    // This records the commit index at which the pause has ended.
    owedEntries()
  }

  function owedEntries(): number {
    const isPaused = environment.areCallsPaused?.() === true
    if (wasPaused) owedThrough = commitIndex()
    wasPaused = isPaused
    if (isPaused) return Number.POSITIVE_INFINITY
    if (owedThrough === 0) return 0
    let owed = 0
    for (const [key, { cursor, position, lastIndex }] of cursors)
      if (readerOfKey(key).kind === 'handler' && !cursor.isPaused())
        owed += Math.max(0, Math.min(owedThrough, lastIndex) - position)
    if (owed === 0) owedThrough = 0
    return owed
  }

  /** Restarts a reaction whose filter or aggregates were reloaded, as a new leader would. */
  async function reopen(reaction: Reaction, standIn?: Parameters<typeof open>[2]): Promise<void> {
    const { key } = reaction
    const cursor = cursors.get(key)
    opened.set(key, wantsOf(reaction))
    await cursor?.drain()
    // Work that has just finished is recorded first.
    await nextTurn(clock)
    if (!isEnding() && opened.get(key) !== unloaded) await open(reaction, checkpointer.positions(), standIn)
  }

  async function open(
    reaction: Reaction,
    positions: CheckpointPositions,
    { through, by }: { readonly through: number; readonly by: Reaction } = {
      through: Number.POSITIVE_INFINITY,
      by: reaction,
    },
  ): Promise<void> {
    const { key } = reaction
    opened.set(key, wantsOf(reaction))
    const plan = planStart(reaction, positions, init.firstSeen.indexOf(reaction))
    if (plan.type === 'misnamed') return init.onMisnamed(key, plan.message)
    const { stored, checkpoint } = plan
    if (plan.rename !== undefined) checkpointer.note(plan.rename, 1, { passed: 0 })
    // A stand-in is paused with the handler that runs it.
    const handler = by.names?.kind === 'handler' ? by.names.stored : undefined
    const isRestored =
      reaction.isActivity === true && handler !== undefined && pauses.applyRestore(handler, stored)
    const marks = await loadMarks(init, key, positions)
    const marked = markedThrough(marks)
    const missed = await missedBy(init, reaction, positions, { position: checkpoint, marked })
    const scope = { filter: reaction.filter(), backfill: missed?.fill?.key }
    const filterFrom = missed?.filterFrom ?? 0
    const known =
      marks && new KnownMarks(marks, { ...scope, checkpoint, filterFrom, renamed: environment.renamed })
    if (isEnding()) return
    const isCurrent = (): boolean => cursors.get(key) === routed
    const writer = { environment, reaction, partition, term, checkpointer, signal: signalOf(key), isCurrent }
    // These entries are persisted in the same way as the reaction's position.
    const noteCounts = reaction.isRepeatable === true ? { passed: 0 } : { performed: 0, passed: 0 }
    if (missed !== undefined) {
      for (const [note, from] of Object.entries(missed.notes)) checkpointer.note(note, from, noteCounts)
      if (missed.outdated.size > 0) checkpointer.forget(one => missed.outdated.has(one))
    }
    const fill = missed?.fill
    const position = fill?.from ?? checkpoint
    // A reading from the beginning needs no record, because that is the default assumption.
    const isOtherFilter = missed !== undefined && Object.values(missed.notes).some(from => from > 0)
    const { parkedBy: owner, pausedWith: process } = reaction
    const cursorInit: Omit<CursorInit, 'commitIndex'> = {
      ...(handler === undefined ? {} : { pausedBy: () => handlerPausedBy(handler) }),
      ...(process === undefined ? {} : { pausedBy: () => processPausedBy(process, reaction) }),
      isNew: stored === undefined,
      reaction: waitingForFiles(reaction, environment),
      partition,
      restores,
      environment,
      position,
      fill,
      marks: { known, writing: { ...scope, ...writer, records: known?.records } },
      signal: signalOf(key),
      onProgress(index, { performed, passed }) {
        const counts = reaction.isRepeatable === true ? { repeatable: performed } : { performed }
        if (fill !== undefined && index <= fill.through)
          checkpointer.note(fill.key, index, { ...counts, passed })
        else {
          if (fill !== undefined) checkpointer.note(fill.key, fill.through, noteCounts)
          checkpointer.note(key, index, { ...counts, passed })
        }
      },
      whenRoom: checkpointer.backpressure,
    }
    const list = owner === undefined ? undefined : { environment, listId: { owner, partition }, term }
    const create = (dueIndex: () => number): Cursor => {
      const common = { ...cursorInit, commitIndex: dueIndex }
      return list !== undefined && reaction.isConcurrent === true
        ? createConcurrentCursor({ ...common, ...list })
        : createCursor({ ...common, ...(list && { parked: createParkedEvents(list) }) })
    }
    if (plan.mustRecordCheckpoint) checkpointer.note(key, checkpoint, { passed: 0 })
    if (init.firstSeen.settle(reaction) || plan.mustFlush || isOtherFilter || isRestored) {
      await checkpointer.flush()
      if (isEnding()) return
    }
    // A newer version of the reaction has replaced this one meanwhile.
    if (opened.get(key) !== wantsOf(reaction)) return
    // If the filter was changed and changed back during the wait, an equal cursor has started already.
    const replaced = cursors.get(key)
    const routed: RoutedCursor = new RoutedCursor({
      routes,
      wants: cursorInit.reaction.wantsKind,
      lastIndex: through,
      create,
    })
    cursors.set(key, routed)
    void replaced?.drain()
    routed.cursor.advance()
  }

  return {
    refresh(reactions) {
      for (const reaction of reactions) {
        if (!opened.has(reaction.key)) void open(reaction, init.positions)
        else if (opened.get(reaction.key) !== wantsOf(reaction)) void reopen(reaction)
        else if (reaction.isHeld !== undefined) reviewHold(reaction.key)
        if (reaction.insteadOf === undefined) continue
        for (const { key, of, through } of standInsOf(checkpointer.standIns(), reaction.key))
          if (!opened.has(key)) void open(reaction.insteadOf(of), init.positions, { through, by: reaction })
          else if (opened.get(key) !== wantsOf(reaction.insteadOf(of)))
            void reopen(reaction.insteadOf(of), { through, by: reaction })
      }
    },
    unload(reactions) {
      const standIns = reactions.flatMap(one =>
        standInsOf(checkpointer.standIns(), one).map(({ key }) => key),
      )
      const keys = [...reactions, ...standIns].filter(key => opened.has(key))
      for (const key of keys) opened.set(key, unloaded)
      return Promise.all(keys.map(key => cursors.get(key)?.drain()))
    },
    get: key => cursors.get(key)?.cursor,
    positionOf: key => cursors.get(key)?.position,
    localRowsOf: key => cursors.get(key)?.localRows,
    instancePositionsOf: key => cursors.get(key)?.instancePositions,
    standIns: reaction =>
      standInsOf(checkpointer.standIns(), reaction).flatMap(({ key }) => cursors.get(key)?.cursor ?? []),
    lastReader() {
      if (cursors.size < opened.size) return undefined
      let last: LastReader = { name: null, position: commitIndex() }
      for (const [key, { position, lastIndex }] of cursors) {
        if (position >= Math.min(last.position, lastIndex)) continue
        const { kind, name } = readerOfKey(key)
        last = { name: `${kind} ${name}`, position }
      }
      return last
    },
    isProcessPaused: pauses.isProcessPaused,
    setPaused({ kind, name, isPaused }) {
      if (kind === 'process') pauses.setProcess(name, isPaused)
      else pauses.setHandler(name, isPaused)
      reviewPauses()
    },
    reviewPauses,
    owedEntries,
    committed() {
      if (cursors.size > 0 && !isEnding()) skippedAlarm.within(recordSkippedMs)
    },
    recordSkipped,
    mark: () => Promise.all([...cursors.values()].map(({ cursor }) => cursor.mark())),
    isWorking: () => cursors.values().some(({ cursor }) => cursor.isWorking()),
    logAll: () =>
      Promise.all([...cursors].map(async ([key, { cursor }]) => [key, await cursor.logAll()] as const)),
    drain: () => Promise.all([...cursors.values()].map(routed => routed.drain())),
  }
}

async function missedBy(
  { environment, partition, firstIndex }: PartitionCursorsInit,
  { key, reads, startFrom }: Reaction,
  positions: CheckpointPositions,
  progress: { readonly position: number; readonly marked: number },
): Promise<Missed | undefined> {
  if (reads === undefined) return undefined
  const { store, clock } = environment
  const isUnrecorded = startFrom === 'now' && isStartUnrecorded(positions, key)
  const range = { partition, throughIndex: firstIndex }
  const began = isUnrecorded ? await firstPosition(store, key, range, () => nextTurn(clock)) : 0
  return findMissed({
    reaction: key,
    reads,
    positions,
    ...progress,
    began,
    renamed: environment.renamed,
  })
}
