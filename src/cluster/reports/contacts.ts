// Tracks since when each peer has been connected or disconnected. The times are informational only.
import type { Clock } from '../../core/clock.ts'
import type { Mesh } from '../../mesh/mesh.ts'

export interface Contact {
  readonly isConnected: boolean
  /** The wall time of the last change, or this node's start time if the peer has never connected. */
  readonly sinceMs: number
}

export interface Contacts {
  /** This node always counts as connected to itself. */
  of(peerId: string): Contact
}

export function createContacts(init: {
  readonly mesh: Pick<Mesh, 'peerId' | 'isConnected' | 'onPeerChange'>
  readonly clock: Clock
}): Contacts {
  const { mesh, clock } = init
  const startedAtMs = clock.wallTime()
  const changedAtMs = new Map<string, number>()
  mesh.onPeerChange(peerId => {
    // Non-members come and go too, so the map is bounded. A dropped peer reports this node's start time.
    if (changedAtMs.size >= peersMax) changedAtMs.clear()
    changedAtMs.set(peerId, clock.wallTime())
  })
  return {
    of: peerId => ({
      isConnected: peerId === mesh.peerId || mesh.isConnected(peerId),
      sinceMs: changedAtMs.get(peerId) ?? startedAtMs,
    }),
  }
}

const peersMax = 10_000
