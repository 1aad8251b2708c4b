// The reactions of one partition, for as long as this node leads it: begins where the last leader wrote down that it was.
import type { Clock } from '../core/clock.ts'
import { cutsPartition } from '../core/event-order.ts'
import { ownIdPrefix } from '../core/system-types.ts'
import type { Truncation } from '../store/shared-log.ts'
import { seldom } from '../time/seldom.ts'
import { nextTurn, oncePerTurn, pause, within } from '../time/waiting.ts'
import {
  type Checkpoint,
  checkpointKey,
  firstPlace,
  type Loss,
  lastPart,
  readPart,
  resumedKey,
} from './checkpoint-aggregate.ts'
import { type Checkpointer, type CheckpointerInit, createCheckpointer } from './checkpointer.ts'
import { type Consumers, consumerKey, isOutdatedKey, type StoredConsumer } from './consumer.ts'
import { type ConsumerPartition, createConsumerPartition, nothingHere } from './consumer-partition.ts'
import { type Cursor, createCursor } from './cursor.ts'
import { type LeftBehindInit, standInsOf } from './left-behind.ts'
import { findMissed, isBeginningUnsaid, type Missed } from './missed.ts'
import { firstNameOf, ownersOf, renamedMark } from './names.ts'
import { createParkedEvents } from './parked-events.ts'
import {
  type Reaction,
  type ReactionEnvironment,
  type ReactionLog,
  retryDelayMs,
  waitingForFiles,
} from './reaction.ts'
import { type Restores, readRestored, restoresIn } from './restores.ts'
import { createTimers, type StuckTimers, type Timers } from './timers.ts'

/** After a loss of events it is looked so often whether somebody has resumed the reactions. */
const lookMs = 1000
/** Nobody resumes them more often. */
const resumedMax = 10_000
/** So many are set before others go on. */
const timersPerTurn = 1000

export interface PartitionReactionsInit {
  readonly environment: ReactionEnvironment
  readonly partition: number
  readonly term: number
  /** Committed when this leadership began to serve: `now` for a reaction that has never run here. */
  readonly firstIndex: number
  /** Committed when the code of a reaction came, if that was while this node led the partition: its `now`. */
  readonly addedAt: (reaction: string) => number | undefined
  /** The last loss of events that this node has noticed. */
  readonly truncation: Truncation | undefined
  readonly isKnownProcess: (process: string) => boolean
  readonly reactionsOf: (led: Led) => readonly Reaction[]
  /** It does not say its first name, and is not run: what is stored under that would be left behind. */
  readonly onMisnamed: (reaction: string, message: string) => void
  /** Consumers may have more to hand out. */
  readonly onConsumerNews: () => void
}

/** What reactions of one leadership share. */
export interface Led {
  readonly partition: number
  readonly timers: Timers
  readonly checkpointer: Checkpointer
}

/** The handler or process that is furthest behind in a partition: all others are done with everything up to there. */
export interface LastReader {
  /** `handler mail`; null when there is none, or all have seen everything. */
  readonly name: string | null
  readonly position: number
}

