// Health checks for this node's disk and database.
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/health-check.ts'
import { isFullSoon, isNearlyFull } from '../disk.ts'
import type { StatusSources } from '../status-sources.ts'

/** Returns the problems that the local store reports. */
const checkLocalStoreHealth = ({ self, diskProblems }: StatusSources): Finding[] =>
  diskProblems.map(text => ({ id: `${self} ${text}`, what: text, todo: null }))

/** Suggests compression if it would free a useful amount of space. */
const compressionAdvice = ({ savesBytes = 0 }: StatusSources['store']): string =>
  savesBytes < savesBytesMin
    ? ''
    : `. Or start it with --compress-after 1000000: old events then leave about ${Math.round(savesBytes / 1024 ** 2)} MiB of glyn.db to new ones`
const savesBytesMin = 100 * 1024 ** 2

function checkDiskSpace({ self, disk, store }: StatusSources): Finding[] {
  if (disk === null) return []
  if (isNearlyFull(disk)) {
    const free = `${Math.round(disk.freeBytes / 1024 ** 2)} MiB of ${Math.round(disk.totalBytes / 1024 ** 2)} MiB`
    return [
      {
        id: self,
        what: `the disk of ${disk.path} is nearly full, ${free} are free`,
        todo: `make room or enlarge it. When it is full this node hands over what it leads, and stops${compressionAdvice(store)}`,
      },
    ]
  }
  if (!isFullSoon(disk)) return []
  return [
    {
      id: self,
      what: `the disk of ${disk.path} is full in ${disk.daysLeft === 1 ? '1 day' : `${disk.daysLeft} days`}, if the history grows as in the last week`,
      todo: `make room or enlarge it${compressionAdvice(store)}`,
    },
  ]
}

const checkDiskSpeed = ({ self, slowDisk, store }: StatusSources): Finding[] =>
  slowDisk === null
    ? []
    : [
        {
          id: self,
          what: `the disk of this node is slow: it takes ${(slowDisk.syncMs / 1000).toFixed(1)} s to store a commit${store.type === 'local' ? `, in ${store.location}` : ''}`,
          todo: 'look for its errors (dmesg, smartctl) and for other programs that use it, and replace it if it dies. Until then this node leads nothing that another can lead',
          sinceMs: slowDisk.sinceMs,
        },
      ]

export const ownStoreCheck: HealthCheck<StatusSources> = {
  name: 'own-store',
  holds: 'What a node has confirmed rests in its folder, which nobody else holds up or takes away',
  promisedIn: ['G1', 'stores.md', 'data-directory.md'],
  kind: 'disk',
  severity: 'critical',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkLocalStoreHealth,
}

export const diskSpaceCheck: HealthCheck<StatusSources> = {
  name: 'disk-space',
  holds: 'Each disk has room for what comes',
  promisedIn: ['G1', 'production.md', 'disk-full.md'],
  kind: 'disk',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkDiskSpace,
}

export const diskSpeedCheck: HealthCheck<StatusSources> = {
  name: 'disk-speed',
  holds: 'Each disk makes a commit durable in some milliseconds',
  promisedIn: ['G1', 'performance.md'],
  kind: 'disk',
  severity: 'warning',
  reportedWithinMs: 30_000 + healthCheckIntervalMs,
  find: checkDiskSpeed,
}
