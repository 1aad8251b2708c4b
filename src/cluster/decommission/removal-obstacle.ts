// Decides whether a node can be removed safely. A removed identity is refused permanently, so a group that needs it for
// its quorum would never commit again. The functions are pure.
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { peerIdOf, type ReplicaId } from '../../core/partitions/replica-id.ts'
import { majorityOf } from '../../raft/quorum.ts'
import { type ClusterState, placeableNodes, replicaIdOfNode } from '../cluster-state.ts'
import type { GroupConfigurations } from '../moves/replica-survey.ts'
import { controllerPlacement, placementChanges } from '../placement/wanted-placement.ts'

/** The maximum number of partitions that a message lists. */
const namedMax = 5

export interface Obstacle {
  readonly text: string
  /** Whether the obstacle may disappear once the replicas that are moving have arrived. */
  readonly isPassing: boolean
}

/** Returns null if the node may be removed. */
export function removalObstacle(init: {
  readonly state: ClusterState
  readonly peerId: string
  readonly configurations: GroupConfigurations
  readonly isReachable: (peerId: string) => boolean
}): Obstacle | null {
  const { state, peerId, configurations, isReachable } = init
  const node = state.nodes.get(peerId)
  if (node === undefined || node.state === 'removed') return null
  const last = lastNodeObstacle(state, peerId)
  if (last !== null) return last
  // Removing a node that is down costs no vote. Removing a working node does, so the reachable others must form a
  // quorum without it.
  const isWorking = isReachable(peerId)
  const stays = (id: ReplicaId): boolean => {
    const other = peerIdOf(id)
    return (
      other !== peerId && state.nodes.get(other)?.state !== 'removed' && (!isWorking || isReachable(other))
    )
  }
  const losesQuorum = (voters: readonly ReplicaId[]): boolean =>
    voters.some(id => peerIdOf(id) === peerId) && voters.filter(stays).length < majorityOf(voters.length)
  const isPresent = (id: ReplicaId): boolean => state.nodes.get(peerIdOf(id))?.state !== 'removed'
  const self = replicaIdOfNode(node)
  // The recorded placement may not reflect a recent removal yet. Check both the upcoming placement and the one that the
  // leaders know.
  const planned = placementChanges(state)
  const targetsOf = (partition: number): readonly (readonly ReplicaId[])[] =>
    partition === controllerPartition
      ? [controllerPlacement(state).voters]
      : [planned[String(partition)], state.wanted.get(partition)].flatMap(wanted =>
          wanted === undefined ? [] : [wanted.voters.filter(isPresent)],
        )
  // A leader may take further steps before it learns of the removal. None of them may leave a group that needs this
  // node for its quorum.
  const losesQuorumDuringMove = (voters: readonly ReplicaId[], target: readonly ReplicaId[]): boolean => {
    if (!isWorking || isSameSet(voters, target) || ![...voters, ...target].includes(self)) return false
    const reached = target.filter(id => voters.includes(id) || isReachable(peerIdOf(id)))
    const steps = target.includes(self) ? [voters, reached] : [reached]
    return steps.some(step => losesQuorum([...new Set([...step, self])]))
  }
  const withoutQuorum: number[] = []
  const unanswered: number[] = []
  let isTransient = true
  for (let partition = controllerPartition; partition <= (state.settings?.partitions ?? 0); partition += 1) {
    const known = (configurations.get(partition) ?? []).map(({ configuration }) => configuration.voters)
    if (known.length === 0) unanswered.push(partition)
    const targets = targetsOf(partition)
    const isNeeded = known.some(
      voters => losesQuorum(voters) || targets.some(target => losesQuorumDuringMove(voters, target)),
    )
    if (!isNeeded) continue
    withoutQuorum.push(partition)
    isTransient &&=
      targets.length === 0 || known.some(voters => targets.some(target => !isSameSet(voters, target)))
  }
  if (withoutQuorum.length > 0) {
    const what = `without it, partition ${formatPartitions(withoutQuorum)} would lose its quorum`
    const text = isTransient
      ? `node ${peerId} is needed until replicas have moved: ${what} (glyn-node placement)`
      : `node ${peerId} is needed: ${what} permanently. Start the nodes that are down, or add nodes and ` +
        'wait until the replicas have moved (glyn-node placement)'
    return { text, isPassing: isTransient }
  }
  if (unanswered.length === 0) return null
  const text = `cannot determine whether node ${peerId} is needed: no leader or other replica of partition ${formatPartitions(unanswered)} responds`
  return { text, isPassing: true }
}

/**
 * Returns why a node must not leave, or null. Its replicas move away first, so it is enough that another node can take
 * them.
 */
export function lastNodeObstacle(state: ClusterState, peerId: string): Obstacle | null {
  const node = state.nodes.get(peerId)
  if (node?.role !== 'full' || node.state === 'removed') return null
  if (placeableNodes(state).some(other => other.peerId !== peerId)) return null
  const text = `node ${peerId} is the last one that holds replicas: there would be no cluster left`
  return { text, isPassing: false }
}

const isSameSet = (a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean =>
  a.length === b.length && a.every(id => b.includes(id))

function formatPartitions(partitions: readonly number[]): string {
  const some = partitions
    .slice(0, namedMax)
    .map(partition => (partition === controllerPartition ? '0, the controller' : partition))
  const more = partitions.length > namedMax ? ` and ${partitions.length - namedMax} more` : ''
  return `${some.join(', ')}${more}`
}
