// Topics over gossipsub. Every message is signed, and each topic's handler decides which authors are allowed.
import { type Message, TopicValidatorResult } from '@chainsafe/libp2p-gossipsub'
import type { Connection, PeerId, Stream } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { type Mesh, meshNames, type TopicHandler } from '../mesh.ts'
import { meshLimits } from '../mesh-limits.ts'
import { checkGossipSize } from '../size-checks.ts'
import { type Forwarding, planForwarding } from '../spare-copy.ts'
import type { Libp2pNode } from './libp2p-node.ts'
import { internalsOf } from './patches/internals.ts'

export interface Gossip extends Pick<Mesh, 'publish' | 'subscribe' | 'subscribers'> {
  start(): void
  /**
   * Opens a gossip stream to the peer unless one is open. Call it when a peer connects, and to repair a stream.
   * gossipsub itself waits for identify, which is tried only once and may fail, and it keeps streams that closed before
   * it noticed them.
   */
  addPeer(peerId: string): void
  /** Reopens the stream to each peer whose own stream is open. A listener with a stock library cannot ask for that. */
  reopenStreams(): void
  /** Call this when a peer disconnects. gossipsub itself removes only the peers that identify introduced. */
  removePeer(peerId: string): void
  /** Whether streams to and from the peer are open, and the peer has announced its topics. */
  isHealthy(peerId: string): boolean
}

export interface GossipInit {
  readonly libp2p: Libp2pNode
  readonly scope: string
  readonly mode: 'node' | 'client'
  readonly isAllowed: (peerId: string) => boolean
}

/** Per-peer members of the gossipsub class that its public interface omits. */
interface Internals {
  readonly streamsInbound: ReadonlyMap<string, { readonly rawStream: Stream }>
  readonly streamsOutbound: Map<string, { readonly rawStream: Stream }>
  onPeerConnected(peerId: PeerId, connection: Connection): void
  onPeerDisconnected(peerId: PeerId): void
  sendRpc(
    peerId: string,
    rpc: { readonly subscriptions: readonly unknown[]; readonly messages?: unknown },
  ): boolean
  sendRpcInBatch(peerIds: Set<string>, rpc: unknown): void
  forwardMessage(id: string, message: RawMessage, source?: string, excluded?: ReadonlySet<string>): void
}

type RawMessage = Pick<Message, 'topic' | 'data'>

/**
 * Every node subscribes to this topic and none publishes. A peer that is listed for it has a working stream to this
 * node.
 */
const aliveTopic = 'mesh-alive'

const results = {
  accept: TopicValidatorResult.Accept,
  reject: TopicValidatorResult.Reject,
  ignore: TopicValidatorResult.Ignore,
} as const

export function createGossip({ libp2p, scope, mode, isAllowed }: GossipInit): Gossip {
  const { pubsub } = libp2p.services
  const handlers = new Map<string, TopicHandler>()
  const alive = meshNames.topic(scope, aliveTopic)
  const internals = internalsOf<Internals>('the service of @libp2p/gossipsub', pubsub, {
    streamsInbound: 'object',
    streamsOutbound: 'object',
    onPeerConnected: 'function',
    onPeerDisconnected: 'function',
    sendRpc: 'function',
    sendRpcInBatch: 'function',
    forwardMessage: 'function',
  })
  /** gossipsub opens one stream at a time, so repeated attempts for a frozen listener would delay the members. */
  const reopening = new WeakSet<Stream>()
  skipSlowPeers(internals)
  forwardSparingly(internals, ({ topic, data }) =>
    planForwarding(
      libp2p.peerId.toString(),
      pubsub.getSubscribers(topic).map(String),
      peerId => handlers.get(topic)?.isSentTo?.(data, peerId) === true,
    ),
  )
  const { streamsInbound, streamsOutbound } = internals
  let isStarted = false

  const validate = (handler: TopicHandler, message: Message): TopicValidatorResult => {
    if (message.type !== 'signed') return TopicValidatorResult.Reject
    const author = message.from.toString()
    return isAllowed(author) ? results[handler.validate(author, message.data)] : TopicValidatorResult.Ignore
  }

  pubsub.topicValidators.set(alive, () => TopicValidatorResult.Reject)
  pubsub.addEventListener('message', ({ detail: message }) => {
    if (message.type === 'signed') handlers.get(message.topic)?.handle(message.from.toString(), message.data)
  })

  return {
    start: () => {
      isStarted = true
      if (mode === 'node') pubsub.subscribe(alive)
      for (const name of handlers.keys()) pubsub.subscribe(name)
    },
    publish: async (topic, data) => {
      checkGossipSize(topic, data)
      const { recipients } = await pubsub.publish(meshNames.topic(scope, topic), data)
      return { recipients: recipients.length }
    },
    subscribe: (topic, handler) => {
      const name = meshNames.topic(scope, topic)
      if (handlers.has(name) || name === alive) {
        throw new GlynError('INVALID_ARGUMENT', `topic ${JSON.stringify(topic)} already has a handler`)
      }
      handlers.set(name, handler)
      pubsub.topicValidators.set(name, (_, message) => validate(handler, message))
      if (isStarted) pubsub.subscribe(name)
    },
    subscribers: topic => pubsub.getSubscribers(meshNames.topic(scope, topic)).map(String),
    addPeer: peerId => {
      if (streamsOutbound.get(peerId)?.rawStream.status === 'open') return
      streamsOutbound.delete(peerId)
      const id = peerIdFromString(peerId)
      const connection = libp2p.getConnections(id).find(one => one.status === 'open')
      if (connection !== undefined) internals.onPeerConnected(id, connection)
    },
    reopenStreams: () => {
      for (const [peerId, { rawStream }] of streamsInbound) {
        const isOpen = streamsOutbound.get(peerId)?.rawStream.status === 'open'
        if (isOpen) reopening.delete(rawStream)
        if (isOpen || rawStream.status !== 'open' || reopening.has(rawStream)) continue
        reopening.add(rawStream)
        streamsOutbound.delete(peerId)
        const id = peerIdFromString(peerId)
        // The other connections of a restarted peer are dead.
        const connection = libp2p.getConnections(id).find(({ streams }) => streams.includes(rawStream))
        if (connection !== undefined) internals.onPeerConnected(id, connection)
      }
    },
    removePeer: peerId => {
      internals.onPeerDisconnected(peerIdFromString(peerId))
    },
    isHealthy: peerId =>
      streamsInbound.get(peerId)?.rawStream.status === 'open' &&
      streamsOutbound.get(peerId)?.rawStream.status === 'open' &&
      pubsub.getSubscribers(alive).some(subscriber => subscriber.toString() === peerId),
  }
}

