// The health checks of the archive, its key copy and offloaded events. The functions that find violations are in `health/`.
import {
  clusterCheckIntervalMs,
  type HealthCheck,
  healthCheckIntervalMs,
} from '../../api/status/health-check.ts'
import { checkArchiveLag, checkArchiveLocations, checkArchiveRestorable } from './health/archive-copy.ts'
import { checkFullCopies } from './health/full-copy.ts'
import type { ArchiveHealthSources } from './health/health-sources.ts'
import {
  checkKeyCopyHealth,
  checkKeyLocations,
  checkOldKeys,
  checkRecoveredErasures,
} from './health/key-copies.ts'
import { checkMissingLocations } from './health/missing-locations.ts'
import { checkOffloadedEvents } from './health/offloaded-events.ts'

export const archiveCheck: HealthCheck<ArchiveHealthSources> = {
  name: 'archive',
  holds: 'The archive and the key copy are up to date',
  kind: 'backup',
  severity: 'warning',
  gracePeriodMs: 60_000,
  gracePeriodAdvice: 'this is retried automatically',
  reportedWithinMs: 130_000,
  find: sources => [...checkArchiveLag(sources), ...checkKeyCopyHealth(sources)],
}

export const archiveConfiguredCheck: HealthCheck<ArchiveHealthSources> = {
  name: 'archive-configured',
  holds: 'A cluster that had an archive or a key copy still writes it',
  kind: 'backup',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkMissingLocations,
}

export const erasuresAppliedCheck: HealthCheck<ArchiveHealthSources> = {
  name: 'erasures-applied',
  holds: 'After a recovery, the erasures of the key copy are applied, and encrypted data is available',
  kind: 'backup',
  severity: 'critical',
  gracePeriodMs: 10_000,
  gracePeriodAdvice: 'this is retried automatically; glyn-node archive skip-erasures ends the wait',
  reportedWithinMs: 10_000 + 2 * healthCheckIntervalMs,
  find: checkRecoveredErasures,
}

export const oldKeysCheck: HealthCheck<ArchiveHealthSources> = {
  name: 'old-keys',
  holds: 'After a restore, no key copy of an earlier cluster can decrypt a forgotten subject',
  kind: 'backup',
  severity: 'warning',
  // A search of large key copies is followed by a rest of up to a minute.
  reportedWithinMs: 65_000 + healthCheckIntervalMs,
  find: checkOldKeys,
}

export const archiveRestorableCheck: HealthCheck<ArchiveHealthSources> = {
  name: 'archive-restorable',
  holds: 'The archive has all its objects, and a restore can read them',
  kind: 'backup',
  severity: 'warning',
  // The first and the newest object are read every minute, and the others are listed every hour.
  reportedWithinMs: 3_600_000 + healthCheckIntervalMs,
  find: checkArchiveRestorable,
}

export const sameArchiveCheck: HealthCheck<ArchiveHealthSources> = {
  name: 'same-archive',
  holds: 'Each member can take over writing the archive',
  kind: 'backup',
  severity: 'warning',
  // Each member checks the archive every ten minutes.
  reportedWithinMs: 600_000 + clusterCheckIntervalMs,
  scope: 'cluster',
  find: sources => [...checkArchiveLocations(sources), ...checkKeyLocations(sources)],
}

export const oldEventsCheck: HealthCheck<ArchiveHealthSources> = {
  name: 'old-events',
  holds: 'Offloaded events are intact and readable in the archive',
  kind: 'backup',
  severity: 'warning',
  reportedWithinMs: clusterCheckIntervalMs,
  scope: 'cluster',
  find: checkOffloadedEvents,
}

export const fullCopyCheck: HealthCheck<ArchiveHealthSources> = {
  name: 'full-copy',
  holds: 'Without `--archive-alone`, a voter keeps the events that other nodes have offloaded to the archive',
  kind: 'replica',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkFullCopies,
}
