// Places the followers of each partition on its leader's neighbours in a ring of the nodes. With three replicas, a node then
// exchanges Raft frames with two peers in a cluster of any size, so its frames stay as full as on three nodes. The leaders
// are even, and therefore the replicas are, too. These are copysets (Cidon et al., 2013) that suit any number of nodes.
//
// A missing node keeps its position, and a replacement inherits it, so a failure moves no replica of another node.
import { hash32 } from '../../core/partitions/hash.ts'
import type { ReplicaId } from '../../core/partitions/replica-id.ts'
import { type ClusterNode, type ClusterState, placeableNodes, replicaIdOfNode } from '../cluster-state.ts'

interface RingNode {
  readonly id: ReplicaId
  /** Decides the node's position, and which partitions it leads. */
  readonly key: string
}

/** Returns all placeable nodes for each partition, nearest to its leader first. Partition 1 has the index 0. */
export function orderOnRing(state: ClusterState): readonly (readonly ReplicaId[])[] {
  const ring = formRing(state)
  // The steps are 0, 1, -1, 2, -2, and so on.
  const steps = ring.map((_, rank) => (rank % 2 === 1 ? (rank + 1) / 2 : -rank / 2))
  return chooseLeaders(state.settings?.partitions ?? 0, ring).map(leader =>
    steps.flatMap(step => ring.at((leader + step) % ring.length)?.id ?? []),
  )
}

/** Spreads each zone evenly around the ring, so that neighbours are in different zones. */
function formRing(state: ClusterState): readonly RingNode[] {
  const keyOf = ({ peerId, replaces }: ClusterNode): string => {
    const replaced = replaces === undefined ? undefined : state.nodes.get(replaces)
    return replaced === undefined ? peerId : keyOf(replaced)
  }
  const nodes = placeableNodes(state)
    .map(node => ({ id: replicaIdOfNode(node), key: keyOf(node), zone: node.zone }))
    .sort((a, b) => hash32(a.key) - hash32(b.key))
  return [...Map.groupBy(nodes, ({ zone }) => zone).values()]
    .flatMap(zone => zone.map((node, index) => ({ ...node, angle: (index + 0.5) / zone.length })))
    .sort((a, b) => a.angle - b.angle)
}

/** Rendezvous hashing with bounded loads. Returns positions in the ring. */
function chooseLeaders(partitions: number, ring: readonly RingNode[]): readonly number[] {
  const leaders = Array.from({ length: partitions }, () => -1)
  const pairs = leaders
    .flatMap((_, index) =>
      ring.map(({ key }, position) => ({ index, position, weight: hash32(`${index + 1}\u0000${key}`) })),
    )
    .sort((a, b) => b.weight - a.weight)
  // The nodes that lead one partition more are spread evenly around the ring.
  const ledBefore = (position: number): number => Math.floor((position * partitions) / ring.length)
  const quotas = ring.map((_, position) => ledBefore(position + 1) - ledBefore(position))
  for (const { index, position } of pairs) {
    const quota = quotas[position] ?? 0
    if (leaders[index] !== -1 || quota === 0) continue
    leaders[index] = position
    quotas[position] = quota - 1
  }
  return leaders
}
