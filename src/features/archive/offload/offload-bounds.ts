// Computes how far a partition's old events may be offloaded to the archive. Another voter must keep them, and all
// replicas, queries, handlers, processes and consumers must be past them. Then only rebuilds, new replicas and
// passivated aggregates need the archive.
import type { ConsumerStatus } from '../../../api/consumers-api.ts'
import { type ClusterNode, checkMember, members } from '../../../cluster/cluster-state.ts'
import type { Clock } from '../../../core/clock.ts'
import { isGlynError } from '../../../core/errors.ts'
import { decodeJson, encodeJson } from '../../../core/json.ts'
import { peerIdOf } from '../../../core/replica-id.ts'
import { parseToken } from '../../../core/token.ts'
import type { Rpc } from '../../../mesh/rpc.ts'
import type { NodeOptions } from '../../../node/node-options.ts'
import type { NodeParts } from '../../../node/node-parts.ts'
import type { LastReader } from '../../../readers/reactions/partition-reactions.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { NodeQueries } from '../../queries/start-queries.ts'
import type { OffloadLimit } from './offload-blocks.ts'

const method = 'history.copy'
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
  { keepLocalMs, archiveAlone }: Pick<NodeOptions, 'keepLocalMs' | 'archiveAlone'>,
  store: Pick<LocalStore, 'archivable'>,
  partitions = 0,
): ClusterNode['oldEvents'] {
  if (keepLocalMs !== undefined) return archiveAlone === true ? 'archive-alone' : 'offloaded'
  for (let partition = 1; partition <= partitions; partition += 1)
    if (store.archivable?.lastArchived(partition) !== undefined) return 'offloaded'
  return undefined
}

/** Serves this node's reports, and returns a function that computes the offload bound of a partition. */
export function createOffloadBounds(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly parts: Pick<NodeParts, 'engine' | 'reactions' | 'state' | 'removalMarks' | 'isLocal'>
  readonly store: Pick<LocalStore, 'archivable'>
  readonly queries: Pick<NodeQueries, 'status'>
  readonly clock: Clock
  readonly consumers: () => Promise<readonly ConsumerStatus[]>
  readonly isConnected: (peerId: string) => boolean
  /** True if this node offloads old events. */
  readonly offloads: boolean
  /** True if no other voter has to keep the events. */
  readonly isArchiveEnough: boolean
  readonly newestEntries?: number | undefined
}): (partition: number) => Promise<OffloadLimit> {
  const { self, rpc, parts, store, queries, newestEntries = newestEntriesDefault } = init
  const { engine, reactions } = parts

  function localReport(partition: number): ReplicaReport {
    const status = engine.status(partition)
    const isVoter = status?.configuration.voters.map(peerIdOf).includes(self) === true
    // A node that is about to hand over its replica will delete it.
    const isWanted = parts.state().wanted.get(partition)?.voters.map(peerIdOf).includes(self) === true
    const keeps =
      isVoter &&
      isWanted &&
      !init.offloads &&
      store.archivable !== undefined &&
      store.archivable.lastArchived(partition) === undefined
    const leads = status?.role === 'leader' && status.canServe
    const replica = parts.isLocal(partition) ? status : undefined
    return {
      keepsThrough: keeps ? status.commitIndex : 0,
      readers: [
        ...(replica === undefined ? [] : [{ name: 'the replica', position: replica.commitIndex }]),
        ...queries
          .status()
          .map(({ name, positions }) => ({ name: `query ${name}`, position: positions[partition] ?? 0 })),
      ],
      lastReader: leads ? (reactions.lastReader(partition) ?? null) : null,
    }
  }

  rpc.serve(method, (from, body) => {
    checkMember(parts.state(), from)
    return encodeJson(localReport(decodeJson<{ readonly partition: number }>(body).partition))
  })

  /** Returns the reason as a string if the member does not answer. */
  async function ask(peerId: string, partition: number): Promise<ReplicaReport | string> {
    if (peerId === self) return localReport(partition)
    if (!init.isConnected(peerId)) return 'it is not connected'
    try {
      const answer = await rpc.request(peerId, method, encodeJson({ partition }), { timeoutMs: askTimeoutMs })
      return decodeJson<ReplicaReport>(answer)
    } catch (error) {
      if (!isGlynError(error)) throw error
      return error.message
    }
  }

  let listed: { readonly atMs: number; readonly consumers: readonly ConsumerStatus[] } | undefined
  async function consumersIn(partition: number): Promise<readonly LastReader[]> {
    const atMs = init.clock.now()
    if (listed === undefined || atMs - listed.atMs > listedMsMax)
      listed = { atMs, consumers: await init.consumers() }
    return listed.consumers.map(({ name, token = '' }) => ({
      name: `consumer ${name}`,
      position: parseToken(token).get(partition) ?? 0,
    }))
  }

  const nothing = (heldUpBy: string | null): OffloadLimit => ({ throughIndex: 0, heldUpBy })

  return async partition => {
    const committed = engine.status(partition)?.commitIndex ?? 0
    if (committed <= newestEntries) return nothing(null)
    const answers = await Promise.all(
      members(parts.state()).map(async ({ peerId, name }) => ({
        node: name,
        copy: await ask(peerId, partition),
      })),
    )
    const copies: (ReplicaReport & { readonly node: string })[] = []
    for (const { node, copy } of answers) {
      if (typeof copy === 'string') return nothing(`node ${node} does not say how far it has read: ${copy}`)
      copies.push({ ...copy, node })
    }
    const kept = init.isArchiveEnough ? committed : Math.max(0, ...copies.map(copy => copy.keepsThrough))
    if (kept === 0)
      return nothing(
        `no other voter of partition ${partition} keeps all events: run one without --keep-local, or say that the archive is enough with --archive-alone`,
      )
    const ofLeader = copies.map(({ lastReader }) => lastReader).find(reader => reader !== null)
    if (ofLeader === undefined)
      return nothing(
        `the leader of partition ${partition} does not say yet how far handlers and processes are`,
      )
    // Tombstones are never looked up in the archive, so they must be processed first.
    const marked = await parts.removalMarks.scan(partition)
    let last: LastReader = { name: null, position: Math.min(kept, marked, committed - newestEntries) }
    const readers = copies.flatMap(({ node, readers }) =>
      readers.map(({ name, position }) => ({ name: `${name} of node ${node}`, position })),
    )
    for (const reader of [...readers, ofLeader, ...(await consumersIn(partition))])
      if (reader.position < last.position) last = reader
    const { name, position } = last
    return {
      throughIndex: position,
      heldUpBy:
        name === null ? null : `${name} has not read them (partition ${partition}, entry ${position})`,
    }
  }
}
