// Tracks the peers that connected only recently. A new process is busy for a while: its code is not compiled yet, its
// streams are opening, and its replicas are catching up. A leadership that it received in this time would stall
// callers.
import type { Clock } from '../../core/clock.ts'

export interface WarmingUpPeers {
  /** Must be called with the cluster's peers, often enough that no reconnection falls between two calls. */
  watch(peerIds: Iterable<string>): void
  /** Also true for a peer that is not connected. */
  has(peerId: string): boolean
}

export function createWarmingUpPeers(init: {
  readonly clock: Clock
  /** The time from connecting until a node counts as warmed up. */
  readonly settlingMs: number
  readonly isConnected: (peerId: string) => boolean
}): WarmingUpPeers {
  const since = new Map<string, number>()
  return {
    watch(peerIds) {
      const now = init.clock.now()
      const connected = new Set([...peerIds].filter(init.isConnected))
      for (const peerId of since.keys()) if (!connected.has(peerId)) since.delete(peerId)
      for (const peerId of connected) if (!since.has(peerId)) since.set(peerId, now)
    },
    has(peerId) {
      const at = since.get(peerId)
      return at === undefined || init.clock.now() - at < init.settlingMs
    },
  }
}
