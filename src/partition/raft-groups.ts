// The Raft groups of one node: one for each partition that it holds a replica of. Those of replicas that moved away rest.
import { invariant } from '../core/assert.ts'
import type { Random } from '../core/clock.ts'
import { HistoryElsewhere } from '../core/history-elsewhere.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf, type ReplicaId } from '../core/replica-id.ts'
import type { Configuration } from '../raft/configuration.ts'
import { createRaft } from '../raft/create-raft.ts'
import type { RaftMessage } from '../raft/message.ts'
import type { ConfirmedRead, LogReader, Raft, RaftOptions, RoleChange } from '../raft/raft.ts'
import { hashEntry } from '../store/hash-entry.ts'
import { isWithNext } from '../store/record-codec.ts'
import type { LocalStore, RecoveredPartition } from '../store/store.ts'
import type { GivenUpLogs } from './given-up-logs.ts'

export interface GroupListener {
  /** Entries from..to are committed and durable here. */
  committed(range: { readonly from: number; readonly to: number }): void
  roleChanged(change: RoleChange): void
  read(read: ConfirmedRead): void
}

export interface RaftGroup {
  readonly partition: number
  readonly raft: Raft
  readonly listener: GroupListener
  /** As of the last change of role. */
  known: { readonly leader: string | null; readonly term: number }
  /** As of its last turn. */
  configuration: Configuration | undefined
}

export interface RaftGroups {
  /** By partition; without those that rest. */
  readonly awake: ReadonlyMap<number, RaftGroup>
  /** Its listener hears at once what was committed before. */
  open(recovered: RecoveredPartition): RaftGroup
  /**
   * The group that a message is for. A leader that writes to a partition we do not hold has made us its learner: then it is
   * opened with an empty log. Undefined for all others.
   */
  receiverOf(partition: number, message: RaftMessage): RaftGroup | undefined
  /** Nothing of it is forgotten. Undefined when there is no such group. */
  rest(partition: number): RaftGroup | undefined
  /** One that rests is a group no more: its log is deleted. False when it does not rest. */
  giveUp(partition: number): boolean
}

/** Consensus waits for no archive: what it lacks is fetched beside it, and asked for again. Whether that succeeds, the fetcher tells. */
function fetchingLog(store: Pick<LocalStore, 'log' | 'fetch'>, partition: number): LogReader {
  const log = store.log(partition)
  return {
    ...log,
    entries(from, to, bytesMax) {
      try {
        return log.entries(from, to, bytesMax)
      } catch (error) {
        if (error instanceof HistoryElsewhere) store.fetch?.(error.blocks).catch(() => {})
        throw error
      }
    },
    hash(index) {
      try {
        return log.hash(index)
      } catch (error) {
        // Only an old append that comes once more is compared there.
        if (error instanceof HistoryElsewhere) return undefined
        throw error
      }
    },
  }
}

export function createRaftGroups(init: {
  readonly id: ReplicaId
  readonly store: Pick<LocalStore, 'log' | 'fetch'>
  readonly givenUp: GivenUpLogs
  readonly random: Random
  readonly log: Log
  readonly options: RaftOptions
  readonly isPartition: (partition: number) => boolean
  readonly listenerOf: (partition: number) => GroupListener
}): RaftGroups {
  const { id, store, givenUp, random, log, options } = init
  const awake = new Map<number, RaftGroup>()
  const resting = new Map<number, RaftGroup>()

  function open(recovered: RecoveredPartition): RaftGroup {
    const { partition } = recovered
    invariant(!awake.has(partition), `partition ${partition} is open already`)
    const raft = createRaft({
      id,
      hardState: recovered.hardState,
      lastIndex: recovered.lastIndex,
      configurations: recovered.configurations,
      log: fetchingLog(store, partition),
      formerEnd: givenUp.formerEndOf(partition),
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
    const rested = resting.get(partition)
    if (rested !== undefined) {
      resting.delete(partition)
      awake.set(partition, rested)
      log.debug({ partition, from: peerIdOf(message.from) }, 'raft: a replica that moved away is taken back')
      return rested
    }
    if (givenUp.has(partition)) {
      const left = givenUp.takeBack(partition)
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
    rest(partition) {
      const group = awake.get(partition)
      if (group === undefined) return undefined
      awake.delete(partition)
      resting.set(partition, group)
      return group
    },
    giveUp: partition => resting.delete(partition),
  }
}
