// The network port: long-lived channels between peers, pubsub, and signed records. The adapters are in libp2p/ and
// memory/.

import type { HandshakeCounts } from '../core/meters/handshake-counts.ts'
/**
 * Each channel is one long-lived stream per peer:
 * - `raft` carries consensus messages and heartbeats.
 * - `bulk` carries large appends.
 * - `rpc` carries requests and answers.
 *
 * The `rpc` frames of one event loop turn share a write. Frames on the other channels are sent immediately, because
 * each already holds the data of a whole turn.
 */
export type Channel = 'raft' | 'bulk' | 'rpc'

/** A member and its multiaddrs, with or without `/p2p/<peer id>`. */
export interface PeerAddress {
  readonly peerId: string
  readonly addresses: readonly string[]
  /** True for a query node. It relays a connection only if no full member can. */
  readonly isLeaf?: boolean
}

/** Why an attempt to dial a member has failed. */
export interface DialError {
  readonly message: string
  /** True if the message names the fix, as for a certificate or a proxy that refuses the connection. */
  readonly hasAdvice: boolean
}

/** Resolves with whether this node may relay between two directly connected peers. */
export type RelayCheck = (from: string, to: string) => Promise<boolean>

export interface TopicHandler {
  /** Called before a message is forwarded or handled. `from` is the verified author. Must not throw. */
  validate(from: string, data: Uint8Array): 'accept' | 'reject' | 'ignore'
  handle(from: string, data: Uint8Array): void
  /** Whether the author of an accepted message says that it has sent it to this peer. See `spare-copy.ts`. */
  isSentTo?(data: Uint8Array, peerId: string): boolean
}

/** The rules for the records under one key prefix, for example `/glyn/<scope>/`. */
export interface RecordRules {
  readonly prefix: string
  /** Throws if the value is invalid for the key, or is older than the known one. */
  validate(key: string, value: Uint8Array): Promise<void>
  /** Returns the index of the best value. */
  select(key: string, values: readonly Uint8Array[]): number
}

export interface Mesh {
  /** This node's libp2p peer id, as a string. */
  readonly peerId: string
  /** The multiaddrs at which other peers reach this node, with `/p2p/<peer id>`. Empty before `start`. */
  addresses(): readonly string[]
  start(): Promise<void>
  /** Idempotent. From then on, methods that wait for the network reject with SHUTTING_DOWN, and `send` returns false. */
  stop(): Promise<void>

  /**
   * Dials an address once, and returns the id of the peer that answered, which may be this node. Throws
   * PEER_UNREACHABLE.
   */
  connect(address: string, options: { readonly signal: AbortSignal }): Promise<string>
  /**
   * Resolves a DNS name to the addresses of all its hosts. Returns an address without a name unchanged. Throws
   * PEER_UNREACHABLE.
   */
  resolve(address: string): Promise<readonly string[]>
  /**
   * Connects to a known peer: directly if an address answers, and otherwise through one of the connected members in
   * `via`. Throws PEER_UNREACHABLE.
   */
  reach(
    peer: PeerAddress,
    options: { readonly via: readonly string[]; readonly signal: AbortSignal },
  ): Promise<void>
  /**
   * Keeps a connection to each of these members, redialling with backoff for as long as they are listed. They also
   * relay connections to each other, and this node relays only to them unless `setRelayCheck` allows more.
   */
  setMembers(members: readonly PeerAddress[]): void
  /** Sets the check for requests to relay to a peer that is not a member. Without one, they are all refused. */
  setRelayCheck(check: RelayCheck): void
  /**
   * Refuses and disconnects the peers for which `isAllowed` returns false. It is checked when a peer connects, and for
   * all connected peers on this call. Call `setGate` again, even with the same function, whenever its results change.
   */
  setGate(isAllowed: (peerId: string) => boolean): void
  isConnected(peerId: string): boolean
  /** The peer that relays the connection to this one. Undefined if the connection is direct, or there is none. */
  relayOf(peerId: string): string | undefined
  /** False for a connected member that this node cannot dial at any address. */
  isDialable(peerId: string): boolean
  /** The address at which this node can dial a connected member, if none of the announced ones works. */
  unannouncedAddressOf(peerId: string): string | undefined
  /** The members that are running, but seem to accept none of this node's cluster secrets. */
  secretRefusedBy(): readonly string[]
  /** A bootstrap address at which another process answers with this node's identity. A mesh with a new identity omits it. */
  duplicateAddress?(): string | undefined
  /** The error of the last attempt to dial a member directly. Undefined once a dial has worked. */
  dialErrorOf(peerId: string): DialError | undefined
  /** Counts the inbound connections that have not completed their handshake. */
  handshakes(): HandshakeCounts
  /** Whether a full member has dialled this node since it started. */
  wasDialled(): boolean
  connectedPeers(): readonly string[]
  onPeerChange(listener: (peerId: string, connected: boolean) => void): void

  /**
   * Queues a frame. Returns false if the peer is not connected or its queue is full, in which case the frame is dropped
   * and counted. True does not guarantee delivery, because frames are lost when a connection breaks. The frame is not
   * copied, so the caller must not modify it.
   */
  send(peerId: string, channel: Channel, frame: Uint8Array): boolean
  /** Returns the size of the frames that wait in the queue to this peer. */
  queuedBytes(peerId: string, channel: Channel): number
  /** Counts the bytes that have arrived from a connected peer on any stream, including those of incomplete frames. */
  receivedBytes(peerId: string): number
  /** Disconnects the peer and drops its queues. The peer may connect again. */
  hangUp(peerId: string, reason: string): void
  /** Sets the only handler of a channel. Frames from one peer on one channel arrive in order. */
  handle(channel: Channel, handler: (from: string, frame: Uint8Array) => void): void

  /** Resolves with the number of peers that the message was sent to. Throws MESSAGE_TOO_LARGE. */
  publish(topic: string, data: Uint8Array): Promise<{ readonly recipients: number }>
  subscribe(topic: string, handler: TopicHandler): void
  /** The connected peers that subscribe to the topic. If there are none, a publisher can skip the cost of signing. */
  subscribers(topic: string): readonly string[]

  setRecordRules(rules: RecordRules): void
  /** Resolves with the number of other peers that stored the record, which may be 0. */
  putRecord(
    key: string,
    value: Uint8Array,
    options: { readonly signal: AbortSignal },
  ): Promise<{ readonly acknowledged: number }>
  /** Returns the best value that was found, or undefined. */
  getRecord(key: string, options: { readonly signal: AbortSignal }): Promise<Uint8Array | undefined>

  /** Signs the data with this node's identity key. */
  sign(data: Uint8Array): Promise<Uint8Array>
  /** True if `signature` over `data` was made by `peerId`. */
  verify(peerId: string, data: Uint8Array, signature: Uint8Array): Promise<boolean>
}

/** The protocol and topic names of a scope. They keep different scopes apart. */
export const meshNames = {
  channel: (scope: string, channel: Channel): string => `/glyn/${scope}/${channel}/1.0.0`,
  relay: (scope: string, half: 'hop' | 'stop'): string => `/glyn/${scope}/relay-${half}/1.0.0`,
  dht: (scope: string): string => `/glyn/${scope}/kad/1.0.0`,
  topic: (scope: string, topic: string): string => `/glyn/${scope}/${topic}`,
  record: (scope: string, name: string): string => `/glyn/${scope}/${name}`,
}
