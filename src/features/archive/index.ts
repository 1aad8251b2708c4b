// The archive: a continuous copy of the history outside of the cluster, to which nodes can also offload old events.
export { refuseEarlierClusters } from './earlier-clusters.ts'
export { parseObject } from './format/archive-names.ts'
export { readIncrementsBackward } from './format/archive-series.ts'
export { framesOf, packOnMainThread } from './format/increment.ts'
export { oldEventsOf } from './health/full-copy.ts'
export type { ArchiveHealthSources } from './health/health-sources.ts'
export {
  archiveCheck,
  archiveConfiguredCheck,
  archiveRestorableCheck,
  erasuresAppliedCheck,
  fullCopyCheck,
  oldEventsCheck,
  oldKeysCheck,
  sameArchiveCheck,
} from './health-checks.ts'
export type { FindKeyCopy } from './keys/key-audit.ts'
export { decodeKeyObject } from './keys/key-objects.ts'
export { openKeyLocation } from './keys/node-key-copy.ts'
export { loadKeyCopy } from './keys/read-key-copy.ts'
export { deletionForbidden, type ObjectStore } from './locations/object-store.ts'
export { openObjectStore } from './locations/open-object-store.ts'
export { checkKeepLocal, checkNothingOffloaded, openArchive } from './node-archive.ts'
export { createOffloadBounds, oldEventsOfNode } from './offload/offload-bounds.ts'
export { connectOffloadedHistory, type OffloadedHistory } from './offload/offloaded-history.ts'
export { archiveAsBackup, findNewestPoint } from './restore/read-archive.ts'
export { guardAgainstStaleLeader, type StaleLeaderGuard } from './stale-leader.ts'
export { startArchiveServices } from './start-archive.ts'
export { type FinalCopy, isBookkeeping } from './writer/final-copy.ts'
