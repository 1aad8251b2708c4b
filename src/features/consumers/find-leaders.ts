// Decides which members to ask in order to reach the leader of every partition.

import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { MemberContacts } from '../../cluster/fitness/member-contacts.ts'
import type { Clock } from '../../core/clock.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'

export interface FindLeadersNeeds {
  readonly clock: Clock
  readonly table: Pick<LeaderTable, 'leaderOf' | 'onChange'>
  readonly memberContacts: Pick<MemberContacts, 'isThere'>
  readonly state: () => ClusterState
  readonly dataPartitions: () => readonly number[]
}

/**
 * Returns the leaders, or all reachable members if leadership is uncertain. The order rotates with the clock, so that
 * one busy leader cannot starve the partitions of the others.
 */
export function findLeaders(needs: FindLeadersNeeds): {
  readonly peers: readonly string[]
  readonly isSure: boolean
} {
  const { clock, table } = needs
  const members = [...needs.state().nodes.values()]
    .filter(({ peerId, state }) => state !== 'removed' && needs.memberContacts.isThere(peerId))
    .map(({ peerId }) => peerId)
  const leading = new Set(needs.dataPartitions().map(partition => table.leaderOf(partition).leader))
  const isSure = [...leading].every(peerId => peerId !== null && members.includes(peerId))
  const peers = isSure ? members.filter(peerId => leading.has(peerId)) : members
  const first = Math.floor(clock.now()) % Math.max(1, peers.length)
  return { peers: [...peers.slice(first), ...peers.slice(0, first)], isSure }
}
