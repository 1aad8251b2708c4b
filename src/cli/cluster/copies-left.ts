// Warns if removing a member leaves too few replicas of each partition.
import type { NodeStatus } from '../../api/node-api.ts'
import { oddAtMost } from '../../core/partitions/placement.ts'

/** Returns the warning, or null if enough replicas remain or the member holds none. */
export function fewerCopies(
  { cluster, members, database }: Pick<NodeStatus, 'cluster' | 'members' | 'database'>,
  peerId: string,
): string | null {
  const isHolder = members.some(
    one => one.peerId === peerId && one.role === 'full' && one.state !== 'removed',
  )
  const left = members.filter(
    ({ state, role, peerId: id }) => id !== peerId && state === 'active' && role === 'full',
  ).length
  if (database !== undefined || !isHolder || left >= cluster.replicas) return null
  const voters = oddAtMost(left)
  const copies =
    voters === left
      ? `every partition will have ${left}`
      : `every partition will have ${left}, of which ${voters} ${voters === 1 ? 'votes, so an acknowledged command may exist on only one machine' : 'vote'}`
  const who =
    left === 1 ? '1 member that holds replicas is left' : `${left} members that hold replicas are left`
  return `${who}, but ${cluster.replicas} replicas are configured: ${copies}. Add a node first`
}
