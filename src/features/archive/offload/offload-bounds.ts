// Computes how far a partition's old events may be offloaded to the archive. Another voter must keep them, and all
// replicas, queries, handlers, processes and consumers must be past them. Then only rebuilds, new replicas and
// passivated aggregates need the archive.

import { type ClusterNode, type ClusterState, members } from '../../../cluster/cluster-state.ts'
import type { MemberCalls } from '../../../cluster/member-calls.ts'
import type { Clock } from '../../../core/clock.ts'
import { peerIdOf } from '../../../core/partitions/replica-id.ts'
import type { LastReader } from '../../../readers/reactions/partition/partition-cursors.ts'
import type { Reader } from '../../../readers/reader.ts'
import type { ReaderView } from '../../../readers/reader-view.ts'
import type { PartitionEngine } from '../../../replication/partition-engine.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { OffloadLimit } from './offload-blocks.ts'

const askTimeoutMs = 5000
/** How long consumer positions are cached, so that one request serves many partitions. */
const listedMsMax = 1000
/** Raft may need the newest entries at any time, even in a partition that has been idle for years. */
const newestEntriesDefault = 4096

/** A member's report on a partition. */
interface ReplicaReport {
  /** The member keeps all events up to this index. It is 0 if the member offloads events or is not a voter. */
  readonly keepsThrough: number
  /** The positions of the member's replica and queries. */
  readonly readers: readonly LastReader[]
  /** The slowest handler or process. Only the leader knows it. */
  readonly lastReader: LastReader | null
}

/** What a starting node records in the cluster about its old events. Removing `--keep-local` does not bring offloaded events back. */
export function oldEventsOfNode(
  {
    keepLocalMs,
    archiveAlone,
  }: { readonly keepLocalMs?: number | undefined; readonly archiveAlone?: boolean | undefined },
  store: Pick<LocalStore, 'archivable'>,
  partitions = 0,
): ClusterNode['oldEvents'] {
  if (keepLocalMs !== undefined) return archiveAlone === true ? 'archive-alone' : 'offloaded'
  for (let partition = 1; partition <= partitions; partition += 1)
    if (store.archivable?.lastArchived(partition) !== undefined) return 'offloaded'
  return undefined
}

export interface OffloadBoundsNeeds {
  readonly members: MemberCalls
  readonly clock: Clock
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly state: () => ClusterState
  readonly isLocal: (partition: number) => boolean
  readonly store: Pick<LocalStore, 'archivable'>
  readonly readers: Pick<ReaderView, 'queries' | 'slowestReaction' | 'reportedConsumers'>
  /** `scan` applies all committed removals to the local store, and returns the index that it has reached. */
  readonly removalMarks: { scan(partition: number): Promise<number> }
  readonly isConnected: (peerId: string) => boolean
  /** True if this node offloads old events. */
  readonly offloads: boolean
  /** True if no other voter has to keep the events. */
  readonly isArchiveEnough: boolean
  readonly newestEntries?: number | undefined
}

/** Serves this node's reports, and returns a function that computes the offload bound of a partition. */
export function createOffloadBounds(needs: OffloadBoundsNeeds): (partition: number) => Promise<OffloadLimit> {
  const { engine, store, readers, newestEntries = newestEntriesDefault } = needs
  const { self } = needs.members

  const report = needs.members.method(
    'history.copy',
    'closed-in-outage',
    ({ partition }: { readonly partition: number }) => localReport(partition),
  )

  async function localReport(partition: number): Promise<ReplicaReport> {
    const status = engine.status(partition)
    const isVoter = status?.configuration.voters.map(peerIdOf).includes(self) === true
    // A node that is about to hand over its replica will delete it.
    const isWanted = needs.state().wanted.get(partition)?.voters.map(peerIdOf).includes(self) === true
    const keeps =
      isVoter &&
      isWanted &&
      !needs.offloads &&
      store.archivable !== undefined &&
      store.archivable.lastArchived(partition) === undefined
    const leads = status?.role === 'leader' && status.canServe
    const replica = needs.isLocal(partition) ? status : undefined
    const lastReader = leads ? (readers.slowestReaction(partition) ?? null) : null
    return {
      keepsThrough: keeps ? status.commitIndex : 0,
      readers: [
        ...(replica === undefined ? [] : [{ name: 'the replica', position: replica.commitIndex }]),
        // Unlike a removal, offloading does not wait for a version that is being built. It can read from the archive.
        ...(await positionsOf(readers.queries(), partition)),
      ],
      lastReader,
    }
  }

  /** Returns the reason as a string if the member does not answer. */
  async function ask(peerId: string, partition: number): Promise<ReplicaReport | string> {
    if (peerId !== self && !needs.isConnected(peerId)) return 'it is not connected'
    const reply = await report.tryOn(peerId, { partition }, { timeoutMs: askTimeoutMs })
    return reply.failure === null ? reply.answer : reply.error.message
  }

  let listed: { readonly atMs: number; readonly consumers: readonly Reader[] } | undefined
  async function consumersIn(partition: number): Promise<readonly LastReader[]> {
    const atMs = needs.clock.now()
    if (listed === undefined || atMs - listed.atMs > listedMsMax)
      listed = { atMs, consumers: await readers.reportedConsumers() }
    return await positionsOf(listed.consumers, partition)
  }

  const nothing = (heldUpBy: string | null): OffloadLimit => ({ throughIndex: 0, heldUpBy })

  return async partition => {
    const committed = engine.status(partition)?.commitIndex ?? 0
    if (committed <= newestEntries) return nothing(null)
    const answers = await Promise.all(
      members(needs.state()).map(async ({ peerId, name }) => ({
        node: name,
        copy: await ask(peerId, partition),
      })),
    )
    const copies: (ReplicaReport & { readonly node: string })[] = []
    for (const { node, copy } of answers) {
      if (typeof copy === 'string') return nothing(`node ${node} did not report its progress: ${copy}`)
      copies.push({ ...copy, node })
    }
    const kept = needs.isArchiveEnough ? committed : Math.max(0, ...copies.map(copy => copy.keepsThrough))
    if (kept === 0)
      return nothing(
        `no other voter of partition ${partition} keeps all events. Run one without --keep-local, or set --archive-alone to rely on the archive only`,
      )
    const ofLeader = copies.map(({ lastReader }) => lastReader).find(reader => reader !== null)
    if (ofLeader === undefined)
      return nothing(
        `the leader of partition ${partition} has not reported the progress of handlers and process managers yet`,
      )
    // Tombstones are never looked up in the archive, so they must be processed first.
    const marked = await needs.removalMarks.scan(partition)
    let last: LastReader = { name: null, position: Math.min(kept, marked, committed - newestEntries) }
    const ofMembers = copies.flatMap(({ node, readers }) =>
      readers.map(({ name, position }) => ({ name: `${name} of node ${node}`, position })),
    )
    for (const reader of [...ofMembers, ofLeader, ...(await consumersIn(partition))])
      if (reader.position < last.position) last = reader
    const { name, position } = last
    return {
      throughIndex: position,
      heldUpBy:
        name === null ? null : `${name} has not read them (partition ${partition}, entry ${position})`,
    }
  }
}

/** A reader whose checkpoint is unknown counts as being at the start. */
const positionsOf = (readers: readonly Reader[], partition: number): Promise<readonly LastReader[]> =>
  Promise.all(
    readers.map(async reader => ({
      name: `${reader.kind} ${reader.name}`,
      position: (await reader.checkpoint(partition)) ?? 0,
    })),
  )
