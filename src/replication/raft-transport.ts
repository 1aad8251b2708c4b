// Sends and receives Raft messages. Frames from non-members, or for another cluster or database, are dropped. A turn's
// messages travel in one frame per peer, on the channel that suits their size.

import type { Clock } from '../core/clock.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf, type ReplicaId, replicaId, storageIdOf } from '../core/partitions/replica-id.ts'
import type { Channel, Mesh } from '../mesh/mesh.ts'
import type { Append, RaftMessage } from '../raft/message.ts'
import type { StampClock } from '../time/stamp-clock.ts'
import { throttledLog } from '../time/throttled-log.ts'
import { type Greeting, watcherTicks } from './node-heartbeats.ts'
import { QuiescenceDelay } from './quiescence-delay.ts'
import {
  type AwaitedCommit,
  decodeRaftFrame,
  encodeRaftFrame,
  type PartitionMessage,
  type RaftFrame,
} from './raft-frame.ts'

/** The maximum number of unknown peers to log. Each is logged once. */
const loggedPeersMax = 1000
/** Past this size the appends of a turn travel on the bulk channel, so that heartbeats do not queue behind them. */
const bulkBytesMin = 32 * 1024
/** A group's appends stay on the bulk channel for this long after a large one, and until that one is acknowledged. */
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
  readonly take: (frame: RaftFrame, from: ReplicaId, channel: Channel) => void
}): RaftInbox {
  const { mesh, clock, log, peerId, storageId, clusterId } = init
  const loggedPeers = new Set<string>()

  function receive(channel: Channel, fromPeer: string, bytes: Uint8Array): void {
    if (init.maySpeak?.(fromPeer) === false) return
    let frame: RaftFrame
    try {
      frame = decodeRaftFrame(bytes, { fromPeer, toPeer: peerId })
    } catch (error) {
      const text = 'raft: a frame could not be read and was dropped'
      throttledLog(log, clock, `${fromPeer}: ${text}`).warn(
        { peer: fromPeer, error: String(error), fault: faultOf(error) },
        text,
      )
      return
    }
    if (frame.clusterId !== clusterId() || frame.toStorage !== storageId) {
      // While this node joins, the leader may write to it before the join response has delivered the cluster id.
      if (clusterId() !== '') logUnknownPeer(fromPeer, frame)
      return
    }
    init.take(frame, replicaId({ peerId: fromPeer, storageId: frame.fromStorage }), channel)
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
      for (const channel of ['raft', 'bulk'] as const)
        mesh.handle(channel, (from, bytes) => receive(channel, from, bytes))
    },
  }
}

/**
 * Any frame is a sign of life. Routine greetings and the heartbeats that end a write therefore wait for the next frame,
 * until the receiver has had none for `watcherTicks`.
 */
export interface RaftOutbox {
  post(partition: number, messages: readonly RaftMessage[]): void
  greet(to: ReplicaId, greeting: Greeting): void
  /** Without `needsFrame`, the request waits for the next frame. It replaces an unsent one. */
  awaitCommit(to: ReplicaId, commit: AwaitedCommit, options: { readonly needsFrame: boolean }): void
  /** Must be called once per tick, before the groups tick. Returns whether a flush is needed. */
  tick(ticksLost?: number): boolean
  /** Returns the replicas that get a frame with the next flush. */
  receivers(): readonly ReplicaId[]
  /** Sends the frames that are due to the connected peers. */
  flush(): void
  /** Must be called for each incoming message. */
  received(message: PartitionMessage): void
}

interface Receiver {
  readonly id: ReplicaId
  /** In the order in which they were posted, including those that wait. */
  messages: PartitionMessage[]
  greeting: Greeting | undefined
  awaited?: AwaitedCommit | undefined
  /** The tick of the last frame on the `raft` channel. */
  sentTick: number
  readonly delay: QuiescenceDelay
}

/** The last large append of a group to one receiver. */
interface LargeAppend extends Pick<Append, 'term' | 'previousIndex'> {
  readonly lastIndex: number
  readonly sentAt: number
  /** `answered` means that the receiver has responded without accepting it, so the append may be lost. */
  state: 'travelling' | 'answered' | 'accepted'
}

