// Builds the result of `placement`: the distribution of replicas and leaders, whether it matches the plan, and the
// pending moves.

import type { PlacementStatus } from '../api/node-api.ts'
import type { ClusterSettings } from '../cluster/cluster-state.ts'
import { countCopiesToSwitch, placementChanges } from '../cluster/placement/wanted-placement.ts'
import { controllerPartition, partitionOfGroup } from '../core/partitions/partition-of.ts'
import { peerIdOf } from '../core/partitions/replica-id.ts'
import { movesOf, partitionStatuses } from './node-status.ts'
import type { StatusSources } from './status-sources.ts'

export function placementStatus(sources: StatusSources): PlacementStatus {
  const partitions = partitionStatuses(sources).map(({ id, leader, voters, learners }) => {
    const wanted = sources.state.wanted.get(id)
    const wantedIds =
      id === controllerPartition || wanted === undefined
        ? [...voters, ...learners]
        : [...wanted.voters, ...wanted.learners].map(peerIdOf)
    return { id, leader, wanted: wantedIds, voters, learners }
  })
  const data = partitions.filter(({ id }) => id !== controllerPartition)
  const nodes = [...sources.state.nodes.values()]
    .filter(node => node.state !== 'removed')
    .map(({ peerId, name }) => ({
      peerId,
      name,
      leads: data.filter(({ leader }) => leader === peerId).length,
      votes: data.filter(({ voters }) => voters.includes(peerId)).length,
      learns: data.filter(({ learners }) => learners.includes(peerId)).length,
      wantedLeads: data.filter(({ wanted }) => wanted[0] === peerId).length,
      wantedReplicas: data.filter(({ wanted }) => wanted.includes(peerId)).length,
    }))
  const moves = movesOf(sources)
  const isLedAsWanted = nodes.every(({ leads, wantedLeads }) => leads === wantedLeads)
  // After a node joins, the controller may not have recorded the new placement yet.
  const isPlanned = Object.keys(placementChanges(sources.state)).length === 0
  const groups = sources.state.settings === undefined ? [] : namedGroups(sources.state.settings)
  return {
    partitions,
    nodes,
    ...(groups.length > 0 && { groups }),
    moves,
    asWanted: isPlanned && moves.length === 0 && isLedAsWanted,
    ...(sources.state.settings?.engine !== 'database' && {
      strategy: sources.state.strategy,
      copiesToSwitch: countCopiesToSwitch(sources.state),
    }),
  }
}

function namedGroups({
  groupNames = {},
  partitions,
}: ClusterSettings): NonNullable<PlacementStatus['groups']> {
  const types = Object.keys(groupNames).sort()
  return [...new Set(Object.values(groupNames))].sort().map(name => ({
    name,
    partition: partitionOfGroup(name, partitions),
    aggregateTypes: types.filter(type => groupNames[type] === name),
  }))
}
