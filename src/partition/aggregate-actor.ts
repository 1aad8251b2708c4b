// One aggregate on the leader of its partition: its committed state, and the state with everything proposed on top.

import type { AnyAggregate } from '../core/aggregate.ts'
import type { AggregateKey } from '../core/command.ts'
import type { GlynError } from '../core/errors.ts'
import { lossAfter, type OpenLoss } from '../core/lost-events.ts'
import { copyState } from '../core/own-state.ts'
import type { CommandRecord, StoredEvent } from '../core/record.ts'
import { forgottenEventType, isSystemType, removedEventType } from '../core/system-types.ts'
import { type AggregateBinding, applyStored } from './aggregate-code.ts'
import { CommandIds, IdFilter } from './command-ids.ts'

/** Events read at a time while an actor loads: some milliseconds. */
export const loadPageEvents = 1000

export interface AggregateActor {
  readonly key: AggregateKey
  /** Of the key, as text. */
  readonly name: string
  readonly definition: AnyAggregate
  /** Names the code: a snapshot is good for the same code only. */
  readonly definitionId: string
  readonly partition: number
  /** The leadership it belongs to. An actor of another term is forgotten, with all it believed. */
  readonly term: number
  committedState: unknown
  committedSequence: number
  /** Index of the entry of the last committed event; 0 for none. */
  committedIndex: number
  /** Of the last committed event, by the clock of who decided it; 0 while none was read. */
  committedTimeMs: number
  /** What its last snapshot holds; 0 without one that this code can use. */
  snapshotSequence: number
  /** What `handle` sees: committed and proposed. */
  proposedState: unknown
  proposedSequence: number
  /** Of events; those before it are answered before it. Undefined when none is under way. */
  lastProposal: Proposal | undefined
  /** The id of the command that was decided last, whatever came of it. */
  lastDecided: string | undefined
  /** Calls and proposals that need it. An actor with any is not passivated. */
  holders: number
  /** Called when nobody needs it any more. */
  readonly onReleased: (() => void)[]
  /** Rough bytes of the state, for the bound of the cache. */
  stateBytes: number
  /** What the cache was told last. */
  cachedBytes: number
  readonly commandIds: CommandIds
  /** Of the last event that says that those before it are gone, also of one that is proposed; 0 without any. */
  removedSequence: number
  /** Set while the committed history lacks events and no operator has accepted that. */
  loss: OpenLoss | undefined
  /**
   * Retries that were rejected or had nothing to do, and whose outcome is kept: their ids, and how many there are. Those that are
   * proposed count. Undefined for none: so most commands pay nothing for them.
   */
  keptRetries: { readonly ids: IdFilter; count: number } | undefined
  /** Ids of the keys that data in the committed state were encrypted with: a snapshot is sealed with all of them. */
  readonly keys: Set<string>
  /**
   * What it holds is not so any more: something that it knows was forgotten, or somebody else has written to the aggregate. Nothing
   * new is decided on it.
   */
  isStale: boolean
}

/** What was decided on an actor, on its way to the journal. */
export interface Proposal {
  readonly actor: AggregateActor
  /** Of its aggregate and command. */
  readonly name: string
  readonly record: CommandRecord
  /**
   * `events`: of the actor's aggregate. The others rest beside it, and say what became of a command without events: of one that keeps its
   * outcome, or of a retry.
   */
  readonly kind: 'events' | 'kept outcome' | 'kept retry'
  /** Its command keeps its outcome: written only while no other is kept under its id. */
  readonly keepsOutcome: boolean
  readonly stateAfter: unknown
  /** For people. */
  readonly title: string
  /** Of its entry; 0 while nobody knows it. */
  index: number
  /** Never rejects. */
  readonly answer: Promise<ProposalAnswer>
  /** The journal says what came of it. Later answers count for nothing. */
  readonly settle: (answer: ProposalAnswer) => void
}

