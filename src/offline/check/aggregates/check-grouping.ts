// Finds an aggregate type whose declared group contradicts where its events are stored.

import { type ClusterSettings, recordedGrouping } from '../../../cluster/cluster-state.ts'
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { explainRegrouping, fitsRecord, groupingOf } from '../../../core/aggregate/grouping.ts'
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
