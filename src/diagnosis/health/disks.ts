// Health checks for this node's disk and database.
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/status/health-check.ts'
import { isFullSoon, isNearlyFull } from '../disk.ts'
import type { StatusSources } from '../status-sources.ts'

/** Returns the problems that the local store reports. */
const checkLocalStoreHealth = ({ self, diskProblems }: StatusSources): Finding[] =>
  diskProblems.map(text => ({ id: `${self} ${text}`, what: text, todo: null }))

/** Suggests compression if it would free a useful amount of space. */
const compressionAdvice = ({ savesBytes = 0 }: StatusSources['store']): string =>
  savesBytes < savesBytesMin
    ? ''
    : `. Alternatively, start the node with --compress-after 1000000, which frees about ${Math.round(savesBytes / 1024 ** 2)} MiB inside glyn.db`
const savesBytesMin = 100 * 1024 ** 2

function checkDiskSpace({ self, disk, store }: StatusSources): Finding[] {
  if (disk === null) return []
  if (isNearlyFull(disk)) {
    const free = `${Math.round(disk.freeBytes / 1024 ** 2)} MiB of ${Math.round(disk.totalBytes / 1024 ** 2)} MiB`
    return [
      {
        id: self,
        what: `the disk of ${disk.path} is nearly full (${free} free)`,
        todo: `free up space or enlarge the disk. When the disk is full, the node transfers its leaderships and exits${compressionAdvice(store)}`,
      },
    ]
  }
  if (!isFullSoon(disk)) return []
  return [
    {
      id: self,
      what: `the disk of ${disk.path} will be full in ${disk.daysLeft === 1 ? '1 day' : `${disk.daysLeft} days`} at last week's growth rate`,
      todo: `free up space or enlarge the disk${compressionAdvice(store)}`,
    },
  ]
}

const checkDiskSpeed = ({ self, slowDisk, store }: StatusSources): Finding[] =>
  slowDisk === null
    ? []
    : [
        {
          id: self,
          what: `the disk of this node is slow: it takes ${(slowDisk.syncMs / 1000).toFixed(1)} s to sync a commit${store.type === 'local' ? `, in ${store.location}` : ''}`,
          because:
            slowDisk.peersSyncMs === undefined
              ? undefined
              : `most other nodes take at most ${Math.ceil(slowDisk.peersSyncMs)} ms`,
          todo: 'check the disk for errors (dmesg, smartctl) and for load from other programs, and replace it if it is failing. Meanwhile, other nodes lead the partitions where possible',
          sinceMs: slowDisk.sinceMs,
        },
      ]

export const ownStoreCheck: HealthCheck<StatusSources> = {
  name: 'own-store',
  holds: 'The data directory of each node is intact, and no other program locks, moves or deletes it',
  kind: 'disk',
  severity: 'critical',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkLocalStoreHealth,
}

export const diskSpaceCheck: HealthCheck<StatusSources> = {
  name: 'disk-space',
  holds: 'Each disk has enough free space',
  kind: 'disk',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkDiskSpace,
}

export const diskSpeedCheck: HealthCheck<StatusSources> = {
  name: 'disk-speed',
  holds: 'Each disk syncs a commit quickly',
  kind: 'disk',
  severity: 'warning',
  reportedWithinMs: 30_000 + healthCheckIntervalMs,
  find: checkDiskSpeed,
}
