// The journal on a store that all nodes share. Raft elects the leader, but the store has the final say: every append
// carries its expected sequence, so a deposed leader cannot write on stale state.

import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import type { SharedSnapshot, SharedStore } from '../store/shared-store.ts'
import { noCipher } from '../store/subject-cipher.ts'
import { type CodeGuard, unguarded } from '../time/code-guard.ts'
import {
  type ActorInit,
  type AggregateActor,
  loadPageEvents,
  newActor,
  type Proposal,
  type ProposalAnswer,
  replayEvent,
  resetProposedState,
} from './aggregate-actor.ts'
import { replayPage } from './aggregate-code.ts'
import { Conflict, checkEntrySize, type Journal, type PartitionJournal } from './journal.ts'
import { keptAppend, takenKept } from './outcomes.ts'
import { bytesOf, createSharedAppends, storeFailure, type UnitAnswer } from './shared-appends.ts'

/** The store detects repeated commands. This many recent ones are recognised before they are decided. */
const recentIdsMax = 128
/** The limit on concurrent history loads. Further loads wait. */
const loadsMax = 64
/** The maximum number of aggregates in one request for sequences. */
const sequencesPerRequestMax = 1000
/** The limit on queued snapshots. Beyond it, the oldest are dropped. */
const snapshotsMax = 1000
const snapshotsGatherMs = 100
const snapshotsBytesMax = 4 * 1024 * 1024

