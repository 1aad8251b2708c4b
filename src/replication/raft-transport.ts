// Sends and receives Raft messages. Frames from non-members, or for another cluster or database, are dropped. A turn's
// messages travel in one frame per peer, on the channel that suits their size.
import type { Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf, type ReplicaId, replicaId, storageIdOf } from '../core/replica-id.ts'
import type { Channel, Mesh } from '../mesh/mesh.ts'
import type { RaftMessage } from '../raft/message.ts'
import { throttledLog } from '../time/throttled-log.ts'
import type { Greeting } from './node-heartbeats.ts'
import { decodeRaftFrame, encodeRaftFrame, type PartitionMessage, type RaftFrame } from './raft-frame.ts'

/** The maximum number of unknown peers to log. Each is logged once. */
const loggedPeersMax = 1000
/** Past this size the appends of a turn travel on the bulk channel, so that heartbeats do not queue behind them. */
const bulkBytesMin = 32 * 1024
/** How long a group's appends stay on the bulk channel after a large one. */
const bulkMs = 1000
/**
 * The maximum size of a frame. A follower's in-flight limit bounds the total, which is split into frames of this size.
 */
const frameBytesMax = 256 * 1024

export interface RaftInbox {
  start(): void
}

export function createRaftInbox(init: {
  readonly mesh: Mesh
  readonly clock: Pick<Clock, 'now'>
  readonly log: Log
  readonly peerId: string
  readonly storageId: string
  readonly clusterId: () => string
  readonly maySpeak: ((peerId: string) => boolean) | undefined
  readonly take: (frame: RaftFrame, from: ReplicaId) => void
}): RaftInbox {
  const { mesh, clock, log, peerId, storageId, clusterId } = init
  const loggedPeers = new Set<string>()

  function receive(fromPeer: string, bytes: Uint8Array): void {
    if (init.maySpeak?.(fromPeer) === false) return
    let frame: RaftFrame
    try {
      frame = decodeRaftFrame(bytes, { fromPeer, toPeer: peerId })
    } catch (error) {
      const text = 'raft: a frame could not be read and was dropped'
      throttledLog(log, clock, `${fromPeer}: ${text}`).warn({ peer: fromPeer, error: String(error) }, text)
      return
    }
    if (frame.clusterId !== clusterId() || frame.toStorage !== storageId) {
      // While this node joins, the leader may write to it before the join response has delivered the cluster id.
      if (clusterId() !== '') logUnknownPeer(fromPeer, frame)
      return
    }
    init.take(frame, replicaId({ peerId: fromPeer, storageId: frame.fromStorage }))
  }

  function logUnknownPeer(
    peer: string,
    frame: { readonly clusterId: string; readonly toStorage: string },
  ): void {
    if (loggedPeers.size > loggedPeersMax || loggedPeers.has(peer)) return
    loggedPeers.add(peer)
    log.warn(
      { peer, theirs: frame.clusterId, ours: clusterId(), for: frame.toStorage },
      'raft: dropping frames from a peer that is not a member',
    )
  }

  return {
    start() {
      mesh.handle('raft', receive)
      mesh.handle('bulk', receive)
    },
  }
}

export interface RaftOutbox {
  post(partition: number, messages: readonly RaftMessage[]): void
  /** Queues a greeting for the next {@link flush}. */
  greet(to: ReplicaId, greeting: Greeting): void
  /** Returns the replicas that have queued messages. */
  receivers(): readonly ReplicaId[]
  /** Sends the queued messages to the connected peers. */
  flush(): void
}

export function createRaftOutbox(init: {
  readonly mesh: Mesh
  readonly clock: Clock
  readonly clusterId: () => string
  readonly storageId: string
}): RaftOutbox {
  const { mesh, clock, clusterId, storageId } = init
  /** This turn's messages by receiver. */
  let queues = new Map<ReplicaId, PartitionMessage[]>()
  let greetings: { readonly to: ReplicaId; readonly greeting: Greeting }[] = []
  /** Until when appends use the bulk channel, by group and receiver. */
  const bulkUntil = new Map<string, number>()

  function post(partition: number, messages: readonly RaftMessage[]): void {
    for (const message of messages) {
      const queue = queues.get(message.to)
      if (queue === undefined) queues.set(message.to, [{ partition, message }])
      else queue.push({ partition, message })
    }
  }

  function flush(): void {
    if (greetings.length > 0) flushGreetings()
    if (queues.size === 0) return
    const full = queues
    queues = new Map()
    for (const [to, messages] of full) {
      if (!mesh.isConnected(peerIdOf(to))) continue
      const light: PartitionMessage[] = []
      const heavy: PartitionMessage[] = []
      for (const message of messages) (isBulk(to, message) ? heavy : light).push(message)
      for (const piece of inPieces(light)) send(to, 'raft', piece)
      for (const piece of inPieces(heavy)) send(to, 'bulk', piece)
    }
  }

  function flushGreetings(): void {
    const full = greetings
    greetings = []
    for (const { to, greeting } of full) if (mesh.isConnected(peerIdOf(to))) send(to, 'raft', [], greeting)
  }

  /**
   * A group's appends stay on one channel. A small append that overtook a large one would be refused, and the whole
   * window would be resent.
   */
  function isBulk(to: ReplicaId, message: PartitionMessage): boolean {
    if (message.message.type !== 'append') return false
    const route = `${message.partition} ${to}`
    const isHeavy = entryBytes(message) > bulkBytesMin
    if (isHeavy) bulkUntil.set(route, clock.now() + bulkMs)
    else if (bulkUntil.size === 0) return false
    const until = bulkUntil.get(route)
    if (until === undefined) return false
    if (until >= clock.now()) return true
    bulkUntil.delete(route)
    return false
  }

  function send(
    to: ReplicaId,
    channel: Channel,
    messages: readonly PartitionMessage[],
    greeting?: Greeting,
  ): void {
    const frame = encodeRaftFrame({
      clusterId: clusterId(),
      fromStorage: storageId,
      toStorage: storageIdOf(to),
      messages,
      greeting,
    })
    // Raft tolerates lost messages, so a dropped frame needs no handling.
    mesh.send(peerIdOf(to), channel, frame)
  }

  return {
    post,
    greet: (to, greeting) => void greetings.push({ to, greeting }),
    receivers: () => [...queues.keys()],
    flush,
  }
}

function entryBytes({ message }: PartitionMessage): number {
  if (message.type !== 'append') return 0
  let bytes = 0
  for (const entry of message.entries) bytes += entry.payload.length + 64
  return bytes
}

function* inPieces(messages: readonly PartitionMessage[]): Iterable<readonly PartitionMessage[]> {
  let piece: PartitionMessage[] = []
  let bytes = 0
  for (const message of messages) {
    const size = entryBytes(message) + 64
    if (bytes + size > frameBytesMax && piece.length > 0) {
      yield piece
      piece = []
      bytes = 0
    }
    piece.push(message)
    bytes += size
  }
  if (piece.length > 0) yield piece
}
