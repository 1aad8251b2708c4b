// Reads raw log entries from one replica of a partition, on this node or on another member, and serves the same reads to
// other members. `log-copy.ts` chooses between the replicas and verifies what they return.

import type { AggregateHost } from '../aggregates/aggregate-host.ts'
import type { MemberCalls } from '../cluster/member-calls.ts'
import { HistoryOffloaded, isLostInArchive } from '../core/history/history-offloaded.ts'
import { decodeEntries, encodeEntries } from '../pubsub/topic-message.ts'
import type { Entry } from '../raft/entry.ts'
import type { PartitionEngine } from '../replication/partition-engine.ts'
import type { LocalStore } from '../store/store.ts'
import type { ReadBudget } from '../time/read-budget.ts'

const headTimeoutMs = 10_000
const fetchTimeoutMs = 5000
/** The page size in bytes. A page fits in one frame and blocks this thread only briefly. */
const pageBytes = { ordinary: 512 * 1024, budgeted: 96 * 1024 } as const

/** Entries that could not be read, because their only copy is damaged. */
export interface Gap {
  readonly partition: number
  readonly firstIndex: number
  readonly lastIndex: number
  /** The hash that the next entry is chained to, in hex. */
  readonly hash: string
  /** Any number of entries may be lost here, including none. */
  readonly isLengthUnknown?: true
}

export interface EntryRange {
  readonly afterIndex: number
  readonly throughIndex: number
  /** The replica reads within its read budget. */
  readonly isBudgeted?: boolean
}

export interface LogReplicasNeeds {
  readonly self: string
  readonly readBudget: ReadBudget
  readonly members: Pick<MemberCalls, 'method'>
  readonly engine: Pick<PartitionEngine, 'status' | 'group'>
  readonly store: Pick<LocalStore, 'fetch'>
  readonly host: Pick<AggregateHost, 'head'>
  readonly isConnected: (peerId: string) => boolean
  /** True when this node holds a replica that follows the log. */
  readonly isLocal: (partition: number) => boolean
  /** Peers that should hold a replica, the likely leader first. */
  readonly replicasOf: (partition: number) => readonly string[]
}

export interface LogReplicas {
  /** Asks the partition's leader for its committed index. */
  head(partition: number, signal: AbortSignal): Promise<number>
  /** Returns the first page of the range, or nothing if that member does not have its first entry committed. */
  read(peerId: string, partition: number, range: EntryRange, signal: AbortSignal): Promise<readonly Entry[]>
  /** Asks each replica what it has lost after this index. Null means no loss or no answer. */
  gaps(partition: number, afterIndex: number, signal: AbortSignal): Promise<readonly (Gap | null)[]>
}

interface InPartition {
  readonly partition: number
}

export function createLogReplicas(needs: LogReplicasNeeds): LogReplicas {
  const { self, members, engine, host } = needs

  function localEntries(partition: number, range: EntryRange): readonly Entry[] {
    if (!needs.isLocal(partition)) return []
    const to = Math.min(range.throughIndex, engine.status(partition)?.commitIndex ?? 0)
    if (to <= range.afterIndex) return []
    const bytesMax = range.isBudgeted === true ? pageBytes.budgeted : pageBytes.ordinary
    try {
      return engine.group(partition)?.entries(range.afterIndex + 1, to, bytesMax) ?? []
    } catch (error) {
      // The entries before an offloaded block are readable even if that block is not.
      const throughIndex = error instanceof HistoryOffloaded ? (error.blocks[0]?.firstIndex ?? 0) - 1 : 0
      if (throughIndex <= range.afterIndex || throughIndex >= to) throw error
      return localEntries(partition, { ...range, throughIndex })
    }
  }

  /** The entries after this index that this replica has offloaded, and that the archive has lost. Null if there are none. */
  async function localGap(partition: number, afterIndex: number): Promise<Gap | null> {
    try {
      localEntries(partition, { afterIndex, throughIndex: afterIndex + 1 })
      return null
    } catch (error) {
      const [block] = error instanceof HistoryOffloaded ? error.blocks : []
      if (block === undefined) throw error
      try {
        await needs.store.fetch?.([block])
        return null
      } catch (failure) {
        if (!isLostInArchive(failure)) throw failure
        const hash = Buffer.from(block.hash).toString('hex')
        return { partition, firstIndex: afterIndex + 1, lastIndex: block.lastIndex, hash }
      }
    }
  }

  const head = members.method(
    'log.head',
    'open-in-outage',
    ({ partition }: InPartition) => host.head(partition),
    {
      partitionOf: ({ partition }) => partition,
    },
  )
  const entries = members.method(
    'log.entries',
    'closed-in-outage',
    async ({ partition, ...range }: InPartition & EntryRange) => {
      if (range.isBudgeted === true) await needs.readBudget.nextPage('background')
      return { partition, entries: localEntries(partition, range) }
    },
    { codec: { encode: encodeEntries, decode: decodeEntries } },
  )
  const lost = members.method(
    'log.lost',
    'closed-in-outage',
    ({ partition, afterIndex }: InPartition & { readonly afterIndex: number }) =>
      localGap(partition, afterIndex),
  )

  return {
    head: (partition, signal) =>
      head.onLeader(partition, { partition }, { timeoutMs: headTimeoutMs, signal }),
    read: async (peerId, partition, range, signal) =>
      (
        await entries.on(
          peerId,
          { partition, ...range },
          { timeoutMs: fetchTimeoutMs, isTransfer: true, signal },
        )
      ).entries,
    gaps(partition, afterIndex, signal) {
      const ask = async (peerId: string): Promise<Gap | null> => {
        if (peerId !== self && !needs.isConnected(peerId)) return null
        const reply = await lost.tryOn(
          peerId,
          { partition, afterIndex },
          { timeoutMs: fetchTimeoutMs, signal },
        )
        return reply.failure === null ? reply.answer : null
      }
      const replicas = new Set([...(needs.isLocal(partition) ? [self] : []), ...needs.replicasOf(partition)])
      return Promise.all([...replicas].map(ask))
    },
  }
}