export interface PartitionReactions {
  readonly partition: number
  readonly term: number
  committed(index: number): void
  /** Reactions that were not there at the beginning. */
  refresh(): void
  /** Undefined until it is known where all of them are. */
  lastReader(): LastReader | undefined
  /** Undefined until it is known where the last leader was, and when nothing new is begun any more. */
  consumer(consumer: StoredConsumer): ConsumerPartition | undefined
  /** One that somebody has asked for since this node leads. */
  openConsumer(name: string): ConsumerPartition | undefined
  /** Those that are not in the list any more need no place. */
  forgetConsumers(list: Consumers): void
  /** Of handlers that have no file any more, and for which the reaction with this key stands in. */
  standIns(reaction: string): readonly Cursor[]
  /** For what has nobody any more. Undefined until it is known what there is. */
  left(): LeftBehindInit | undefined
  /** Who had a place here before this leadership, and has it still: see {@link ownersOf}. Undefined until that is known. */
  formerOwners(): readonly string[] | undefined
  /** Undefined until it is known where the reaction was. */
  cursor(reaction: string): Cursor | undefined
  lag(reaction: string): number
  /** The shared store has lost events: nothing runs until somebody resumes it. */
  loss(): Loss | undefined
  timers(process: string): number
  stuckTimers(): readonly StuckTimers[]
  /** Resolves when the log has the places of all that was performed before, or the leadership is over. */
  logPlaces(): Promise<void>
  /** Begins nothing more, waits so long for what is under way, and writes down what is done. Never rejects. */
  drain(options: { readonly timeoutMs: number }): Promise<void>
  /** This node leads the partition no more. */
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
  /** By name. */
  const consumers = new Map<string, ConsumerPartition>()
  /** What each wants. Also those whose first place is not written down yet. */
  const opened = new Map<string, string>()
  /** Where the work of each ends: never, unless it is done in the place of another one. */
  const lastIndexes = new Map<string, number>()
  let commitIndex = init.firstIndex
  /** Once it is read where the last leader was. */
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
          await pause(clock, lookMs, signal)
          continue
        }
        await setTimers(known.state.timers)
        if (signal.aborted) return
        const isUnlogged = ([reaction, place]: readonly [string, number]): boolean =>
          place > (logged.state.positions[reaction] ?? 0)
        const unlogged = Object.fromEntries(Object.entries(kept).filter(isUnlogged))
        const checkpointer = createCheckpointer({
          ...{ environment, partition, term, known, kept, unlogged, signal },
        })
        const { positions } = known.state
        begun = { positions, owners: ownersOf(positions), checkpointer, restores }
      } catch (error) {
        if (signal.aborted) return
        const text = `reactions: the checkpoint of partition ${partition} cannot be read: ${String(error)}`
        if (attempt > 3) seldom(log, clock, `reactions: ${String(error)}`).warn({ partition, attempt }, text)
        await pause(clock, retryDelayMs(attempt), signal)
      }
    }
    refresh()
    init.onConsumerNews()
  }

  /** There may be a million. */
  async function setTimers(all: Checkpoint['timers']): Promise<void> {
    let count = 0
    for (const [key, timer] of all) {
      timers.set(timer, key)
      count += 1
      if (count % timersPerTurn === 0) await nextTurn(clock)
    }
  }

  /** The last part that is whole. One that a leader began and did not end is passed over. */
  async function readKnown(): Promise<CheckpointerInit['known']> {
    // It throws before all that earlier leaders wrote can be read here.
    await environment.load(partition, checkpointKey(partition, 1))
    const throughIndex = commitIndex
    const last = await lastPart(store, partition, throughIndex)
    for (let part = last; ; part -= 1) {
      const found = await readPart(store, { partition, part, throughIndex }, () => nextTurn(clock))
      if (found.state.isWhole || part === 1) return { ...found, part, lastPart: last }
    }
  }

  /** The loss of events that nobody has dealt with. It is in the checkpoint, so that whoever leads next finds it. */
  async function openLoss({ state, part }: CheckpointerInit['known']): Promise<Loss | undefined> {
    const { truncation } = init
    if (state.lost === undefined && truncation === undefined) return undefined
    const range = { partition, fromSequence: 1, throughIndex: init.firstIndex, limit: resumedMax }
    const last = (await store.readAggregate(resumedKey, range)).at(-1)
    const resumed = last?.sequence ?? 0
    if (state.lost !== undefined && state.lost.resumed >= resumed) return state.lost
    // This node may have noticed one that another leader has written down, and somebody has dealt with.
    const dealtWithMs = Math.max(state.lost?.timeMs ?? 0, last?.timeMs ?? 0)
    if (truncation === undefined || truncation.knownMs <= dealtWithMs) return undefined
    const { keptIndex, lostIndex, timeMs } = truncation
    const lost = { keptIndex, lostIndex, timeMs, resumed }
    // A leader that did not know of it yet may have written down places in what was lost.
    const positions = Object.fromEntries(
      Object.entries(state.positions).map(([key, index]) => [key, Math.min(index, keptIndex)]),
    )
    await environment.execute(partition, {
      aggregate: checkpointKey(partition, part),
      // Its epoch is after all that were lost: no late checkpoint of theirs counts.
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
      else if (opened.get(reaction.key) !== wantsOf(reaction)) void openAgain(reaction, begun)
      if (reaction.insteadOf === undefined) continue
      for (const { key, through } of standInsOf(begun.checkpointer.places(), reaction.key))
        if (!opened.has(key)) void open(reaction.insteadOf(key), begun, through)
    }
  }

  /** Its file was saved, and wants other events: as if another leader went on from here. */
  async function openAgain(reaction: Reaction, led: NonNullable<typeof begun>): Promise<void> {
    const { key } = reaction
    const cursor = cursors.get(key)
    opened.set(key, wantsOf(reaction))
    await cursor?.drain()
    // What has just ended is written down first.
    await nextTurn(clock)
    if (!signal.aborted && !isDraining) await open(reaction, { ...led, positions: led.checkpointer.places() })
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
    const place = known ?? (reaction.startFrom === 'now' ? now : 0)
    const missed = await missedBy(reaction, positions, place)
    if (signal.aborted || isDraining) return
    // Kept as places of its kind are.
    const asPlace = reaction.isRepeatable === true ? { passed: 0 } : { performed: 0, passed: 0 }
    if (missed !== undefined) {
      for (const [note, from] of Object.entries(missed.notes)) checkpointer.note(note, from, asPlace)
      if (missed.outdated.size > 0) checkpointer.forget(one => missed.outdated.has(one))
    }
    const fill = missed?.fill
    const position = fill?.from ?? place
    // Whoever reads from the beginning, and finds nothing written down, has read everything.
    const isOtherFilter = missed !== undefined && Object.values(missed.notes).some(from => from > 0)
    const { parkedBy: owner } = reaction
    const cursor = createCursor({
      ...(owner === undefined
        ? {}
        : { parked: createParkedEvents({ environment, place: { owner, partition }, term }) }),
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
          if (fill !== undefined) checkpointer.note(fill.key, fill.through, asPlace)
          checkpointer.note(key, index, { ...counts, passed })
        }
      },
      whenRoom: checkpointer.whenRoom,
    })
    // Written before anything is handled: the next leader must not take a later moment for `now`, nor a later name for the first.
    const isNew = known === undefined && reaction.startFrom === 'now'
    if (isNew || (follows !== key && positions[key] === undefined))
      checkpointer.note(key, place, { passed: 0 })
    if (isNew || isRenamed || isOtherFilter) {
      await checkpointer.flush()
      if (signal.aborted || isDraining) return
    }
    // Another one has its place by now.
    if (opened.get(key) !== wantsOf(reaction)) return
    cursors.set(key, cursor)
    cursor.advance()
  }

  async function missedBy(
    { key, reads, startFrom }: Reaction,
    positions: Checkpoint['positions'],
    place: number,
  ): Promise<Missed | undefined> {
    if (reads === undefined) return undefined
    const isUnsaid = startFrom === 'now' && isBeginningUnsaid(positions, key)
    const range = { partition, throughIndex: init.firstIndex }
    const began = isUnsaid ? await firstPlace(store, key, range, () => nextTurn(clock)) : 0
    return findMissed({ reaction: key, reads, positions, place, began, renamed: environment.renamed })
  }

  const wake = oncePerTurn(clock, () => {
    for (const cursor of cursors.values()) cursor.advance()
  })

  const beginning = Promise.withResolvers<void>()
  // That the leadership serves is heard a moment before the state is complete here.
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
      // Who asks may not have heard yet that it was reset.
      if (known !== undefined && known.consumer.generation >= consumer.generation) return known
      const isElsewhere = consumer.order !== undefined && partition !== cutsPartition
      const created = isElsewhere
        ? nothingHere(consumer)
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
            onNews: init.onConsumerNews,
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
        : standInsOf(begun.checkpointer.places(), reaction).flatMap(({ key }) => cursors.get(key) ?? []),
    left: () =>
      begun === undefined || isDraining || signal.aborted
        ? undefined
        : {
            ...{ environment, partition, term, timers, signal },
            ...{ checkpointer: begun.checkpointer, commitIndex: () => commitIndex },
          },
    formerOwners() {
      const now = new Set(begun === undefined ? [] : ownersOf(begun.checkpointer.places()))
      return begun?.owners.filter(owner => now.has(owner))
    },
    cursor: key => cursors.get(key),
    lastReader() {
      if (begun === undefined || cursors.size < opened.size) return undefined
      let last: LastReader = { name: null, position: commitIndex }
      for (const [key, cursor] of cursors) {
        const { position } = cursor.status()
        if (position >= (lastIndexes.get(key) ?? Number.POSITIVE_INFINITY)) continue
        const [kind, name] = key.split('/')
        if (position < last.position) last = { name: `${kind} ${name?.replace(/@\d+$/, '')}`, position }
      }
      return last
    },
    loss: () => loss,
    lag: key =>
      Math.max(0, commitIndex - (cursors.get(key)?.status().position ?? loss?.keptIndex ?? commitIndex)),
    timers: process => timers.count(process),
    stuckTimers: timers.stuck,
    async logPlaces() {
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

// The reactions of one partition mostly stand at the same place: what one of them reads, the others need not read again.

/** Keeps the page that was read last for as long as this turn lasts. */
function sharePages(
  store: Pick<ReactionLog, 'readPartition'>,
  clock: Clock,
): Pick<ReactionLog, 'readPartition'> {
  let last: { readonly name: string; readonly page: ReturnType<ReactionLog['readPartition']> } | undefined
  return {
    readPartition(partition, range) {
      // Each filter has another page.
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

/** Places that were kept beside the log are later ones, or the same. */
function withKept(
  known: CheckpointerInit['known'],
  kept: Readonly<Record<string, number>>,
): CheckpointerInit['known'] {
  const positions = { ...known.state.positions }
  for (const [reaction, position] of Object.entries(kept))
    positions[reaction] = Math.max(position, positions[reaction] ?? 0)
  return { ...known, state: { ...known.state, positions } }
}
