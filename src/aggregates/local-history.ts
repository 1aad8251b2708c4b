// Reads aggregate histories from the local store. Long histories are read page by page, interleaved with other work,
// because blocking the thread for an election timeout would cost this node all its leaderships.

import type { AggregateKey } from '../core/aggregate/command.ts'
import { isSystemType, removedEventType } from '../core/aggregate/system-types.ts'
import type { Clock } from '../core/clock.ts'
import type { StoredEvent } from '../core/events/record.ts'
import { HistoryOffloaded } from '../core/history/history-offloaded.ts'
import type { LocalStore } from '../store/store.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import { type CodeGuard, unguarded } from '../time/code-guard.ts'
import {
  type ActorInit,
  type AggregateActor,
  keepRetry,
  loadPageEvents,
  newActor,
  replayEvent,
  resetProposedState,
} from './aggregate-actor.ts'
import { createReplay, hasEvents, replayPage } from './aggregate-code.ts'
import { IdFilter } from './command-ids.ts'
import { TryAgain } from './journal.ts'
import { keptOutcomeType, retriesKey, retriesPrefix } from './outcomes.ts'

/** Reading this many events for their command ids takes about as long as one id lookup in the store. */
const olderIdsPerRead = 32
/**
 * Up to this many aggregates with stored retries are tracked in memory, so that others need no lookup. Beyond that,
 * every aggregate is checked.
 */
const retriedMax = 500
/** A postponed page stays in memory until its command is decided. A longer one gains little from sharing the guard. */
const postponedEventsMax = 100
const postponedBytesMax = 64 * 1024

const isShort = (page: readonly StoredEvent[]): boolean =>
  page.length <= postponedEventsMax &&
  page.reduce((bytes, { data, metadata }) => bytes + data.length + metadata.length, 0) <= postponedBytesMax

/** A partition and its commit index, which bounds a read. */
interface Range {
  readonly partition: number
  readonly throughIndex: number
}

export interface LocalHistory {
  /** Loads synchronously if the history fits one page and the disk is fast. Resolves to undefined if `isWanted` becomes false. */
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
  /** Returns events as stored, without decrypting them. */
  readonly readPartition: LocalStore['readPartition']
  /** Like {@link readCommand}, but recognises most new ids without reading the store. */
  eventsOf(actor: AggregateActor, command: Range & { readonly commandId: string }): readonly StoredEvent[]
  /** Records that this aggregate now has a stored retry. */
  retried(aggregate: AggregateKey): void
  /** Called when this node begins to serve a partition, where earlier leaders may have stored retries. */
  startedServing(): void
}

/** A load yields after each page, and while events are prefetched or fetched from the archive. */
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
  readonly codeGuard?: CodeGuard
}): LocalHistory {
  const { store, clock, cipher, codeGuard = unguarded } = init
  /** The queue of loads. It is bounded because the host limits the number of waiting callers. */
  const loads: Load[] = []
  /** The aggregates with stored retries. It includes unwritten proposals, so nothing is ever removed. */
  const retried = new IdFilter()
  let isRetriedRead = false
  let hasManyRetried = false

  function resume(): void {
    const load = loads.shift()
    if (load !== undefined && advance(load)) loads.push(load)
    if (loads.length > 0) clock.soon(resume)
  }

  /** Runs one step. Returns true if the load needs another turn. */
  function advance(load: Load): boolean {
    const { steps, isWanted, resolve, reject } = load
    try {
      const step = isWanted() ? steps.next() : { done: true as const, value: undefined }
      if (step.done === true) resolve(step.value)
      else if (step.value === undefined) return true
      else advanceAfter(step.value, load)
    } catch (error) {
      reject(error)
    }
    return false
  }

  /** A short load ends here, without queueing behind the pages of long ones. */
  function advanceAfter(waiting: Promise<void>, load: Load): void {
    waiting.then(() => advance(load) && add(load), load.reject)
  }

  function add(load: Load): void {
    loads.push(load)
    if (loads.length === 1) clock.soon(resume)
  }

  function* prefetch({ type, id }: AggregateKey, fromSequence: number, snapshotOf?: string): Steps<void> {
    const warming = store.prefetch?.({
      aggregate: { type, id },
      fromSequence,
      limit: loadPageEvents,
      snapshotOf,
    })
    if (warming !== undefined) yield warming
  }

  function* readPage(
    ...[key, range]: Parameters<LocalStore['readAggregate']>
  ): Steps<readonly StoredEvent[]> {
    for (;;) {
      try {
        return store.readAggregate(key, range)
      } catch (error) {
        if (!(error instanceof HistoryOffloaded) || store.fetch === undefined) throw error
        yield store.fetch(error.blocks)
        // One fetch can wake many loads, which must take turns.
        yield undefined
      }
    }
  }

  /** Makes the call restart once the archived events have been fetched. */
  function orFetch<Result>(read: () => Result): Result {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof HistoryOffloaded)) throw error
      const { blocks, message } = error
      throw new TryAgain(message, async () => await store.fetch?.(blocks))
    }
  }

  /** Loads the snapshot, if this code took it, and the later events. Yields after each page. */
  function* loadActor(actorInit: ActorInit, throughIndex: number): Steps<AggregateActor> {
    const { key, definition, definitionId, partition, blocksUntilMs, mayPostpone = false } = actorInit
    const snapshotOf = definition.snapshotEvery === undefined ? undefined : definitionId
    const mayBlock = (): boolean => blocksUntilMs !== undefined && clock.now() < blocksUntilMs
    if (!mayBlock()) yield* prefetch(key, 1, snapshotOf)
    const found = definition.snapshotEvery === undefined ? undefined : store.latestSnapshot(key)
    const usable =
      found !== undefined && found.definition === definitionId && found.index <= throughIndex
        ? found
        : undefined
    const opened = usable === undefined ? undefined : cipher.openState(usable.state, usable)
    // A snapshot with erased data cannot be decrypted, so the state is rebuilt from the events.
    const snapshot = usable === undefined || opened === undefined ? undefined : { ...usable, ...opened }
    const actor = newActor(actorInit, snapshot)
    const apply = (event: StoredEvent): void => replayEvent(actor, event)
    for (;;) {
      const fromSequence = actor.committedSequence + 1
      const page = yield* readPage(key, { partition, fromSequence, throughIndex, limit: loadPageEvents })
      const events = page.map(cipher.open)
      if (mayPostpone && hasEvents(events) && isShort(events))
        actor.pendingReplay = createReplay(codeGuard, definition, events, apply)
      else replayPage(codeGuard, definition, events, apply)
      if (page.length < loadPageEvents) break
      if (mayBlock()) continue
      yield undefined
      yield* prefetch(key, actor.committedSequence + 1)
    }
    if (mayHaveRetries(key)) yield* loadKeptRetries(actor, throughIndex)
    resetProposedState(actor)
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
   * Reads some command ids that a snapshot covers, newest first. It is called after each lookup in the store, so
   * reading never costs much more than the lookups that it eventually makes unnecessary.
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
      // Looking up each id in the store is cheaper than fetching the archived events.
      if (error instanceof HistoryOffloaded) return
      throw error
    }
    for (const event of read) commandIds.remember(event.commandId)
    commandIds.unreadThrough = fromSequence - 1
    // Only the store knows the command ids of removed events.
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
        else advanceAfter(first.value, load)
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
    startedServing() {
      isRetriedRead = false
    },
  }
}
