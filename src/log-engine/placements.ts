// A partition's configuration is its placement. It decides nothing about safety, so `config` entries are ignored.
import { type ClusterState, members, replicaIdOfNode } from '../cluster/cluster-state.ts'
import { controllerPlacement } from '../cluster/placement/wanted-placement.ts'
import { controllerPartition } from '../core/partitions/partition-of.ts'
import { type Configuration, emptyConfiguration } from '../raft/configuration.ts'

/** Returns a lookup that gives the same object for a partition until the cluster state changes. */
export function createPlacements(stateOf: () => ClusterState): (partition: number) => Configuration {
  let state: ClusterState | undefined
  const known = new Map<number, Configuration>()

  return partition => {
    if (state !== stateOf()) known.clear()
    state = stateOf()
    const configuration = known.get(partition) ?? configurationIn(state, partition)
    known.set(partition, configuration)
    return configuration
  }
}

function configurationIn(state: ClusterState, partition: number): Configuration {
  if (partition === controllerPartition) return controllerPlacement(state)
  // The recorded placement follows a removal a moment later.
  const present = new Set(members(state).map(replicaIdOfNode))
  const { voters } = state.wanted.get(partition) ?? emptyConfiguration
  return { voters: voters.filter(id => present.has(id)), learners: [] }
}
