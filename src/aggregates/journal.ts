// What the aggregate host needs of the partition logs, which raft-journal.ts implements. It accepts proposals in order and
// reports the results later, so the next command can be decided at once.

import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { StoredEvent } from '../core/events/record.ts'
import type { ConfirmedRead } from '../raft/raft.ts'
import type { AppendResult } from '../store/append.ts'
import type { Snapshot } from '../store/store.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import type { ActorInit, AggregateActor, Proposal } from './aggregate-actor.ts'

export interface Journal {
  readonly cipher: SubjectCipher
  /** Opens the journal of a partition that this node has begun to lead. */
  lead(partition: number, term: number): PartitionJournal
  /** Returns the size of pending appends across all partitions. */
  bytes(): number
  /** Snapshots are a cache, so the write may be lost. */
  writeSnapshot(snapshot: Snapshot): void
  /** Called when entries from..to are committed and durable on this node. */
  committed(partition: number, range: { readonly from: number; readonly to: number }): void
  /** Called when Raft has confirmed a read. */
  read(partition: number, read: ConfirmedRead): void
}

/** An aggregate's state and position. It includes everything committed up to `index`. */
export interface LoadedState {
  readonly state: unknown
  readonly sequence: number
  /** The partition's log index at the time of the read. */
  readonly index: number
  /** Set if the aggregate has ended or was deleted. */
  readonly hasEnded?: true
  /** The keys of the personal data that the state may hold. A leader of release 0.13.0 omits them. */
  readonly keys?: readonly string[]
}

/** The journal of one partition while this node leads it. */
export interface PartitionJournal {
  /** Called when Raft allows this leader to serve. */
  serve(): void
  /** True once this node has everything that earlier leaders committed. */
  canServe(): boolean
  /**
   * Loads an actor from the newest usable snapshot and the later events, synchronously if possible. Resolves to
   * undefined if the leadership ends meanwhile.
   */
  load(actor: ActorInit): AggregateActor | Promise<AggregateActor | undefined>
  /**
   * Accepts a proposal on top of the aggregate's earlier ones, and settles them in order. A proposal that builds on an
   * unwritten one is not written either. Returns its future index. Throws if it is not accepted.
   */
  append(proposal: Proposal): number
  /**
   * Appends proposals of several aggregates atomically, with `last` at the end. Returns the index of the first; the
   * rest follow it.
   */
  appendTogether(others: readonly Proposal[], last: Proposal): number
  /** Returns the conflict of an append that does not match the actor's sequence. */
  resolveMismatch(actor: AggregateActor): Promise<AppendResult>
  /**
   * Scans committed events of these types after an index, up to `throughIndex`, which is as far as one turn allows.
   * `isAll` means that the scan reached the commit index. With `aggregateIds`, other aggregates may be left out.
   */
  scan(
    afterIndex: number,
    aggregateTypes: readonly string[],
    aggregateIds?: readonly string[],
  ): {
    readonly events: readonly StoredEvent[]
    readonly throughIndex: number
    readonly isAll: boolean
    /** The last index of the log, including proposals. */
    readonly lastIndex: number
  }
  /** Returns the committed events that a command id produced. */
  eventsOf(actor: AggregateActor, commandId: string): readonly StoredEvent[]
  /** Returns the stored outcome of a command without events. */
  keptOutcomeOf(
    actor: AggregateActor,
    command: { readonly commandId: string; readonly keepsOutcome?: boolean },
  ): readonly StoredEvent[]
  /**
   * Confirms a decision without events. Resolves once the actor's proposals are committed and its state was current at
   * some moment after the call. Returns the partition's position.
   */
  confirm(actor: AggregateActor): Promise<number>
  /** Returns the committed state, including everything acknowledged before the call. Throws {@link Conflict}. */
  read(actor: AggregateActor): Promise<LoadedState>
  /** This and the reads below are linearizable. */
  readStream(
    aggregate: AggregateKey,
    range: { readonly fromSequence: number; readonly limit: number },
  ): Promise<readonly StoredEvent[]>
  /** Returns the events that a command id produced, or none if the id is unknown. */
  readCommand(aggregate: AggregateKey, commandId: string): Promise<readonly StoredEvent[]>
  /** Returns a committed index that covers everything acknowledged before the call. */
  head(): Promise<number>
  readonly commits: {
    /** Returns a committed index that covers everything this leader has acknowledged. */
    index(): number
    /** Resolves once everything proposed before the call is committed. */
    settled(): Promise<void>
  }
  /** Returns the number of disks known to hold the entry. */
  replicasAt(index: number): number
  /** Called when the leadership ends. */
  end(): void
}

/** The decision used stale state and must be repeated on a fresh actor. This error never leaves the host. */
export class Conflict extends Error {
  override readonly name = 'Conflict'

  constructor(actor: AggregateActor) {
    super(`${aggregateName(actor.key)}: its state keeps being discarded before this node can use it`)
    actor.isStale = true
  }
}

/**
 * The command's predecessor was not the last one decided, so the caller must wait for the predecessor's reply. This
 * error never leaves the node.
 */
export class NotNext extends Error {
  override readonly name = 'NotNext'
  /** True if an earlier attempt of the command may have arrived. */
  readonly isRetry: boolean

  constructor(isRetry: boolean) {
    super()
    this.isRetry = isRetry
  }
}

/**
 * The call must wait and restart, for example for a key or for a stale actor's release. This error never leaves the
 * host.
 */
export class TryAgain extends Error {
  override readonly name = 'TryAgain'
  readonly until: () => Promise<void>

  constructor(why: string, until: () => Promise<void>) {
    super(why)
    this.until = until
  }
}
