// Runs the reactions of one partition while this node leads it, starting from the previous leader's checkpoint.

import type { Clock } from '../../core/clock.ts'
import { cutsPartition } from '../../core/event-order.ts'
import { ownIdPrefix } from '../../core/system-types.ts'
import type { Truncation } from '../../store/shared-log.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { nextTurn, oncePerTurn, pause, within } from '../../time/waiting.ts'
import { type Consumers, consumerKey, isOutdatedKey, type StoredConsumer } from '../consumer/consumer.ts'
import {
  type ConsumerPartition,
  createConsumerPartition,
  emptyConsumerPartition,
} from '../consumer/consumer-partition.ts'
import { createParkedEvents } from '../dead-letters/parked-events.ts'
import { createTimers, type StuckTimers, type Timers } from '../process/timers.ts'
import {
  type Checkpoint,
  checkpointKey,
  firstPosition,
  type Loss,
  lastPart,
  readPart,
  resumedKey,
} from './checkpoint-aggregate.ts'
import { readerOfKey } from './checkpoint-keys.ts'
import { type Checkpointer, type CheckpointerInit, createCheckpointer } from './checkpointer.ts'
import { type Cursor, createCursor } from './cursor.ts'
import { type LeftBehindInit, standInsOf } from './left-behind.ts'
import { findMissed, isStartUnrecorded, type Missed } from './missed-events.ts'
import { firstNameOf, ownersOf, renamedMark } from './names.ts'
import {
  type Reaction,
  type ReactionEnvironment,
  type ReactionLog,
  retryDelayMs,
  waitingForFiles,
} from './reaction.ts'
import { type Restores, readRestored, restoresIn } from './restores.ts'

/** After a loss of events, this is how often the partition checks whether an operator has resumed the reactions. */
const resumePollMs = 1000
/** An upper bound on how often reactions are ever resumed. */
const resumedMax = 10_000
/** The number of timers set before yielding to other work. */
const timersPerTurn = 1000

export interface PartitionReactionsInit {
  readonly environment: ReactionEnvironment
  readonly partition: number
  readonly term: number
  /** The commit index when this leadership began to serve. It is `now` for a reaction that has never run here. */
  readonly firstIndex: number
  /**
   * Returns the commit index at which a reaction's code was loaded, if that happened during this leadership. It is that
   * reaction's `now`.
   */
  readonly addedAt: (reaction: string) => number | undefined
  /** The last loss of events that this node has noticed. */
  readonly truncation: Truncation | undefined
  readonly isKnownProcess: (process: string) => boolean
  readonly reactionsOf: (led: LeadershipContext) => readonly Reaction[]
  /** Called for a renamed reaction without `formerly`. It is not run, because its stored state would be orphaned. */
  readonly onMisnamed: (reaction: string, message: string) => void
  /** Called when consumers may have more events to hand out. */
  readonly onConsumerChange: () => void
}

/** The state that the reactions of one leadership share. */
export interface LeadershipContext {
  readonly partition: number
  readonly timers: Timers
  readonly checkpointer: Checkpointer
}

/** The slowest handler or process manager of a partition. All others are done up to its position. */
export interface LastReader {
  /** A name such as `handler mail`, or null if no reader lags. */
  readonly name: string | null
  readonly position: number
}

export interface PartitionReactions {
  readonly partition: number
  readonly term: number
  committed(index: number): void
  /** Starts reactions that were added or changed since the leadership began. */
  refresh(): void
  /** Returns undefined until all positions are known. */
  lastReader(): LastReader | undefined
  /** Returns undefined until the checkpoint is loaded, and while draining. */
  consumer(consumer: StoredConsumer): ConsumerPartition | undefined
  /** Returns a consumer only if it was already opened during this leadership. */
  openConsumer(name: string): ConsumerPartition | undefined
  /** Drops the positions of consumers that are no longer listed. */
  forgetConsumers(list: Consumers): void
  /** Returns the cursors of removed handlers for which this reaction stands in. */
  standIns(reaction: string): readonly Cursor[]
  /** Gives access to orphaned state. Returns undefined until the checkpoint is loaded. */
  left(): LeftBehindInit | undefined
  /**
   * Returns the owners whose positions predate this leadership and still exist (see {@link ownersOf}), or undefined
   * until that is known.
   */
  formerOwners(): readonly string[] | undefined
  /** Returns undefined until the reaction's position is known. */
  cursor(reaction: string): Cursor | undefined
  lag(reaction: string): number
  /** Returns the shared store's unresolved loss of events. Nothing runs until an operator resumes the reactions. */
  loss(): Loss | undefined
  timers(process: string): number
  stuckTimers(): readonly StuckTimers[]
  /** Resolves when all progress so far is in the log, or the leadership has ended. */
  logPositions(): Promise<void>
  /** Starts no new work, waits up to the timeout for current work and writes a checkpoint. Never rejects. */
  drain(options: { readonly timeoutMs: number }): Promise<void>
  /** Called when this node stops leading the partition. */
  stop(): void
}

