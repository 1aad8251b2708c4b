// A leader announces its confirmed rows over the mesh, which only saves the wait for the next heartbeat. An announcement
// without rows tests whether this node reaches any member.
import { decodeJson, encodeJson } from '../core/json/json.ts'
import { peerIdOf, type ReplicaId } from '../core/partitions/replica-id.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { EngineContext } from './engine-context.ts'
import type { Liveness } from './liveness.ts'
import type { PartitionRow } from './log-store.ts'

const method = 'log.rows'
const timeoutMs = 1000
/** Each announcement makes a follower read from the database, so a busy leader sends fewer and fuller ones. */
const pauseMs = 5
/** A node is cut off if no member has answered for this many heartbeats. */
const cutOffBeats = 6

interface Announcement {
  readonly clusterId: string
  readonly rows: readonly (readonly [
    partition: number,
    term: number,
    leader: ReplicaId | null,
    index: number,
    hash: string,
  ])[]
}

export interface Announcements {
  start(): void
  announce(row: PartitionRow): void
  /** Sends rows at once. Returns true if the peer has acted on them, and this node's stamp clock has reached the peer's. */
  deliver(peerId: string, rows: readonly PartitionRow[]): Promise<boolean>
  /** Called after each heartbeat. */
  probe(): void
  isCutOff(): boolean
}

export function createAnnouncements(
  context: EngineContext,
  init: {
    readonly mesh: Pick<Mesh, 'isConnected'>
    /** It may take detours: an answer through a relay also proves that this node reaches a member. */
    readonly rpc: Rpc
    readonly liveness: Liveness
    readonly maySpeak: (peerId: string) => boolean
    readonly onRow: (row: PartitionRow) => void
  },
): Announcements {
  const { self, clusterId, clock, stamps, log } = context
  const { mesh, rpc, liveness } = init
  /** The other live nodes as of the last heartbeat. */
  let peers: readonly string[] = []
  /** The unsent rows for each peer that has an announcement in flight. */
  const sending = new Map<string, Map<number, PartitionRow>>()
  /** The number of heartbeats since a member has answered. A starting node has not reached any yet. */
  let unanswered = cutOffBeats

  /** Returns the rows that the next announcement to this peer will carry. */
  function unsentTo(peerId: string): Map<number, PartitionRow> {
    const known = sending.get(peerId)
    if (known !== undefined) return known
    const rows = new Map<number, PartitionRow>()
    sending.set(peerId, rows)
    clock.soon(() => context.guard(() => send(peerId, rows)))
    return rows
  }

  function send(peerId: string, unsent: Map<number, PartitionRow>): void {
    const rows = [...unsent.values()]
    unsent.clear()
    void deliver(peerId, rows).then(() =>
      clock.after(pauseMs, () =>
        context.guard(() => (unsent.size > 0 ? send(peerId, unsent) : sending.delete(peerId))),
      ),
    )
  }

  async function deliver(peerId: string, announced: readonly PartitionRow[]): Promise<boolean> {
    const rows = announced.map(
      ({ partition, term, leader, end }) =>
        [partition, term, leader, end.index, Buffer.from(end.hash).toString('base64')] as const,
    )
    try {
      const body = encodeJson({ clusterId, rows } satisfies Announcement)
      const answer = await rpc.request(peerId, method, body, { timeoutMs })
      unanswered = 0
      if (answer.length > 0) stamps.observe(decodeJson<number>(answer))
      return answer.length > 0
    } catch (error) {
      log.debug({ peer: peerId, error: String(error) }, 'store: a member did not receive an announcement')
      return false
    }
  }

  return {
    start() {
      rpc.serve(method, (from, body) => {
        if (!init.maySpeak(from)) return new Uint8Array()
        const announcement = decodeJson<Announcement>(body)
        if (announcement.clusterId !== clusterId) return new Uint8Array()
        for (const [partition, term, leader, index, hash] of announcement.rows)
          init.onRow({ partition, term, leader, end: { index, hash: Buffer.from(hash, 'base64') } })
        return encodeJson(stamps.reading())
      })
    },
    announce(row) {
      for (const peerId of peers) if (mesh.isConnected(peerId)) unsentTo(peerId).set(row.partition, row)
    },
    deliver,
    probe() {
      peers = [...liveness.nodes().keys()]
        .filter(id => id !== self && liveness.isAlive(id))
        .map(peerIdOf)
        .sort()
      const connected = peers.filter(peerId => mesh.isConnected(peerId))
      // One answer is enough. The peers take turns, so that the mesh also learns of a broken link that carries nothing else.
      const due = liveness.beats() % connected.length
      for (const [position, peerId] of connected.entries())
        if (unanswered > 1 || position === due) unsentTo(peerId)
      unanswered = peers.length === 0 ? 0 : unanswered + 1
    },
    isCutOff: () => unanswered >= cutOffBeats,
  }
}
