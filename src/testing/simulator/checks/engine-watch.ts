// What the nodes and the ledger report to the checks of an engine: `raft-watch.ts`, or `database/log-watch.ts`.
import type { Accepted } from '../../../core/aggregate/outcome.ts'
import type { Raft } from '../../../raft/raft.ts'
import type { GroupListener } from '../../../replication/raft-groups.ts'
import type { LocalStore, StoreBatch } from '../../../store/store.ts'

/** One disk with its peer id. It is a replica of every partition that it holds. */
export interface WatchedReplica {
  readonly peerId: string
  readonly storageId: string
  readonly durable: LocalStore
  /** If the disk is a stale copy, these are the peers that can detect it. */
  readonly isOldFor?: ReadonlySet<string> | undefined
}

export interface EngineWatch {
  /** Called before a batch becomes durable. */
  hardening(replica: WatchedReplica, batch: StoreBatch): void
  durable(replica: WatchedReplica, batch: StoreBatch): void
  /** Called with each outgoing Raft frame. */
  sent(replica: WatchedReplica, to: string, frame: Uint8Array): void
  /** Wraps a listener to check each notification before the node receives it. */
  listener(
    replica: WatchedReplica,
    partition: number,
    init: { readonly listener: GroupListener; readonly raft: () => Raft | undefined },
  ): GroupListener
  /** Checks guarantee G1 for an acknowledged command. Returns what is wrong, as a predicate of a sentence, or null. */
  findNotDurable(outcome: Accepted): string | null
}
