// Where the replicas of a partition belong: rendezvous hashing (Thaler and Ravishankar, 1998).
// Adding or removing one of n nodes moves about 1/n of the replicas.
import { hash32 } from './hash.ts'

export interface Placement {
  /** An odd number of them. The first is the preferred leader. */
  readonly voters: readonly string[]
  readonly learners: readonly string[]
}

/** What counts for a placement beside the hash. */
export interface NodeTraits {
  /** What fails at once: a room, a data centre. Left out: the node is a zone of its own. */
  readonly zone?: string | undefined
  /** It has been away for so long that others take its replicas, where there are others. */
  readonly isMissing?: boolean | undefined
}

/**
 * The nodes in the order in which this partition takes them: each time the one that is not missing, whose zone has been taken the
 * fewest times, and whose hash is the highest. The order of the input does not matter.
 */
export function rankNodes(
  partition: number,
  nodes: readonly string[],
  traitsOf: (node: string) => NodeTraits = () => ({}),
): readonly string[] {
  const byHash = nodes
    .map(node => {
      const { zone, isMissing = false } = traitsOf(node)
      return { node, weight: hash32(`${partition}\u0000${node}`), zone, isMissing }
    })
    .sort(
      (a, b) =>
        Number(a.isMissing) - Number(b.isMissing) || b.weight - a.weight || (a.node < b.node ? -1 : 1),
    )
  const taken = new Map<string, number>()
  return byHash
    .map(one => {
      // The second of a zone comes after the first of every other.
      const round = one.zone === undefined ? 0 : (taken.get(one.zone) ?? 0)
      if (one.zone !== undefined) taken.set(one.zone, round + 1)
      return { ...one, round }
    })
    .sort((a, b) => Number(a.isMissing) - Number(b.isMissing) || a.round - b.round)
    .map(({ node }) => node)
}

/** Up to `replicas` of the nodes; the largest odd number of those vote, the rest listen. */
export function placePartition(
  partition: number,
  nodes: readonly string[],
  replicas: number,
  traitsOf?: (node: string) => NodeTraits,
): Placement {
  return toPlacement(rankNodes(partition, nodes, traitsOf).slice(0, replicas))
}

/** The largest odd number of these nodes vote, in their order. The rest are learners. */
export function toPlacement(chosen: readonly string[]): Placement {
  const voters = oddAtMost(chosen.length)
  return { voters: chosen.slice(0, voters), learners: chosen.slice(voters) }
}

/** The largest odd number that is not above `count`; 0 for 0. */
export const oddAtMost = (count: number): number => (count % 2 === 0 ? Math.max(0, count - 1) : count)
