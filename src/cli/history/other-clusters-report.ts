// What `restore` reports about the erasures and deletions of other clusters with the same history.
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import type {
  OtherClusterReport,
  OtherRemovalsReport,
} from '../../features/archive/restore/other-removals.ts'
import { listAggregates } from './restore-report.ts'

const listRemovals = ({ forgottenSubjects, erased, deleted }: OtherClusterReport): readonly string[] => [
  ...(erased.length === 0
    ? []
    : [`Forgotten there: ${counted(forgottenSubjects, 'subject')}, with data in`, ...listAggregates(erased)]),
  ...(deleted.length === 0 ? [] : [`Deleted there: ${deleted.length}`, ...listAggregates(deleted)]),
]

/** The lines of the summary, for the clusters that the operator has decided on. */
export const describeOtherClusters = (reports: readonly OtherClusterReport[]): readonly string[] =>
  reports.flatMap(report => {
    const { clusterId, isApplied, areDeletionsKnown } = report
    const removals = listRemovals(report)
    const kinds = areDeletionsKnown ? ['erasures', 'deletions'] : ['erasures']
    if (removals.length === 0)
      return isApplied ? [`Cluster ${clusterId} has no ${kinds.join(' or ')} that affect this history.`] : []
    return [
      `The ${kinds.join(' and ')} of cluster ${clusterId} are ${isApplied ? 'applied' : 'ignored'}.`,
      ...removals,
    ]
  })

/** A warning may have several lines. */
export const otherClusterWarnings = ({ clusters, unlisted }: OtherRemovalsReport): readonly string[] => [
  ...clusters.flatMap(unreadableWarnings),
  ...clusters
    .filter(({ isApplied, areDeletionsKnown }) => isApplied && !areDeletionsKnown)
    .map(
      ({ clusterId }) =>
        `The deletions of cluster ${clusterId} are not applied, because only its archive shows them, and this restore has not read that. Delete those aggregates again in the restored cluster.`,
    ),
  ...unlisted.map(
    why =>
      `Other clusters cannot be listed at ${why}. If this history was restored before, repeat the erasures and deletions of that cluster.`,
  ),
]

/** Throws INVALID_ARGUMENT if the restore undoes an erasure or a deletion of a cluster that is not in `ignored`. */
export function refuseUndoneRemovals({ clusters }: OtherRemovalsReport, ignored: readonly string[]): void {
  const undone = clusters.filter(({ clusterId }) => !ignored.includes(clusterId)).flatMap(describeUndone)
  if (undone.length > 0)
    throw new GlynError('INVALID_ARGUMENT', [...undone, 'Nothing was restored.'].join('\n'), {
      details: { otherClusters: clusters },
    })
}

function describeUndone(report: OtherClusterReport): readonly string[] {
  const { clusterId, restoredFrom, isApplied } = report
  const removals = listRemovals(report)
  if (isApplied || removals.length === 0) return []
  const origin =
    restoredFrom === null
      ? 'shares this history'
      : `was restored at ${restoredFrom.restoredAt} from cluster ${restoredFrom.clusterId}`
  return [
    `This restore would undo erasures or deletions of cluster ${clusterId}, which ${origin}.`,
    ...removals,
    `To apply them, add --erasures-from ${clusterId}. If that cluster was only a test, add --ignore-erasures-from ${clusterId}.`,
  ]
}

const unreadableWarnings = ({ clusterId, unreadable }: OtherClusterReport): readonly string[] =>
  unreadable === null
    ? []
    : [
        `Not all erasures and deletions of cluster ${clusterId} are known: ${unreadable}. If that cluster shares this history and was not only a test, repeat them on the restored cluster.`,
      ]
