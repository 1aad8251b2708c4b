// The Raft groups of one node, one for each partition that it replicates. Groups whose replicas moved away are
// inactive.
import { invariant } from '../core/assert.ts'
import type { Random } from '../core/clock.ts'
import { HistoryOffloaded } from '../core/history/history-offloaded.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf, type ReplicaId } from '../core/partitions/replica-id.ts'
import type { Configuration } from '../raft/configuration.ts'
import { createRaft } from '../raft/create-raft.ts'
import type { RaftMessage } from '../raft/message.ts'
import type { ConfirmedRead, LogReader, Raft, RaftOptions, RoleChange } from '../raft/raft.ts'
import { hashEntry } from '../store/hash-entry.ts'
import { isWithNext } from '../store/record-codec.ts'
import type { LocalStore, RecoveredPartition } from '../store/store.ts'
import type { DroppedLogs } from './dropped-logs.ts'

export interface GroupListener {
  /** Called when entries from..to are committed and durable on this node. */
  committed(range: { readonly from: number; readonly to: number }): void
  roleChanged(change: RoleChange): void
  read(read: ConfirmedRead): void
}

export interface RaftGroup {
  readonly partition: number
  readonly raft: Raft
  readonly listener: GroupListener
  /** The leader and term as of the last role change. */
  known: { readonly leader: string | null; readonly term: number }
  /** The configuration as of the group's last turn. */
  configuration: Configuration | undefined
}

export interface RaftGroups {
  /** The active groups by partition. */
  readonly awake: ReadonlyMap<number, RaftGroup>
  /** Opens a group and immediately notifies its listener of the entries already committed. */
  open(recovered: RecoveredPartition): RaftGroup
  /**
   * Returns the group that a message addresses, if any. A leader that writes to a partition this node lacks has added
   * it as a learner, so the group is opened with an empty log.
   */
  receiverOf(partition: number, message: RaftMessage): RaftGroup | undefined
  /** Deactivates a group and keeps its state. Returns undefined if there is no such group. */
  deactivate(partition: number): RaftGroup | undefined
  /** Removes an inactive group so that its log can be deleted. Returns false if it is not inactive. */
  drop(partition: number): boolean
}

/**
 * Consensus never waits for the archive. Missing entries are fetched in the background and requested again later. The
 * fetcher reports its own failures.
 */
function fetchingLog(store: Pick<LocalStore, 'log' | 'fetch'>, partition: number): LogReader {
  const log = store.log(partition)
  /** The first indexes of the reads that wait for a fetch. A busy leader repeats such a read in every turn. */
  const fetching = new Set<number>()
  return {
    ...log,
    entries(from, to, bytesMax) {
      try {
        return log.entries(from, to, bytesMax)
      } catch (error) {
        if (!(error instanceof HistoryOffloaded) || fetching.has(from)) throw error
        fetching.add(from)
        void Promise.allSettled([store.fetch?.(error.blocks)]).then(() => fetching.delete(from))
        throw error
      }
    },
    hash(index) {
      try {
        return log.hash(index)
      } catch (error) {
        // Only a redelivered old append is compared with an archived entry.
        if (error instanceof HistoryOffloaded) return undefined
        throw error
      }
    },
  }
}

export function createRaftGroups(init: {
  readonly id: ReplicaId
  readonly store: Pick<LocalStore, 'log' | 'fetch'>
  readonly droppedLogs: DroppedLogs
  readonly random: Random
  readonly log: Log
  readonly options: RaftOptions
  readonly isPartition: (partition: number) => boolean
  readonly listenerOf: (partition: number) => GroupListener
}): RaftGroups {
  const { id, store, droppedLogs, random, log, options } = init
  const awake = new Map<number, RaftGroup>()
  const inactive = new Map<number, RaftGroup>()

  function open(recovered: RecoveredPartition): RaftGroup {
    const { partition } = recovered
    invariant(!awake.has(partition), `partition ${partition} is open already`)
    const raft = createRaft({
      id,
      hardState: recovered.hardState,
      lastIndex: recovered.lastIndex,
      configurations: recovered.configurations,
      log: fetchingLog(store, partition),
      formerEnd: droppedLogs.formerEndOf(partition),
      hashEntry,
      isWithNext: ({ kind, payload }) => kind === 'command' && isWithNext(payload),
      random,
      options,
    })
    const known = { leader: null, term: recovered.hardState.term }
    const group: RaftGroup = {
      partition,
      raft,
      listener: init.listenerOf(partition),
      known,
      configuration: undefined,
    }
    awake.set(partition, group)
    const { commit } = recovered.hardState
    if (commit > 0) group.listener.committed({ from: 1, to: commit })
    return group
  }

  function invited(partition: number, message: RaftMessage): RaftGroup | undefined {
    const isFromLeader = message.type === 'append' || message.type === 'heartbeat'
    if (!isFromLeader || !init.isPartition(partition)) return undefined
    const reactivated = inactive.get(partition)
    if (reactivated !== undefined) {
      inactive.delete(partition)
      awake.set(partition, reactivated)
      log.debug(
        { partition, from: peerIdOf(message.from) },
        'raft: a replica that had moved away is placed on this node again',
      )
      return reactivated
    }
    if (droppedLogs.has(partition)) {
      const left = droppedLogs.reclaim(partition)
      return left === undefined ? undefined : open(left)
    }
    return open({
      partition,
      hardState: { term: 0, vote: null, commit: 0 },
      lastIndex: 0,
      configurations: [],
    })
  }

  return {
    awake,
    open,
    receiverOf: (partition, message) => awake.get(partition) ?? invited(partition, message),
    deactivate(partition) {
      const group = awake.get(partition)
      if (group === undefined) return undefined
      awake.delete(partition)
      inactive.set(partition, group)
      return group
    },
    drop: partition => inactive.delete(partition),
  }
}
