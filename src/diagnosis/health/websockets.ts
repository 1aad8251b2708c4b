// Explains why members of an older release cannot dial a member that announces only WebSocket addresses.
import type { Finding } from '../../api/status/health-check.ts'
import { members } from '../../cluster/cluster-state.ts'
import { levelOf } from '../../core/level.ts'
import { isWebSocketAddress } from '../../mesh/listen-address.ts'
import type { StatusSources } from '../status-sources.ts'

/** Releases that understand this level can dial WebSockets. */
const levelForWebSockets = 8

export function noteWebSocketsOfOlderReleases({ state }: StatusSources): Finding[] {
  const older = members(state).filter(node => levelOf(node) < levelForWebSockets)
  if (older.length === 0) return []
  return members(state)
    .filter(({ addresses }) => addresses.length > 0 && addresses.every(isWebSocketAddress))
    .map(({ name, peerId }) => ({
      id: `${peerId} WebSockets`,
      what: `node ${name} announces only WebSocket addresses, which the older release of ${older.map(node => node.name).join(', ')} cannot dial`,
      todo: `upgrade all members. Until then, let ${name} also listen on a host:port, and announce it`,
      tone: 'action-note',
    }))
}