export type ProposalAnswer =
  /** `keys`: ids of those that the data of its events rest encrypted with, one for each event; none without a subject. */
  | {
      readonly type: 'committed'
      readonly index: number
      readonly replicas: number
      readonly keys: readonly (string | undefined)[]
    }
  /** Nothing was written: this command id has led to these events before. */
  | { readonly type: 'duplicate'; readonly events: readonly StoredEvent[] }
  /** Nothing was written: it was decided on what is not so. `sequence`: where the aggregate is, if the journal has said so. */
  | { readonly type: 'conflict'; readonly sequence?: number }
  /** It may be written or not: the journal knows, and a retry by its command id finds out. */
  | { readonly type: 'unknown'; readonly error: GlynError }

export interface ActorInit extends AggregateBinding {
  readonly key: AggregateKey
  readonly partition: number
  readonly term: number
}

export const actorName = ({ type, id }: AggregateKey): string => `${type}\u0000${id}`

/** Before the events after its snapshot, or all of them, were read. */
export function newActor(
  { key, definition, definitionId, partition, term }: ActorInit,
  snapshot:
    | {
        readonly state: string
        readonly sequence: number
        readonly index: number
        readonly keys?: readonly string[]
      }
    | undefined,
  /** Command ids that are kept as they are. */
  recentMax = 0,
): AggregateActor {
  return {
    key,
    name: actorName(key),
    definition,
    definitionId,
    partition,
    term,
    committedState:
      snapshot === undefined
        ? copyState(definition.emptyState, true)
        : (JSON.parse(snapshot.state) as unknown),
    committedSequence: snapshot?.sequence ?? 0,
    committedIndex: snapshot?.index ?? 0,
    committedTimeMs: 0,
    snapshotSequence: snapshot?.sequence ?? 0,
    proposedState: undefined,
    proposedSequence: 0,
    lastProposal: undefined,
    lastDecided: undefined,
    holders: 0,
    onReleased: [],
    stateBytes: snapshot?.state.length ?? 256,
    cachedBytes: 0,
    commandIds: new CommandIds({ unreadThrough: snapshot?.sequence ?? 0, recentMax }),
    removedSequence: 0,
    loss: undefined,
    keptRetries: undefined,
    keys: new Set(snapshot?.keys),
    isStale: false,
  }
}

/** Nothing is under way: what is proposed is what is committed. */
export function standStill(actor: AggregateActor): void {
  actor.proposedState = actor.committedState
  actor.proposedSequence = actor.committedSequence
}

/** An event that was read. */
export function takeStored(actor: AggregateActor, event: StoredEvent): void {
  actor.committedState = applyStored(actor.definition, actor.committedState, event)
  actor.committedSequence = event.sequence
  actor.committedIndex = event.index
  actor.committedTimeMs = event.timeMs
  if (event.key !== undefined && event.type !== forgottenEventType) actor.keys.add(event.key)
  actor.commandIds.remember(event.commandId)
  if (!isSystemType(event.aggregateType)) actor.loss = lossAfter(actor.loss, event, event.sequence)
  if (event.type === removedEventType) {
    actor.removedSequence = event.sequence
    actor.keys.clear()
  }
}

/** Nothing came after its events were removed, and nothing will. */
export const hasEnded = ({ removedSequence, proposedSequence }: AggregateActor): boolean =>
  removedSequence > 0 && removedSequence === proposedSequence

/** A proposal of events that is committed: their state is known. */
export function takeCommitted(
  { actor, record, stateAfter }: Proposal,
  { index, keys }: Extract<ProposalAnswer, { type: 'committed' }>,
): void {
  actor.committedState = stateAfter
  actor.committedSequence = record.firstSequence + record.events.length - 1
  actor.committedIndex = index
  actor.committedTimeMs = record.timeMs
  actor.commandIds.remember(record.commandId)
  let sequence = record.firstSequence
  for (const event of record.events) actor.loss = lossAfter(actor.loss, event, sequence++)
  if (record.events[0]?.type === removedEventType) actor.keys.clear()
  for (const key of keys) if (key !== undefined) actor.keys.add(key)
}

export function keepRetry(actor: AggregateActor, commandId: string): void {
  actor.keptRetries ??= { ids: new IdFilter(), count: 0 }
  actor.keptRetries.ids.add(commandId)
  actor.keptRetries.count += 1
}

/** Rough bytes in memory, for the bound of the cache. */
export const actorBytes = (actor: AggregateActor): number =>
  400 + actor.stateBytes + actor.commandIds.bytes + (actor.keptRetries?.ids.bytes ?? 0)