export function createSharedJournal(init: {
  readonly store: SharedStore
  readonly clock: Clock
  readonly log: Log
  /** Returns the partition's last index known to this node. */
  readonly headOf: (partition: number) => number
  /** Called when an append at this index has become readable. */
  readonly onAppended: (partition: number, index: number) => void
  readonly codeGuard?: CodeGuard
}): Journal {
  const { store, clock, log, headOf, onAppended } = init
  const appends = createSharedAppends({ store, clock })
  const sequenceOf = createSequenceCheck(store, clock)
  const load = createLoader(store, init.codeGuard ?? unguarded)

  /**
   * Resolves once the aggregate is known to have been at the proposed sequence after the call. Either the store
   * confirms it, or a later append that builds on it succeeds.
   */
  async function confirmProposed(actor: AggregateActor): Promise<void> {
    const sequence = actor.proposedSequence
    const hasMovedOn = (): boolean => !actor.isStale && actor.committedSequence > sequence
    await actor.lastProposal?.answer
    if (actor.isStale) throw new Conflict(actor)
    if (hasMovedOn()) return
    const found = await sequenceOf(actor.key)
    if (found === sequence) return
    if (found > sequence) await actor.lastProposal?.answer
    if (!hasMovedOn()) throw new Conflict(actor)
  }

  function lead(partition: number): PartitionJournal {
    let isServing = false

    /** With other writers, an outcome may be stored only after the state that it was decided on is confirmed. */
    async function appendWhenConfirmed(proposal: Proposal, add: () => void): Promise<void> {
      try {
        const { events } = await confirm(proposal.actor, proposal.record.commandId)
        if (events.length === 0) add()
        else proposal.settle({ type: 'duplicate', events })
      } catch (error) {
        if (error instanceof Conflict) proposal.settle({ type: 'conflict' })
        else proposal.settle({ type: 'unknown', error: storeFailure(error) })
      }
    }

    const confirm: PartitionJournal['confirm'] = async (actor, commandId) => {
      // This is checked before any wait, because ids that arrive later are irrelevant.
      const isIdUnknown = !actor.commandIds.mayHold(commandId)
      await confirmProposed(actor)
      const events = isIdUnknown ? [] : await store.readCommand(actor.key, commandId)
      return { index: Math.max(actor.committedIndex, headOf(partition)), events }
    }

    return {
      serve() {
        isServing = true
      },
      // A deposed leader may still serve, but the expected sequence makes that harmless.
      canServe: () => isServing,
      load,
      append(proposal) {
        const { actor, record, kind, keepsOutcome } = proposal
        const { aggregate, firstSequence, commandId, timeMs, metadata, events } = record
        const expectedSequence = firstSequence - 1
        const append = { partition, aggregate, expectedSequence, commandId, timeMs, metadata, events }
        const bytes = bytesOf(append)
        checkEntrySize(proposal, bytes)
        const unit = {
          lane: `${aggregate.type}\u0000${aggregate.id}`,
          owner: actor,
          appends:
            keepsOutcome && kind === 'events'
              ? ([
                  append,
                  keptAppend({ partition, commandId, timeMs: clock.wallTime(), events: [takenKept] }),
                ] as const)
              : ([append] as const),
          bytes,
          settle(answer: UnitAnswer) {
            // Another outcome is already stored. The conflict makes the caller look it up.
            const isKept = kind !== 'events' && answer.type === 'duplicate'
            proposal.settle(isKept ? { type: 'conflict' } : toProposalAnswer(answer))
            if (answer.type === 'appended') onAppended(partition, answer.index)
          },
        }
        if (kind === 'events') appends.add(unit)
        else void appendWhenConfirmed(proposal, () => appends.add(unit))
        return 0
      },
      resolveMismatch: (actor, append) =>
        new Promise((resolve, reject) => {
          appends.add({
            lane: actor.name,
            owner: actor,
            appends: [append],
            bytes: bytesOf(append),
            settle(answer) {
              if (answer.type === 'failed') reject(answer.error)
              else if (answer.type === 'refused') reject(new Conflict(actor))
              else {
                if (answer.type === 'appended') {
                  // The store now holds events that this actor lacks.
                  actor.isStale = true
                  onAppended(partition, answer.index)
                }
                resolve(answer)
              }
            },
          })
        }),
      eventsOf(actor, commandId) {
        if (!actor.commandIds.isRecent(commandId)) return []
        return store.readCommand(actor.key, commandId).then(events => {
          if (events.length === 0) throw new Conflict(actor)
          return events
        })
      },
      // No lookup is needed, because the store refuses a second outcome.
      keptOutcomeOf: () => [],
      confirm,
      async read(actor) {
        const before = actor.committedSequence
        // The head is read first, because it could later include other writers' events that this state lacks.
        const head = headOf(partition)
        const found = await sequenceOf(actor.key)
        if (found > actor.committedSequence) await actor.lastProposal?.answer
        const { committedState: state, committedSequence: sequence, committedIndex } = actor
        if (actor.isStale || found > sequence || found < before) throw new Conflict(actor)
        return { state, sequence, index: Math.max(committedIndex, head) }
      },
      sequenceOf,
      readStream: (aggregate, range) => store.readStream(aggregate, range),
      readCommand: (aggregate, commandId) => store.readCommand(aggregate, commandId),
      head: async () => (await store.heads()).get(partition) ?? 0,
      // The store does not report its replica count, so only the confirmed copy counts.
      replicasAt: () => 1,
      end() {},
    }
  }

  return {
    cipher: noCipher,
    keepsRetries: false,
    lead,
    bytes: appends.bytes,
    writeSnapshot: createSnapshotWriter({ store, clock, log }),
    committed() {},
    read() {},
    stop: appends.stop,
  }
}

function toProposalAnswer(answer: UnitAnswer): ProposalAnswer {
  switch (answer.type) {
    case 'appended':
      return { type: 'committed', index: answer.index, replicas: 1, keys: [] }
    case 'refused':
      return { type: 'conflict' }
    case 'failed':
      return { type: 'unknown', error: answer.error }
    default:
      return answer
  }
}

/** Loads actors from a usable snapshot, if any, and the later events, page by page. */
function createLoader(
  store: Pick<SharedStore, 'readStream' | 'latestSnapshot'>,
  codeGuard: CodeGuard,
): (actor: ActorInit) => Promise<AggregateActor> {
  let loads = 0
  const waiting: (() => void)[] = []

  async function load(init: ActorInit): Promise<AggregateActor> {
    const { key } = init
    const actor = newActor(init, await usableSnapshot(store, init), recentIdsMax)
    for (;;) {
      const fromSequence = actor.committedSequence + 1
      const page = await store.readStream(key, { fromSequence, limit: loadPageEvents })
      replayPage(codeGuard, actor.definition, page, event => {
        const before = actor.committedSequence
        if (event.sequence !== before + 1)
          throw new GlynError(
            'EVENT_STORE_ERROR',
            `the store returned event ${event.sequence} of ${aggregateName(key)} after ${before}`,
          )
        replayEvent(actor, event)
      })
      if (page.length < loadPageEvents) break
    }
    resetProposedState(actor)
    return actor
  }

  return async init => {
    while (loads >= loadsMax) await new Promise<void>(resolve => waiting.push(resolve))
    loads += 1
    try {
      return await load(init)
    } finally {
      loads -= 1
      waiting.shift()?.()
    }
  }
}