/**
 * Drops gossip for a peer while too much waits for it. gossipsub ignores backpressure, and its `maxOutboundBufferSize`
 * resets the stream, which ends gossip with that peer. Subscriptions always pass, because they are never repeated.
 */
function skipSlowPeers(internals: Internals): void {
  const { sendRpc, sendRpcInBatch } = internals
  const hasRoom = (peerId: string): boolean =>
    (internals.streamsOutbound.get(peerId)?.rawStream.writeBufferLength ?? 0) < meshLimits.gossipQueueBytesMax
  internals.sendRpc = (peerId, rpc) =>
    (hasRoom(peerId) || rpc.subscriptions.length > 0) && sendRpc.call(internals, peerId, rpc)
  internals.sendRpcInBatch = (peerIds, rpc) => {
    for (const peerId of peerIds) if (!hasRoom(peerId)) peerIds.delete(peerId)
    sendRpcInBatch.call(internals, peerIds, rpc)
  }
}

/** gossipsub would forward a message to its whole mesh, although the author has flooded it already. */
function forwardSparingly(internals: Internals, plan: (message: RawMessage) => Forwarding): void {
  const { forwardMessage } = internals
  internals.forwardMessage = (id, message, source, excluded = new Set()) => {
    const { skipped, spare } = plan(message)
    forwardMessage.call(internals, id, message, source, new Set([...excluded, ...skipped]))
    // The next peer of the ring need not be in the mesh.
    if (spare !== undefined && spare !== source)
      internals.sendRpc(spare, { subscriptions: [], messages: [message] })
  }
}

// js-libp2p never reopens a gossip stream that dies on a live connection (https://github.com/libp2p/js-libp2p/pull/3531
// does not fix this). The watchdog reopens the outbound stream, and disconnects the peer if that does not help.

const checkIntervalMs = 500
/** The number of failed checks, each followed by a repair, before the peer is disconnected. */
const failedChecksMax = 8

interface GossipWatchdog {
  start(): void
  stop(): void
}

interface GossipWatchdogInit {
  readonly clock: Clock
  /** The connected members. Other peers, such as clients, need no gossip, and are never disconnected. */
  readonly peers: () => readonly string[]
  readonly isHealthy: (peerId: string) => boolean
  /** Reopens the outbound stream. The peer's watchdog repairs the other direction. */
  readonly repair: (peerId: string) => void
  readonly reopenStreams: Gossip['reopenStreams']
  readonly hangUp: (peerId: string, reason: string) => void
}

export function createGossipWatchdog(init: GossipWatchdogInit): GossipWatchdog {
  const { clock, peers, isHealthy, repair, hangUp } = init
  let failedChecks = new Map<string, number>()
  let timer: Cancel | undefined

  let dueMs = 0

  const schedule = (): void => {
    dueMs = clock.now() + checkIntervalMs
    timer = clock.after(checkIntervalMs, check, 'poll')
  }
  const check = (): void => {
    // A check that runs late does not count, or an overloaded process would disconnect all its peers at the worst
    // moment.
    const isLate = clock.now() - dueMs > checkIntervalMs / 2
    schedule()
    const next = new Map<string, number>()
    for (const peerId of peers()) {
      if (isHealthy(peerId)) continue
      const count = (failedChecks.get(peerId) ?? 0) + (isLate ? 0 : 1)
      if (count < failedChecksMax) {
        next.set(peerId, count)
        repair(peerId)
      } else hangUp(peerId, `its gossip stream was missing for ${failedChecksMax * checkIntervalMs} ms`)
    }
    failedChecks = next
    init.reopenStreams()
  }

  return {
    start: schedule,
    stop: () => timer?.(),
  }
}