export function createPartitionReactions(init: PartitionReactionsInit): PartitionReactions {
  const { partition, term } = init
  const { clock, log } = init.environment
  const { store } = init.environment
  const environment = { ...init.environment, store: { ...store, ...sharePages(store, clock) } }
  const over = new AbortController()
  const { signal } = over
  const timers = createTimers({
    environment,
    partition,
    signal,
    commitIndex: () => commitIndex,
    isKnown: init.isKnownProcess,
  })
  const cursors = new Map<string, Cursor>()
  /** Keyed by consumer name. */
  const consumers = new Map<string, ConsumerPartition>()
  /** The filter and backfill of each opened reaction, even if its first position is not yet written. */
  const opened = new Map<string, string>()
  /** The index at which each reaction's work ends. It is infinite except for stand-ins. */
  const lastIndexes = new Map<string, number>()
  let commitIndex = init.firstIndex
  /** Set once the previous leader's checkpoint is loaded. */
  let begun:
    | {
        readonly positions: Checkpoint['positions']
        readonly owners: readonly string[]
        readonly checkpointer: Checkpointer
        readonly restores: Restores
      }
    | undefined
  let isDraining = false
  let loss: Loss | undefined

  async function begin(): Promise<void> {
    for (let attempt = 1; begun === undefined && !signal.aborted; attempt += 1) {
      try {
        const kept = (await environment.places?.kept(partition)) ?? {}
        const logged = await readKnown()
        const restores = restoresIn(await readRestored(store, { partition, throughIndex: init.firstIndex }))
        const known = withKept(logged, kept)
        loss = await openLoss(known)
        if (signal.aborted) return
        if (loss !== undefined) {
          attempt = 0
          await pause(clock, resumePollMs, signal)
          continue
        }
        await setTimers(known.state.timers)
        if (signal.aborted) return
        const isUnlogged = ([reaction, checkpoint]: readonly [string, number]): boolean =>
          checkpoint > (logged.state.positions[reaction] ?? 0)
        const unlogged = Object.fromEntries(Object.entries(kept).filter(isUnlogged))
        const checkpointer = createCheckpointer({
          environment,
          partition,
          term,
          known,
          kept,
          unlogged,
          signal,
        })
        const { positions } = known.state
        begun = { positions, owners: ownersOf(positions), checkpointer, restores }
      } catch (error) {
        if (signal.aborted) return
        const text = `reactions: the checkpoint of partition ${partition} cannot be read: ${String(error)}`
        if (attempt > 3)
          throttledLog(log, clock, `reactions: ${String(error)}`).warn({ partition, attempt }, text)
        await pause(clock, retryDelayMs(attempt), signal)
      }
    }
    refresh()
    init.onConsumerChange()
  }

  /** Yields regularly, because there may be a million timers. */
  async function setTimers(all: Checkpoint['timers']): Promise<void> {
    let count = 0
    for (const [key, timer] of all) {
      timers.set(timer, key)
      count += 1
      if (count % timersPerTurn === 0) await nextTurn(clock)
    }
  }

  /** Reads the last complete part. A part that a leader left unfinished is skipped. */
  async function readKnown(): Promise<CheckpointerInit['known']> {
    // This throws until everything that earlier leaders wrote is readable here.
    await environment.load(partition, checkpointKey(partition, 1))
    const throughIndex = commitIndex
    const last = await lastPart(store, partition, throughIndex)
    for (let part = last; ; part -= 1) {
      const found = await readPart(store, { partition, part, throughIndex }, () => nextTurn(clock))
      if (found.state.isWhole || part === 1) return { ...found, part, lastPart: last }
    }
  }

  /**
   * Returns the unresolved loss of events, if any. It is recorded in the checkpoint, so that the next leader finds it.
   */
  async function openLoss({ state, part }: CheckpointerInit['known']): Promise<Loss | undefined> {
    const { truncation } = init
    if (state.lost === undefined && truncation === undefined) return undefined
    const range = { partition, fromSequence: 1, throughIndex: init.firstIndex, limit: resumedMax }
    const last = (await store.readAggregate(resumedKey, range)).at(-1)
    const resumed = last?.sequence ?? 0
    if (state.lost !== undefined && state.lost.resumed >= resumed) return state.lost
    // Another leader may have recorded the same loss, and an operator may have resolved it.
    const dealtWithMs = Math.max(state.lost?.timeMs ?? 0, last?.timeMs ?? 0)
    if (truncation === undefined || truncation.knownMs <= dealtWithMs) return undefined
    const { keptIndex, lostIndex, timeMs } = truncation
    const lost = { keptIndex, lostIndex, timeMs, resumed }
    // A leader that was unaware of the loss may have recorded positions in the lost range.
    const positions = Object.fromEntries(
      Object.entries(state.positions).map(([key, index]) => [key, Math.min(index, keptIndex)]),
    )
    await environment.execute(partition, {
      aggregate: checkpointKey(partition, part),
      // This epoch exceeds all lost ones, which fences off their late checkpoints.
      command: { type: 'Checkpoint', data: { positions, lost, epoch: timeMs } },
      commandId: `${ownIdPrefix}lost/${environment.checkpointScope?.() ?? ''}${partition}/${timeMs}`,
      metadata: {},
    })
    return lost
  }

  function refresh(): void {
    if (begun === undefined || signal.aborted || isDraining) return
    for (const reaction of init.reactionsOf({ partition, timers, checkpointer: begun.checkpointer })) {
      if (!opened.has(reaction.key)) void open(reaction, begun)
      else if (opened.get(reaction.key) !== wantsOf(reaction)) void reopen(reaction, begun)
      if (reaction.insteadOf === undefined) continue
      for (const { key, of, through } of standInsOf(begun.checkpointer.positions(), reaction.key))
        if (!opened.has(key)) void open(reaction.insteadOf(of), begun, through)
    }
  }

  /** Restarts a reaction whose reloaded file wants other events, as a new leader would. */
  async function reopen(reaction: Reaction, led: NonNullable<typeof begun>): Promise<void> {
    const { key } = reaction
    const cursor = cursors.get(key)
    opened.set(key, wantsOf(reaction))
    await cursor?.drain()
    // Work that has just finished is recorded first.
    await nextTurn(clock)
    if (!signal.aborted && !isDraining)
      await open(reaction, { ...led, positions: led.checkpointer.positions() })
  }

  async function open(
    reaction: Reaction,
    { positions, checkpointer, restores }: NonNullable<typeof begun>,
    through = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    const { key, names } = reaction
    opened.set(key, wantsOf(reaction))
    lastIndexes.set(key, through)
    const first = names && firstNameOf(positions, names)
    if (names !== undefined && first !== undefined) {
      const what = `${names.kind} ${names.name}: what it has done is stored under its first name, ${first}`
      init.onMisnamed(key, `${what}: add formerly: '${first}' to its definition, or take a name that is new`)
      return
    }
    const mark = names === undefined || names.name === names.stored ? undefined : renamedMark(names)
    const isRenamed = mark !== undefined && positions[mark] === undefined
    if (isRenamed) checkpointer.note(mark, 1, { passed: 0 })
    const { follows = key } = reaction
    const known = positions[key] ?? positions[follows]
    const now = Math.max(init.firstIndex, init.addedAt(key) ?? 0)
    const checkpoint = known ?? (reaction.startFrom === 'now' ? now : 0)
    const missed = await missedBy(reaction, positions, checkpoint)
    if (signal.aborted || isDraining) return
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
    const { parkedBy: owner } = reaction
    const cursor = createCursor({
      ...(owner === undefined
        ? {}
        : { parked: createParkedEvents({ environment, listId: { owner, partition }, term }) }),
      isNew: known === undefined,
      reaction: waitingForFiles(reaction, environment),
      partition,
      restores,
      environment,
      position,
      fill,
      commitIndex: () => Math.min(through, commitIndex),
      signal,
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
    })
    // This is written before any event is handled, so the next leader takes neither a later moment for `now` nor a
    // later name for the original.
    const isNew = known === undefined && reaction.startFrom === 'now'
    if (isNew || (follows !== key && positions[key] === undefined))
      checkpointer.note(key, checkpoint, { passed: 0 })
    if (isNew || isRenamed || isOtherFilter) {
      await checkpointer.flush()
      if (signal.aborted || isDraining) return
    }
    // A newer version of the reaction has replaced this one meanwhile.
    if (opened.get(key) !== wantsOf(reaction)) return
    cursors.set(key, cursor)
    cursor.advance()
  }

  async function missedBy(
    { key, reads, startFrom }: Reaction,
    positions: Checkpoint['positions'],
    checkpoint: number,
  ): Promise<Missed | undefined> {
    if (reads === undefined) return undefined
    const isUnrecorded = startFrom === 'now' && isStartUnrecorded(positions, key)
    const range = { partition, throughIndex: init.firstIndex }
    const began = isUnrecorded ? await firstPosition(store, key, range, () => nextTurn(clock)) : 0
    return findMissed({
      reaction: key,
      reads,
      positions,
      position: checkpoint,
      began,
      renamed: environment.renamed,
    })
  }

  const wake = oncePerTurn(clock, () => {
    for (const cursor of cursors.values()) cursor.advance()
  })

  const beginning = Promise.withResolvers<void>()
  // The notification that the leader serves arrives just before its state is complete.
  clock.soon(() => void begin().then(beginning.resolve))

  return {
    partition,
    term,
    committed(index) {
      commitIndex = index
      wake()
    },
    refresh,
    consumer(consumer) {
      if (begun === undefined || isDraining || signal.aborted) return undefined
      const known = consumers.get(consumer.name)
      // The caller may not know yet that the consumer was reset.
      if (known !== undefined && known.consumer.generation >= consumer.generation) return known
      const isElsewhere = consumer.order !== undefined && partition !== cutsPartition
      const created = isElsewhere
        ? emptyConsumerPartition(consumer)
        : createConsumerPartition({
            consumer,
            partition,
            term,
            environment,
            checkpointer: begun.checkpointer,
            restores: begun.restores,
            positions: begun.positions,
            commitIndex: () => commitIndex,
            signal,
            onChange: init.onConsumerChange,
          })
      consumers.set(consumer.name, created)
      return created
    },
    openConsumer: name => consumers.get(name),
    forgetConsumers(list) {
      begun?.checkpointer.forget(key => isOutdatedKey(key, list))
      for (const [name, { consumer }] of consumers)
        if (isOutdatedKey(consumerKey(consumer), list)) consumers.delete(name)
    },
    standIns: reaction =>
      begun === undefined
        ? []
        : standInsOf(begun.checkpointer.positions(), reaction).flatMap(({ key }) => cursors.get(key) ?? []),
    left: () =>
      begun === undefined || isDraining || signal.aborted
        ? undefined
        : {
            environment,
            partition,
            term,
            timers,
            signal,
            checkpointer: begun.checkpointer,
            commitIndex: () => commitIndex,
          },
    formerOwners() {
      const now = new Set(begun === undefined ? [] : ownersOf(begun.checkpointer.positions()))
      return begun?.owners.filter(owner => now.has(owner))
    },
    cursor: key => cursors.get(key),
    lastReader() {
      if (begun === undefined || cursors.size < opened.size) return undefined
      let last: LastReader = { name: null, position: commitIndex }
      for (const [key, cursor] of cursors) {
        const { position } = cursor.status()
        if (position >= (lastIndexes.get(key) ?? Number.POSITIVE_INFINITY)) continue
        if (position >= last.position) continue
        const { kind, name } = readerOfKey(key)
        last = { name: `${kind} ${name}`, position }
      }
      return last
    },
    loss: () => loss,
    lag: key =>
      Math.max(0, commitIndex - (cursors.get(key)?.status().position ?? loss?.keptIndex ?? commitIndex)),
    timers: process => timers.count(process),
    stuckTimers: timers.stuck,
    async logPositions() {
      await beginning.promise
      await begun?.checkpointer.log()
    },
    async drain({ timeoutMs }) {
      isDraining = true
      timers.stop()
      await within(clock, timeoutMs, Promise.all([...cursors.values()].map(cursor => cursor.drain())))
      await begun?.checkpointer.flush()
    },
    stop: () => over.abort(),
  }
}

