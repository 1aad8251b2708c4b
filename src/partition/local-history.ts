// The history of aggregates in the store of this node. A long one is read page by page, in turns with others and with everything else:
// a load that held the thread for longer than an election timeout would cost this node every leadership it has.
import type { Clock } from '../core/clock.ts'
import type { AggregateKey } from '../core/command.ts'
import { HistoryElsewhere } from '../core/history-elsewhere.ts'
import type { StoredEvent } from '../core/record.ts'
import { isSystemType, removedEventType } from '../core/system-types.ts'
import type { LocalStore } from '../store/store.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import {
  type ActorInit,
  type AggregateActor,
  keepRetry,
  loadPageEvents,
  newActor,
  standStill,
  takeStored,
} from './aggregate-actor.ts'
import { IdFilter } from './command-ids.ts'
import { TryAgain } from './journal.ts'
import { keptOutcomeType, retriesKey, retriesPrefix } from './outcomes.ts'

/** Events whose command ids are read at once: about as long as the store takes to look for one id. */
const olderIdsPerRead = 32
/** Aggregates with retries that are kept are known by heart, so that others need not be searched for any. Of more, each is. */
const retriedMax = 500

/** What is read of a partition, and how far it is committed. */
interface Range {
  readonly partition: number
  readonly throughIndex: number
}

export interface LocalHistory {
  /** At once what has one page of history at most, else a promise. `isWanted` false ends it: undefined. */
  load(
    init: ActorInit,
    options: { readonly throughIndex: number; readonly isWanted: () => boolean },
  ): AggregateActor | Promise<AggregateActor | undefined>
  readStream(
    aggregate: AggregateKey,
    range: Range & { readonly fromSequence: number; readonly limit: number },
  ): readonly StoredEvent[]
  readCommand(
    aggregate: AggregateKey,
    command: Range & { readonly commandId: string },
  ): readonly StoredEvent[]
  /** As they are stored: what is encrypted stays so. */
  readonly readPartition: LocalStore['readPartition']
  /** The same as {@link readCommand}, but most ids are known to be new without a look. */
  eventsOf(actor: AggregateActor, command: Range & { readonly commandId: string }): readonly StoredEvent[]
  /** A retry to this aggregate is kept from now on. */
  retried(aggregate: AggregateKey): void
  /** This node serves one more partition: its predecessors may have kept retries there. */
  leads(): void
}

/** Pauses after each page, and until events that rest in the archive are here. */
type Steps<Result> = Generator<Promise<void> | undefined, Result, void>

interface Load {
  readonly steps: Steps<AggregateActor>
  readonly isWanted: () => boolean
  readonly resolve: (actor: AggregateActor | undefined) => void
  readonly reject: (error: unknown) => void
}

const none: readonly StoredEvent[] = []