/**
 * The snapshot's last event provides its index. If that event is missing or newer than the snapshot, the snapshot
 * belongs to a history that the store has lost.
 */
async function usableSnapshot(
  store: Pick<SharedStore, 'readStream' | 'latestSnapshot'>,
  { key, definition, definitionId }: ActorInit,
): Promise<{ readonly state: string; readonly sequence: number; readonly index: number } | undefined> {
  if (definition.snapshotEvery === undefined) return undefined
  const found = await store.latestSnapshot(key)
  if (found === undefined || found.definition !== definitionId) return undefined
  const [last] = await store.readStream(key, { fromSequence: found.sequence, limit: 1 })
  if (last?.sequence !== found.sequence || last.timeMs > found.timeMs) return undefined
  return { state: found.state, sequence: found.sequence, index: last.index }
}

/** Reads an aggregate's sequence at some moment after the call. One request per turn serves all reads of that turn. */
function createSequenceCheck(
  store: Pick<SharedStore, 'sequences'>,
  clock: Clock,
): (aggregate: AggregateKey) => Promise<number> {
  const asked: {
    readonly aggregate: AggregateKey
    readonly resolve: (sequence: number) => void
    readonly reject: (error: unknown) => void
  }[] = []
  let isScheduled = false

  /** A later read never joins a request in flight, whose result could predate the read. */
  function ask(): void {
    const now = asked.splice(0, sequencesPerRequestMax)
    if (asked.length > 0) clock.soon(ask)
    else isScheduled = false
    store.sequences(now.map(({ aggregate }) => aggregate)).then(
      sequences => {
        for (const [at, one] of now.entries()) one.resolve(sequences[at] ?? 0)
      },
      (error: unknown) => {
        for (const one of now) one.reject(error)
      },
    )
  }

  return aggregate =>
    new Promise((resolve, reject) => {
      asked.push({ aggregate, resolve, reject })
      if (isScheduled) return
      isScheduled = true
      clock.soon(ask)
    })
}

/** Snapshots are a cache, so they are written in the background and dropped under load. */
function createSnapshotWriter(init: {
  readonly store: Pick<SharedStore, 'writeSnapshots'>
  readonly clock: Clock
  readonly log: Log
}): (snapshot: SharedSnapshot) => void {
  const { store, clock, log } = init
  /** The queued snapshots by aggregate. A newer one replaces an older one. */
  const waiting = new Map<string, SharedSnapshot>()
  let isWriting = false

  function next(): readonly SharedSnapshot[] {
    const taken: SharedSnapshot[] = []
    let bytes = 0
    for (const [name, snapshot] of waiting) {
      if (taken.length > 0 && bytes + snapshot.state.length > snapshotsBytesMax) break
      bytes += snapshot.state.length
      taken.push(snapshot)
      waiting.delete(name)
    }
    return taken
  }

  async function write(): Promise<void> {
    const taken = next()
    try {
      await store.writeSnapshots(taken)
    } catch (error) {
      log.debug({ snapshots: taken.length, error: String(error) }, 'aggregate: snapshots were not written')
    }
    isWriting = false
    schedule()
  }

  function schedule(): void {
    if (isWriting || waiting.size === 0) return
    isWriting = true
    clock.after(snapshotsGatherMs, () => void write())
  }

  return snapshot => {
    const name = `${snapshot.aggregate.type}\u0000${snapshot.aggregate.id}`
    waiting.delete(name)
    waiting.set(name, snapshot)
    for (const oldest of waiting.keys()) {
      if (waiting.size <= snapshotsMax) break
      waiting.delete(oldest)
    }
    schedule()
  }
}
