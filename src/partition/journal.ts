// The port between the host of aggregates and the place where their events rest. Its adapters are the Raft logs that this node
// replicates (raft-journal.ts) and a store that all nodes share (shared-journal.ts). Both take what is decided in its order, so that the
// next command is decided at once, and say later what came of it.
//
// The one real difference: others may write to a shared store too. It answers `conflict` then, and the command is decided again.
import type { AggregateKey } from '../core/command.ts'
import { GlynError } from '../core/errors.ts'
import { limits } from '../core/limits.ts'
import type { StoredEvent } from '../core/record.ts'
import type { ConfirmedRead } from '../raft/raft.ts'
import type { Append, AppendResult } from '../store/shared-store.ts'
import type { Snapshot } from '../store/store.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import type { ActorInit, AggregateActor, Proposal } from './aggregate-actor.ts'
import type { RecentEntries } from './recent-entries.ts'

export interface Journal {
  readonly cipher: SubjectCipher
  /** Whether it can keep, beside an aggregate, what became of retries that led to no events. */
  readonly keepsRetries: boolean
  /** For a partition that this node leads from now on. */
  lead(partition: number, term: number): PartitionJournal
  /** Of appends that wait for their answer, in all partitions. */
  bytes(): number
  /** A cache: may be lost. */
  writeSnapshot(snapshot: Snapshot): void
  /** Raft says that entries from..to are committed and durable here. */
  committed(partition: number, range: { readonly from: number; readonly to: number }): void
  /** Raft has confirmed a read. */
  read(partition: number, read: ConfirmedRead): void
  /** Events that were committed a moment ago, where this node leads the partition and still knows all of the range. Left out where others write, too. */
  recent?(
    partition: number,
    range: Parameters<RecentEntries['between']>[0],
  ): readonly StoredEvent[] | undefined
  /** Nothing is written any more. */
  stop(): void
}

/** A state with its place. It holds all that is committed through `index`. */
export interface LoadedState {
  readonly state: unknown
  readonly sequence: number
  /** How far the partition was. */
  readonly index: number
  /** It has ended, or was deleted. */
  readonly hasEnded?: true
}

/** One partition, while this node leads it. */
export interface PartitionJournal {
  /** Raft says that this leader may serve. */
  serve(): void
  /** Once all that its predecessors committed is known here. */
  canServe(): boolean
  /**
   * An actor from the newest snapshot of its code and the events after it; at once where they are near. Undefined when the leadership
   * has ended meanwhile.
   */
  load(actor: ActorInit): AggregateActor | Promise<AggregateActor | undefined>
  /**
   * Takes a proposal, on top of those of its aggregate that were taken before, and settles it later, in that order. One that was decided
   * on what is not written is not written either. Returns the index that it will have, 0 while nobody knows. Throws when it did not take
   * it.
   */
  append(proposal: Proposal): number
  /**
   * The same for proposals of several aggregates that are committed together or not at all, `last` after the others. Returns the index of
   * the first; the others follow it. Left out where that cannot be done.
   */
  appendTogether?(others: readonly Proposal[], last: Proposal): number
  /** Of an append that does not fit what the actor knows: most likely a conflict or a duplicate. */
  judge(actor: AggregateActor, append: Append): Promise<AppendResult>
  /**
   * What is committed of these aggregate types after an index, as far as one turn has time for: through `throughIndex`. `isAll`: nothing
   * more is committed. Left out where others write, too.
   */
  look?(
    afterIndex: number,
    aggregateTypes: readonly string[],
  ): {
    readonly events: readonly StoredEvent[]
    readonly throughIndex: number
    readonly isAll: boolean
    /** Of the log, with all that is proposed. */
    readonly lastIndex: number
  }
  /** The events that a command id has led to, as far as that must be known before it is decided: {@link append} finds the others. */
  eventsOf(actor: AggregateActor, commandId: string): readonly StoredEvent[] | Promise<readonly StoredEvent[]>
  /** What is kept of this command, which led to no events before, as far as that must be known before it is decided. */
  keptOf(
    actor: AggregateActor,
    command: { readonly commandId: string; readonly keepsOutcome?: boolean },
  ): readonly StoredEvent[]
  /**
   * For a decision without events: resolves once what the actor had proposed is committed, and was the last word at some moment after
   * the call. `index`: how far the partition was; `events`: what the command id has led to before, if that is found only now. Throws
   * {@link Conflict}.
   */
  confirm(
    actor: AggregateActor,
    commandId: string,
  ): Promise<{ readonly index: number; readonly events: readonly StoredEvent[] }>
  /** The committed state, with all that was acknowledged before the call. Throws {@link Conflict}. */
  read(actor: AggregateActor): Promise<LoadedState>
  /** The sequence of the last event, where that can be had without an actor. Linearizable, as all below. */
  sequenceOf?(aggregate: AggregateKey): Promise<number>
  readStream(
    aggregate: AggregateKey,
    range: { readonly fromSequence: number; readonly limit: number },
  ): Promise<readonly StoredEvent[]>
  /** The events that a command id led to; none when it is unknown. */
  readCommand(aggregate: AggregateKey, commandId: string): Promise<readonly StoredEvent[]>
  /** An index up to which everything is committed that was acknowledged before the call. */
  head(): Promise<number>
  /** Left out where others write, too. */
  readonly commits?: {
    /** All that this leader has acknowledged is committed through it. */
    index(): number
    /** Resolves when everything is committed that was proposed before the call. */
    settled(): Promise<void>
  }
  /** Disks that are known to hold the entry. */
  replicasAt(index: number): number
  /** The leadership is lost. */
  end(): void
}

/** `bytes`: of all that one command yields. Throws MESSAGE_TOO_LARGE. */
export function checkEntrySize({ actor, title }: Proposal, bytes: number): void {
  if (bytes <= limits.entryBytesMax) return
  throw new GlynError(
    'MESSAGE_TOO_LARGE',
    `${actor.key.type}: ${title} yields ${bytes} bytes; allowed: ${limits.entryBytesMax}`,
  )
}

/** What was decided is not so: it is decided again, on another actor. Never leaves the host. */
export class Conflict extends Error {
  override readonly name = 'Conflict'

  constructor(actor: AggregateActor) {
    super(`${actor.key.type}/${actor.key.id}: others write to it faster than this node can decide`)
    actor.isStale = true
  }
}

/** The command that this one follows was not the last to be decided, so its caller has to wait for the answer to that. Never leaves the node. */
export class NotNext extends Error {
  override readonly name = 'NotNext'
}

/** Something is not ready: a key has to be made or fetched, an actor knows what was forgotten. Never leaves the host. */
export class TryAgain extends Error {
  override readonly name = 'TryAgain'
  readonly until: () => Promise<void>

  constructor(why: string, until: () => Promise<void>) {
    super(why)
    this.until = until
  }
}