export function createLocalHistory(init: {
  readonly store: LocalStore
  readonly clock: Clock
  readonly cipher: Pick<SubjectCipher, 'open' | 'openState'>
}): LocalHistory {
  const { store, clock, cipher } = init
  /** The next one to go on stands first. There are no more than callers that wait for one, and those the host bounds. */
  const loads: Load[] = []
  /** Where retries are kept. What is proposed and not written yet is in it too, so nothing is taken out again. */
  const retried = new IdFilter()
  let isRetriedRead = false
  let hasManyRetried = false

  function resume(): void {
    const load = loads.shift()
    if (load !== undefined) goOn(load)
    if (loads.length > 0) clock.soon(resume)
  }

  function goOn(load: Load): void {
    const { steps, isWanted, resolve, reject } = load
    try {
      const step = isWanted() ? steps.next() : { done: true as const, value: undefined }
      if (step.done === true) resolve(step.value)
      else if (step.value === undefined) loads.push(load)
      else step.value.then(() => add(load), reject)
    } catch (error) {
      reject(error)
    }
  }

  function add(load: Load): void {
    loads.push(load)
    if (loads.length === 1) clock.soon(resume)
  }

  function* readPage(
    ...[key, range]: Parameters<LocalStore['readAggregate']>
  ): Steps<readonly StoredEvent[]> {
    for (;;) {
      try {
        return store.readAggregate(key, range)
      } catch (error) {
        if (!(error instanceof HistoryElsewhere) || store.fetch === undefined) throw error
        yield store.fetch(error.blocks)
      }
    }
  }

  /** Whoever asks begins anew when the events are here. */
  function orFetch<Result>(read: () => Result): Result {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof HistoryElsewhere)) throw error
      const { blocks, message } = error
      throw new TryAgain(message, async () => await store.fetch?.(blocks))
    }
  }

  /** Snapshot, if it is one of this code, and the events after it. Pauses after each page. */
  function* loadActor(actorInit: ActorInit, throughIndex: number): Steps<AggregateActor> {
    const { key, definition, definitionId, partition } = actorInit
    const found = definition.snapshotEvery === undefined ? undefined : store.latestSnapshot(key)
    const usable =
      found !== undefined && found.definition === definitionId && found.index <= throughIndex
        ? found
        : undefined
    const opened = usable === undefined ? undefined : cipher.openState(usable.state, usable)
    // One that holds what is forgotten cannot be opened any more: the events say what is left.
    const snapshot = usable === undefined || opened === undefined ? undefined : { ...usable, ...opened }
    const actor = newActor(actorInit, snapshot)
    for (;;) {
      const fromSequence = actor.committedSequence + 1
      const page = yield* readPage(key, { partition, fromSequence, throughIndex, limit: loadPageEvents })
      for (const event of page) takeStored(actor, cipher.open(event))
      if (page.length < loadPageEvents) break
      yield undefined
    }
    if (mayHaveRetries(key)) yield* loadKeptRetries(actor, throughIndex)
    standStill(actor)
    return actor
  }

  function* loadKeptRetries(actor: AggregateActor, throughIndex: number): Steps<void> {
    const { partition } = actor
    const retries = retriesKey(actor.key)
    for (;;) {
      const fromSequence = (actor.keptRetries?.count ?? 0) + 1
      const range = { partition, fromSequence, throughIndex, limit: loadPageEvents }
      const page = store.readAggregate(retries, range)
      for (const { commandId } of page) keepRetry(actor, commandId)
      if (page.length < loadPageEvents) return
      yield undefined
    }
  }

  function mayHaveRetries(key: AggregateKey): boolean {
    if (isSystemType(key.type)) return false
    if (!isRetriedRead) {
      const found = store.aggregates({
        type: keptOutcomeType,
        after: { type: keptOutcomeType, id: retriesPrefix },
        limit: retriedMax + 1,
        commitIndexOf: () => Number.MAX_SAFE_INTEGER,
      })
      for (const { id } of found) retried.add(id)
      hasManyRetried = found.length > retriedMax
      isRetriedRead = true
    }
    return hasManyRetried || retried.mayHold(retriesKey(key).id)
  }

  /**
   * Reads some of the command ids that a snapshot stood for, the newest first. To be called when the store had to be asked for
   * one: so what is spent on reading is never much more than what was spent on asking, and ends it.
   */
  function readOlderIds(actor: AggregateActor, throughIndex: number): void {
    const { key, partition, commandIds } = actor
    const { unreadThrough } = commandIds
    if (unreadThrough === 0) return
    const fromSequence = Math.max(1, unreadThrough + 1 - olderIdsPerRead)
    const limit = unreadThrough + 1 - fromSequence
    let read: readonly StoredEvent[]
    try {
      read = store.readAggregate(key, { partition, fromSequence, throughIndex, limit })
    } catch (error) {
      // The store goes on to be asked for each id, which takes less than to fetch them.
      if (error instanceof HistoryElsewhere) return
      throw error
    }
    for (const event of read) commandIds.remember(event.commandId)
    commandIds.unreadThrough = fromSequence - 1
    // Those of events that are gone only the store knows.
    const removed = read.findLast(({ type }) => type === removedEventType)
    if (removed === undefined) return
    actor.removedSequence = Math.max(actor.removedSequence, removed.sequence)
    commandIds.unreadThrough = 0
  }

  return {
    load(actorInit, { throughIndex, isWanted }) {
      const steps = loadActor(actorInit, throughIndex)
      const first = steps.next()
      if (first.done === true) return first.value
      return new Promise((resolve, reject) => {
        const load = { steps, isWanted, resolve, reject }
        if (first.value === undefined) add(load)
        else first.value.then(() => add(load), reject)
      })
    },
    readPartition: (partition, range) => orFetch(() => store.readPartition(partition, range)),
    readStream: (aggregate, range) => orFetch(() => store.readAggregate(aggregate, range)).map(cipher.open),
    readCommand: (aggregate, command) =>
      orFetch(() => store.readCommand(aggregate, command)).map(cipher.open),
    eventsOf(actor, command) {
      if (!actor.commandIds.mayHold(command.commandId) && actor.removedSequence === 0) return none
      const found = orFetch(() => store.readCommand(actor.key, command))
      if (found.length === 0) readOlderIds(actor, command.throughIndex)
      return found.map(cipher.open)
    },
    retried: aggregate => retried.add(retriesKey(aggregate).id),
    leads() {
      isRetriedRead = false
    },
  }
}
