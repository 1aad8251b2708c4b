// The interfaces between the parts of a memory network.
import type { Cancel, Clock, Random } from '../../core/clock.ts'
import type { Dialling } from '../dialling/assemble-dialling.ts'
import type { Channel, Mesh } from '../mesh.ts'

/** Data in transit from one peer to another. */
export interface Transfer {
  readonly from: string
  readonly to: string
  readonly kind: 'dial' | 'frame' | 'gossip' | 'record'
  /** Set only for frames. */
  readonly channel?: Channel
  readonly bytes: number
  /** Set if `from` only relays the transfer. */
  readonly isRelayed?: true
}

/** `lost`, or the delay in milliseconds. Zero means the next turn. */
export type Fate = 'lost' | number

/** A mesh as its network and its peers see it. */
export interface MemoryNode {
  readonly peerId: string
  readonly scope: string
  readonly mode: 'node' | 'client'
  readonly mesh: Mesh
  admits(peerId: string): boolean
  isLinked(peerId: string): boolean
  connectionTo(peerId: string): MemoryConnection | undefined
  /** Undefined in a network without relays. */
  readonly dialling: Dialling | undefined
  linkedPeers(): readonly string[]
  isSubscribed(topic: string): boolean
  /** Adds a connection. Both sides share the same object. */
  take(peerId: string, connection: MemoryConnection): void
  /** Drops the connection to the peer, on both sides. */
  disconnect(peerId: string): void
  receiveFrame(from: string, channel: Channel, frame: Uint8Array): void
  receiveGossip(message: GossipMessage): void
  /** Throws if the rules reject the record. */
  storeRecord(key: string, value: Uint8Array): Promise<void>
  recordOf(key: string): Uint8Array | undefined
  halt(): void
}

/** The way of a connection. A relayed one becomes direct in place, so that it loses nothing. */
export interface Route {
  relay: string | undefined
  /** The peer that opened the direct connection. */
  dialler: string
}

export interface MemoryConnection {
  readonly route: Route
  isOpen(): boolean
  /** The bytes in flight in one direction of one channel. */
  waitingBytes(from: string, channel: string): number
  receivedBytes(from: string): number
  /** Calls `arrive` when the transfer arrives, after all earlier ones on its lane. A lost transfer never arrives. */
  carry(transfer: Transfer, arrive: () => void): void
  /** Closes the connection, and loses everything in flight. */
  close(): void
}

/** A gossip message in transit. */
export interface GossipMessage {
  readonly author: string
  readonly topic: string
  readonly data: Uint8Array
  /** The peers that have received the message. */
  readonly seenBy: Set<string>
}

export type CreateDialling = (init: {
  readonly network: NetworkView
  readonly peerId: string
  readonly self: () => MemoryNode
  /** Connects at once, or changes the route of an open connection. Returns the reason if that fails. */
  readonly join: (peerId: string, relay?: string) => string | undefined
}) => Dialling

/** Returns a stage that transfers pass before they enter the connection. */
export type CreateShaper = (
  connection: MemoryConnection,
  network: NetworkView,
) => Pick<MemoryConnection, 'carry' | 'waitingBytes'>

/** A mesh's view of its network. */
export interface NetworkView {
  readonly clock: Clock
  readonly random: Random
  createDialling: CreateDialling | undefined
  createShaper: CreateShaper | undefined
  find(peerId: string): MemoryNode | undefined
  /** Whether `to` accepts one of the cluster secrets with which `from` dials. */
  acceptsSecret(from: string, to: string): boolean
  isCut(a: string, b: string): boolean
  /** Returns the delay in milliseconds, or undefined if the transfer is lost. */
  delayOf(transfer: Transfer): number | undefined
  /** Runs the action after the delay, or in the next turn if the delay is zero. */
  later(delayMs: number, action: () => void): Cancel
  /** Returns the peer's signing secret. The network itself acts as the authority for it. */
  secretOf(peerId: string): string
  join(node: MemoryNode): void
  leave(node: MemoryNode): void
}
