// Text formatting that several health checks share.

import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { formatDuration, formatIds } from '../../core/text/format.ts'
import type { PartitionCondition } from '../node-status.ts'
import type { StatusSources } from '../status-sources.ts'

/** Formats how long a member has been down, such as `for 35 s (shutdown reason: the disk is full)`. */
export function formatAbsence(
  { nowMs, shutdownReasonOf }: StatusSources,
  peerId: string,
  since: string,
): string {
  const shutdownReason = shutdownReasonOf(peerId)
  return `for ${formatDuration(nowMs - Date.parse(since))}${shutdownReason === null ? '' : ` (shutdown reason: ${shutdownReason})`}`
}

/**
 * Formats a list such as `partition 1, 2` or `the controller and partition 1`. Returns `inWords` if the list covers all
 * partitions.
 */
export function formatPartitions(
  partitions: readonly Pick<PartitionCondition, 'id'>[],
  { all, inWords }: { readonly all: readonly unknown[]; readonly inWords: string },
): string {
  if (all.length > 1 && partitions.length === all.length) return inWords
  const data = partitions.map(({ id }) => id).filter(id => id !== controllerPartition)
  const controller = data.length < partitions.length ? ['the controller'] : []
  return [...controller, ...(data.length > 0 ? [`partition ${formatIds(data)}`] : [])].join(' and ')
}