const wantsOf = ({ reads }: Reaction): string => JSON.stringify(reads ?? null)

// A partition's reactions are usually at the same position, so they can share their reads.

/** Caches the last page until the end of this turn. */
function sharePages(
  store: Pick<ReactionLog, 'readPartition'>,
  clock: Clock,
): Pick<ReactionLog, 'readPartition'> {
  let last: { readonly name: string; readonly page: ReturnType<ReactionLog['readPartition']> } | undefined
  return {
    readPartition(partition, range) {
      // Filtered pages differ, so they are not shared.
      if (range.filter !== undefined) return store.readPartition(partition, range)
      const name = `${partition} ${range.afterIndex} ${range.throughIndex} ${range.limit}`
      if (last?.name === name) return last.page
      const page = store.readPartition(partition, range)
      if (last === undefined)
        clock.soon(() => {
          last = undefined
        })
      last = { name, page }
      return page
    },
  }
}

/** Merges in the positions stored outside the log, keeping the later of each pair. */
function withKept(
  known: CheckpointerInit['known'],
  kept: Readonly<Record<string, number>>,
): CheckpointerInit['known'] {
  const positions = { ...known.state.positions }
  for (const [reaction, position] of Object.entries(kept))
    positions[reaction] = Math.max(position, positions[reaction] ?? 0)
  return { ...known, state: { ...known.state, positions } }
}
