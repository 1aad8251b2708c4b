// Assembles the pubsub components of a node: the publisher, the topic handler and the event feed.

import type { ClusterLookup } from '../cluster/cluster-lookup.ts'
import type { ClusterState } from '../cluster/cluster-state.ts'
import type { MemberCalls } from '../cluster/member-calls.ts'
import { readNewestRead, rememberNewestRead } from '../cluster/node-settings.ts'
import type { Clock } from '../core/clock.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import { hash32 } from '../core/partitions/hash.ts'
import { peerIdOf } from '../core/partitions/replica-id.ts'
import type { Mesh, TopicHandler } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { LeaderTable } from '../registry/leader-table.ts'
import type { PartitionEngine } from '../replication/partition-engine.ts'
import type { SharedStore } from '../store/shared-store.ts'
import type { LocalStore } from '../store/store.ts'
import type { ReadBudget } from '../time/read-budget.ts'
import type { StampClock } from '../time/stamp-clock.ts'
import { type ClosedHeads, openHeads } from './closed-heads.ts'
import { assembleClosing, type Closing } from './closing/assemble-closing.ts'
import { createFeed, type Feed } from './feed.ts'
import { createMessageInbox, type MessageInbox } from './message-inbox.ts'
import { createPublisher, type Publisher } from './publisher.ts'
import { createSharedFeed, type SharedFeed } from './shared-feed.ts'
import { decodeTopicMessage, type TopicMessage } from './topic-message.ts'

export interface NodePubsub {
  readonly feed: Feed
  /** The same object as `feed` on a shared store, and otherwise undefined. */
  readonly sharedFeed: SharedFeed | undefined
  readonly closedHeads: ClosedHeads
  readonly closing: Closing
  readonly publisher: Publisher
  readonly inbox: MessageInbox
  /** Validates and handles incoming topic messages. */
  readonly topicGate: TopicHandler
  /** Reports that this node has appended to the shared store at this index, and that the entry is readable. */
  appended(partition: number, index: number): void
}

export function assemblePubsub(init: {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly store: LocalStore
  readonly shared?: SharedStore
  readonly clock: Clock
  readonly log: Log
  readonly readBudget: ReadBudget
  readonly topic: string
  readonly engine: PartitionEngine
  readonly table: LeaderTable
  readonly stamps: StampClock
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly lookup: ClusterLookup
  readonly clusterId: () => string
  readonly dataPartitions: () => readonly number[]
  readonly isLocal: (partition: number) => boolean
  /** Called when the head of a partition in the shared store advances. */
  readonly onSharedHead: (partition: number, index: number) => void
}): NodePubsub {
  const { mesh, rpc, store, shared, clock, log, topic, engine, table, lookup, clusterId } = init
  const partitions = init.dataPartitions
  const sharedFeed =
    shared === undefined
      ? undefined
      : createSharedFeed({
          store: shared,
          clock,
          log,
          partitions,
          onHead: init.onSharedHead,
          newestRead: readNewestRead(store),
          saveNewestRead(newest) {
            rememberNewestRead(store, newest).catch((error: unknown) =>
              log.warn(
                { error: String(error), fault: faultOf(error) },
                'node: the newest positions that were read could not be saved',
              ),
            )
          },
        })
  const feed =
    sharedFeed ??
    createFeed({
      store,
      rpc,
      clock,
      log,
      partitions,
      readBudget: init.readBudget,
      groupOf: partition => engine.group(partition),
      isLocal: init.isLocal,
      isWanted: partition => lookup.replicasOf(partition).includes(mesh.peerId),
      replicasOf: partition => lookup.replicasOf(partition).filter(peerId => peerId !== mesh.peerId),
      checkMember: lookup.checkMember,
      isConnected: peerId => mesh.isConnected(peerId),
      leaderOf: partition => table.leaderOf(partition),
      onLeader: (partition, known) => table.learn(partition, known),
    })
  const publisher = createPublisher({
    mesh,
    clock,
    log,
    topic,
    clusterId,
    // On a shared store, Raft entries hold no events. Readers query the store.
    entries: (partition, { from, to, bytesMax }) =>
      shared === undefined ? (engine.group(partition)?.entries(from, to, bytesMax) ?? []) : [],
    isMember: lookup.isMember,
    learnsThroughRaft: (partition, peerId) =>
      shared === undefined &&
      engine.status(partition)?.progress.some(({ id, caughtUp }) => caughtUp && peerIdOf(id) === peerId) ===
        true,
  })
  const { members, state, stamps } = init
  const closing = assembleClosing({ feed, engine, store, members, state, stamps, clock })
  const inbox = createMessageInbox({ log })
  /** The last published head of each partition of a shared store. */
  const published = new Map<number, number>()
  sharedFeed?.onTruncated(({ partition }) => published.delete(partition))
  return {
    feed,
    sharedFeed,
    closedHeads: sharedFeed === undefined ? closing.closedHeads : openHeads(feed),
    closing,
    publisher,
    inbox,
    topicGate: createTopicGate({
      clusterId,
      isMember: lookup.isMember,
      mayHold: lookup.mayHold,
      receive(from, message) {
        for (const { partition, term } of message.heads) table.learn(partition, { leader: from, term })
        publisher.received(from)
        feed.receive(message)
        inbox.receive(from, message.messages)
      },
    }),
    appended(partition, index) {
      sharedFeed?.appended(partition, index)
      if (index <= (published.get(partition) ?? 0)) return
      published.set(partition, index)
      const term = engine.leaderOf(partition)?.term ?? 0
      publisher.committed(partition, { from: index, to: index, term })
    },
  }
}

// The topic gate accepts messages only from members, and only about partitions that they hold.

interface TopicGateInit {
  readonly clusterId: () => string
  readonly isMember: (peerId: string) => boolean
  /** True if this peer holds the partition, or may while replicas move. */
  readonly mayHold: (peerId: string, partition: number) => boolean
  readonly receive: (from: string, message: TopicMessage) => void
}

function createTopicGate(init: TopicGateInit): TopicHandler {
  /** Caches the decoded message between validation and handling. */
  const accepted = new WeakMap<Uint8Array, TopicMessage>()

  return {
    validate(from, data) {
      let message: TopicMessage
      try {
        message = decodeTopicMessage(data)
      } catch {
        return 'reject'
      }
      if (message.clusterId !== init.clusterId() || !init.isMember(from)) return 'ignore'
      const named = [...message.heads, ...message.groups]
      if (!named.every(({ partition }) => init.mayHold(from, partition))) return 'ignore'
      accepted.set(data, message)
      return 'accept'
    },
    handle(from, data) {
      init.receive(from, accepted.get(data) ?? decodeTopicMessage(data))
    },
    isSentTo: (data, peerId) => accepted.get(data)?.sentTo?.includes(hash32(peerId)) === true,
  }
}
