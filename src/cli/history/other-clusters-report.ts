// What `restore` reports about the erasures and deletions of other clusters with the same history.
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

/** The lines of the summary, for the clusters that `--erasures-from` names. */
export const describeOtherClusters = (reports: readonly OtherClusterReport[]): readonly string[] =>
  reports
    .filter(({ isApplied }) => isApplied)
    .flatMap(report => {
      const removals = listRemovals(report)
      return removals.length === 0
        ? [`Cluster ${report.clusterId} has no erasures or deletions that affect this history.`]
        : [`The erasures and deletions of cluster ${report.clusterId} are applied.`, ...removals]
    })

/** A warning may have several lines. */
export const otherClusterWarnings = ({ clusters, unlisted }: OtherRemovalsReport): readonly string[] => [
  ...clusters.flatMap(report => [...undoneWarnings(report), ...unreadableWarnings(report)]),
  ...unlisted.map(
    why =>
      `Other clusters cannot be listed at ${why}. If this history was restored before, repeat the erasures and deletions of that cluster.`,
  ),
]

function undoneWarnings(report: OtherClusterReport): readonly string[] {
  const { clusterId, restoredFrom, isApplied } = report
  const removals = listRemovals(report)
  if (isApplied || removals.length === 0) return []
  const origin =
    restoredFrom === null
      ? 'shares this history'
      : `was restored at ${restoredFrom.restoredAt} from cluster ${restoredFrom.clusterId}`
  return [
    [
      `This restore undoes erasures or deletions of cluster ${clusterId}, which ${origin}.`,
      ...removals,
      `Unless that cluster was only a test, restore again into an empty directory with --erasures-from ${clusterId}.`,
    ].join('\n'),
  ]
}

const unreadableWarnings = ({ clusterId, unreadable }: OtherClusterReport): readonly string[] =>
  unreadable === null
    ? []
    : [
        `Not all erasures and deletions of cluster ${clusterId} are known: ${unreadable}. If that cluster shares this history and was not only a test, repeat them on the restored cluster.`,
      ]