export function createRaftOutbox(init: {
  readonly mesh: Mesh
  readonly clock: Clock
  readonly clusterId: () => string
  readonly storageId: string
  readonly stamps: Pick<StampClock, 'reading'>
  readonly timing: { readonly electionTicks: number; readonly heartbeatTicks: number }
}): RaftOutbox {
  const { mesh, clock, clusterId, storageId } = init
  const receivers = new Map<ReplicaId, Receiver>()
  /** The receivers that get a frame in this turn. */
  const due = new Set<Receiver>()
  /** By group and receiver. An entry keeps the group's appends on the bulk channel. */
  const largeAppends = new Map<string, LargeAppend>()
  let ticks = 0

  function receiverOf(id: ReplicaId): Receiver {
    const known = receivers.get(id)
    if (known !== undefined) return known
    const sentTick = Number.NEGATIVE_INFINITY
    const receiver = { id, messages: [], greeting: undefined, sentTick, delay: new QuiescenceDelay() }
    receivers.set(id, receiver)
    return receiver
  }

  // A heartbeat and its response may both wait, which a short election timeout does not allow.
  const mayWait = init.timing.electionTicks >= init.timing.heartbeatTicks + 2 * watcherTicks
  const needsFrame = ({ sentTick }: Receiver): boolean => !mayWait || ticks - sentTick >= watcherTicks

  function post(partition: number, messages: readonly RaftMessage[]): void {
    for (const message of messages) {
      const receiver = receiverOf(message.to)
      const posted = { partition, message }
      receiver.messages.push(posted)
      if (!receiver.delay.mayWait(posted, ticks) || needsFrame(receiver)) due.add(receiver)
    }
  }

  function greet(to: ReplicaId, { nextTicks, silent }: Greeting): void {
    const receiver = receiverOf(to)
    const queued = receiver.greeting ?? { nextTicks: 0, silent: [] }
    receiver.greeting = { nextTicks: nextTicks || queued.nextTicks, silent: [...queued.silent, ...silent] }
    if (silent.length > 0 || needsFrame(receiver)) due.add(receiver)
  }

  function tick(ticksLost = 0): boolean {
    ticks += 1 + ticksLost
    for (const receiver of receivers.values()) {
      if (!needsFrame(receiver)) continue
      if (receiver.messages.length > 0 || receiver.greeting !== undefined) due.add(receiver)
      else if (ticks - receiver.sentTick > watcherTicks) receivers.delete(receiver.id)
    }
    return due.size > 0
  }

  function flush(): void {
    for (const receiver of due) {
      const { id, messages, greeting, awaited } = receiver
      due.delete(receiver)
      receiver.messages = []
      receiver.greeting = undefined
      receiver.awaited = undefined
      if (!mesh.isConnected(peerIdOf(id))) continue
      const light: PartitionMessage[] = []
      const heavy: PartitionMessage[] = []
      for (const message of messages) {
        const forBulk = toBulk(message)
        if (forBulk === undefined) light.push(message)
        else heavy.push(forBulk)
      }
      const [first = [], ...others] = inPieces(light)
      if (first.length > 0 || greeting !== undefined || awaited !== undefined) {
        receiver.sentTick = ticks
        send(id, 'raft', first, greeting, awaited)
      }
      for (const piece of others) send(id, 'raft', piece)
      for (const piece of inPieces(heavy)) send(id, 'bulk', piece)
    }
  }

  /**
   * Returns the message to send on the bulk channel, or undefined if it belongs on the other. A group's appends stay on
   * one channel. A small append that overtook a large one would be refused, and the whole window would be resent.
   */
  function toBulk(posted: PartitionMessage): PartitionMessage | undefined {
    const { partition, message } = posted
    if (message.type !== 'append') return undefined
    const isLarge = entryBytes(posted) > bulkBytesMin
    if (!isLarge && largeAppends.size === 0) return undefined
    const { to, term, previousIndex, entries } = message
    const route = `${partition} ${to}`
    const last = largeAppends.get(route)
    if (isLarge) {
      // Raft repeats a probe after every heartbeat response. An empty one that follows the first finds out as much.
      if (last?.state === 'travelling' && last.term === term && last.previousIndex === previousIndex)
        return { partition, message: { ...message, entries: [] } }
      const lastIndex = previousIndex + entries.length
      largeAppends.set(route, { term, previousIndex, lastIndex, sentAt: clock.now(), state: 'travelling' })
      return posted
    }
    if (last?.term === term && (last.state !== 'accepted' || clock.now() - last.sentAt <= bulkMs))
      return posted
    largeAppends.delete(route)
    return undefined
  }

  function received({ partition, message }: PartitionMessage): void {
    if (message.type !== 'append-response' || largeAppends.size === 0) return
    const last = largeAppends.get(`${partition} ${message.from}`)
    if (last?.term !== message.term || last.state === 'accepted' || message.index < last.previousIndex) return
    last.state = message.accepted && message.index >= last.lastIndex ? 'accepted' : 'answered'
  }

  function send(
    to: ReplicaId,
    channel: Channel,
    messages: readonly PartitionMessage[],
    greeting?: Greeting,
    awaited?: AwaitedCommit,
  ): void {
    const frame = encodeRaftFrame({
      clusterId: clusterId(),
      fromStorage: storageId,
      toStorage: storageIdOf(to),
      messages,
      greeting,
      stamp: init.stamps.reading(),
      awaited,
    })
    // Raft tolerates lost messages, so a dropped frame needs no handling.
    mesh.send(peerIdOf(to), channel, frame)
  }

  return {
    post,
    greet,
    awaitCommit(to, commit, options) {
      const receiver = receiverOf(to)
      receiver.awaited = commit
      if (options.needsFrame) due.add(receiver)
    },
    tick,
    receivers: () => [...due].map(({ id }) => id),
    flush,
    received,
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
