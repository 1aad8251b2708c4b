// RPC with deadlines over the `rpc` channel of a mesh. It behaves the same on every adapter.

import type { Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import type { StallDetector } from '../core/meters/stall-detector.ts'
import type { StampClock } from '../time/stamp-clock.ts'
import type { ClientQueues } from './client-queues.ts'
import type { Mesh } from './mesh.ts'
import type { SlowLinks } from './transfer-watch.ts'

export interface RequestOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal
  /**
   * Marks a transfer in the background. `timeoutMs` then limits the peer's work and any pause in the arriving data, but
   * not the time on the link. A caller with a deadline passes it as `signal`.
   */
  readonly isTransfer?: boolean
}

export type RpcHandler = (from: string, body: Uint8Array) => Promise<Uint8Array> | Uint8Array

export interface Rpc {
  /**
   * Sends a request and waits for the answer. Throws:
   * - the handler's GlynError,
   * - TIMEOUT after the deadline,
   * - PEER_UNREACHABLE if the peer is not connected, in which case nothing was sent,
   * - OUTCOME_UNKNOWN if the connection broke or `close` was called while the request was in flight.
   */
  request(peerId: string, method: string, body: Uint8Array, options: RequestOptions): Promise<Uint8Array>
  serve(method: string, handler: RpcHandler): void
  readonly slowLinks: SlowLinks
  close(): void
}

export interface RpcInit {
  readonly mesh: Mesh
  readonly clock: Clock
  /** The limit of requests in flight to all peers. Further requests are refused with OVERLOADED. */
  readonly pendingMax?: number
  /** Receives dropped answers, and handler errors that are not a GlynError. Defaults to a silent log. */
  readonly log?: Log
  /** Refuses requests that expired while this process was stalled. If omitted, none are refused. */
  readonly stallDetector?: Pick<StallDetector, 'refuseLate'>
  /** Counts the answers that wait for clients. A client has none. */
  readonly clientQueues?: ClientQueues
  /** Requests and answers carry a reading of this clock, and those of members raise it. A client has none. */
  readonly stamps?: { readonly clock: StampClock; isMember(peerId: string): boolean; clusterId(): string }
}
