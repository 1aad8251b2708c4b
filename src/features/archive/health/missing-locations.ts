// Checks that a cluster still has the archive and the key copy that it once had.
import type { Finding } from '../../../api/status/health-check.ts'
import { controllerPartition } from '../../../core/partitions/partition-of.ts'
import type { ArchiveHealthSources } from './health-sources.ts'

/** Only the leader of the controller reports, because only its options decide what is written. */
export function checkMissingLocations({ statusOf, missingLocations }: ArchiveHealthSources): Finding[] {
  if (statusOf(controllerPartition)?.canServe !== true) return []
  const { archive, keys } = missingLocations
  const todo = (flag: string): string =>
    `start all members with ${flag} again, or confirm the change with glyn-node archive confirm-off`
  const findings: Finding[] = []
  if (archive !== null)
    findings.push({
      id: 'archive',
      what: `the cluster had the archive ${archive}, but this node leads the controller and runs without --archive, so new events are not archived`,
      todo: todo('--archive'),
    })
  if (keys !== null)
    findings.push({
      id: 'keys',
      what: `the cluster had the key copy ${keys}, but this node leads the controller and runs without --keys-to, so new keys are not copied and forgotten subjects keep their keys there`,
      todo: todo('--keys-to'),
    })
  return findings
}
