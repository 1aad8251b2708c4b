// Keeps leaderships stable on a slow link. All channels to a peer share one connection, so its heartbeats can wait for
// seconds behind a large append or answer. While only such data arrives, the peer's last heartbeat or heartbeat response
// in each group is handled again. The election timeout then runs only when bytes stop arriving.
//
// This is safe because Raft tolerates duplicates, and it needs nothing from the peer.
import { peerIdOf, type ReplicaId } from '../core/partitions/replica-id.ts'
import type { Mesh } from '../mesh/mesh.ts'
import { arrivingBytesMin } from '../mesh/transfer-watch.ts'
import type { Heartbeat, HeartbeatResponse } from '../raft/message.ts'
import type { NodeHeartbeats } from './node-heartbeats.ts'
import type { PartitionMessage } from './raft-frame.ts'
import type { RaftGroup } from './raft-groups.ts'

/** Data must have arrived in this many ticks since the peer's last frame. On a fast link, a frame comes sooner. */
const ticksWithDataMin = 2
/** Bounds the delay of an election if the peer has silently stopped leading, but keeps sending other data. */
const repeatsMax = 150

export interface LateHeartbeats {
  /** Must be called for each frame on the `raft` channel. */
  received(from: ReplicaId, messages: readonly PartitionMessage[]): void
  /** Must be called once per tick, before the groups tick. */
  tick(): void
  forget(peerId: string): void
}

interface Sender {
  readonly id: ReplicaId
  /** By partition. */
  readonly last: Map<number, { readonly message: Heartbeat | HeartbeatResponse; repeats: number }>
  hasSentFrame: boolean
  receivedBytes: number
  ticksWithData: number
}

export function createLateHeartbeats(init: {
  readonly mesh: Pick<Mesh, 'receivedBytes'>
  readonly groupOf: (partition: number) => RaftGroup | undefined
  readonly heartbeats: Pick<NodeHeartbeats, 'isOverdue' | 'received'>
  /** Handles the messages as if they had arrived from this peer. */
  readonly repeat: (peerId: string, messages: readonly PartitionMessage[]) => void
}): LateHeartbeats {
  const senders = new Map<string, Sender>()

  function repeat({ id, last }: Sender): void {
    const isOverdue = init.heartbeats.isOverdue(id)
    if (isOverdue) init.heartbeats.received(id, undefined)
    const messages: PartitionMessage[] = []
    for (const [partition, known] of last) {
      const { message } = known
      const group = init.groupOf(partition)
      const leader = peerIdOf(message.type === 'heartbeat' ? id : message.to)
      if (group?.known.term !== message.term || group.known.leader !== leader || known.repeats >= repeatsMax)
        last.delete(partition)
      else if (!group.raft.isQuiescent) {
        known.repeats += 1
        messages.push({ partition, message: { ...message, quiescentAt: 0 } })
      }
      // The leader of a quiescent follower may have woken up, and then needs responses.
      else if (isOverdue && message.type === 'heartbeat') messages.push({ partition, message })
    }
    if (isOverdue || messages.length > 0) init.repeat(peerIdOf(id), messages)
  }

  return {
    received(id, messages) {
      const peerId = peerIdOf(id)
      let sender = senders.get(peerId)
      if (sender?.id !== id) {
        sender = { id, last: new Map(), hasSentFrame: true, receivedBytes: 0, ticksWithData: 0 }
        senders.set(peerId, sender)
      }
      sender.hasSentFrame = true
      for (const { partition, message } of messages) {
        if (message.type === 'heartbeat' || message.type === 'heartbeat-response')
          sender.last.set(partition, { message, repeats: 0 })
        else if (message.type === 'vote-response' && message.granted) {
          // A new leader has had no heartbeat response yet. This one confirms no read.
          const { from, to, term } = message
          const response = { type: 'heartbeat-response', from, to, term, readRound: 0 } as const
          sender.last.set(partition, { message: response, repeats: 0 })
        } else if (message.type === 'pre-vote') sender.last.delete(partition)
      }
    },
    tick() {
      for (const [peerId, sender] of senders) {
        const receivedBytes = init.mesh.receivedBytes(peerId)
        if (!sender.hasSentFrame && receivedBytes - sender.receivedBytes < arrivingBytesMin) continue
        sender.ticksWithData = sender.hasSentFrame ? 0 : sender.ticksWithData + 1
        sender.hasSentFrame = false
        sender.receivedBytes = receivedBytes
        if (sender.ticksWithData >= ticksWithDataMin) repeat(sender)
      }
    },
    forget: peerId => void senders.delete(peerId),
  }
}
