// Finds groups, and a number of partitions, that contradict where the events are stored.

import { type ClusterSettings, recordedGrouping } from '../../../cluster/cluster-state.ts'
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { explainRegrouping, fitsRecord, groupingOf, howToRegroup } from '../../../core/aggregate/grouping.ts'
import { partitionsIn } from '../../../options/read-glyn-yaml.ts'
import type { CheckContext } from '../context.ts'
import { finding, type ReleaseFinding } from '../finding.ts'
import type { Definition } from '../release.ts'

export function checkGrouping(
  context: CheckContext,
  loaded: Definition<AnyAggregate>,
): readonly ReleaseFinding[] {
  const { name, definition } = loaded
  const { cluster } = context.facts
  const recorded = recordedGrouping(cluster, name) ?? false
  const declared = groupingOf(definition)
  if (fitsRecord(declared, recorded) || !context.history.kinds().some(kind => kind.aggregateType === name))
    return []
  const { partitions }: Partial<ClusterSettings> = cluster
  if (partitions === 1) return []
  const { what, todo } = explainRegrouping(declared, recorded, { partitions })
  return [finding('failed', 'replay', loaded, what, todo)]
}

/**
 * A node only warns of another number, because a flag may override the file, and both clusters of a regrouping share it. A
 * release that changes the number fails, because deploying it would not have that effect.
 */
export function checkPartitions(
  { facts }: CheckContext,
  { config, against }: { readonly config: string; readonly against: string | null },
): readonly ReleaseFinding[] {
  const { partitions }: Partial<ClusterSettings> = facts.cluster
  const written = partitionsIn(config)
  if (written === undefined || partitions === undefined || Number(written) === partitions) return []
  return [
    finding(
      against !== null && partitionsIn(against) !== written ? 'failed' : 'warning',
      'partitions',
      { kind: 'file', name: 'glyn.yaml' },
      `partitions is ${written}, which applies only to tests and new clusters. This cluster keeps its ${partitions}`,
      `Write \`partitions: ${partitions}\`, or change the cluster ${howToRegroup(`--partitions ${written}`)}.`,
    ),
  ]
}
