// What the files of this folder need from an adapter of the mesh. They decide when and where to connect, and the adapter
// does it.
import { isLoopbackAddress } from '../listen-address.ts'

export interface DialOptions {
  readonly signal: AbortSignal
  /** Called when a host has accepted the connection, before the handshake. The kernel does that even for a busy process. */
  readonly onAnswer: () => void
  /** Called before a dial fails in the way that it does if the host has another cluster secret. */
  readonly onSecretRefused?: () => void
}

/** Asks a peer to relay a connection. */
export interface RelayRequest {
  readonly to: string
  /**
   * The time since the caller began to dial `to` directly. If the relay's own link is younger, `to` may just have
   * started, and the failed dial proves nothing.
   */
  readonly dialledMs: number
}

export interface Wiring {
  isUp(peerId: string): boolean
  isAllowed(peerId: string): boolean
  /** Whether a connection is open, even if its link is not up yet. */
  hasConnection(peerId: string): boolean
  /** The peer that relays the best connection to this one. Undefined if that is direct, or there is none. */
  relayOf(peerId: string): string | undefined
  /** The addresses, without peer ids, at which this node has opened its current direct connections to the peer. */
  dialledAt(peerId: string): readonly string[]
  /** Opens a direct connection to this peer. It fails if another peer answers. */
  dial(peerId: string, address: string, options: DialOptions): Promise<void>
  /** Like `dial`, but closes the connection again. */
  probe(peerId: string, address: string, options: DialOptions): Promise<void>
  /** Opens a connection through a directly connected peer. Throws the reason for a refusal. */
  dialThrough(relay: string, request: RelayRequest, signal: AbortSignal): Promise<void>
  /** Waits for the hello of a connected peer. */
  greet(peerId: string, signal: AbortSignal): Promise<void>
  hangUp(peerId: string, reason: string): void
}

export const isDirect = (wiring: Pick<Wiring, 'isUp' | 'relayOf'>, peerId: string): boolean =>
  wiring.isUp(peerId) && wiring.relayOf(peerId) === undefined

export const withoutPeerId = (address: string): string => address.replace(/\/p2p\/[^/]+$/, '')

/** Loopback comes last, because on another machine it leads to this node, and its error would hide the real one. */
export const inDialOrder = (announced: readonly string[]): readonly string[] =>
  announced.map(withoutPeerId).toSorted((a, b) => Number(isLoopbackAddress(a)) - Number(isLoopbackAddress(b)))
