// Health checks for storage: this node's disk and database, or the shared store.
import { formatIds } from '../../core/format.ts'
import { describeTruncation } from '../../store/shared-log.ts'
import { isFullSoon, isNearlyFull } from '../disk.ts'
import type { Finding } from '../health-check.ts'
import type { StatusSources } from '../status-sources.ts'

/** Returns the problems that the local store reports. */
export const checkLocalStoreHealth = ({ self, diskProblems }: StatusSources): Finding[] =>
  diskProblems.map(text => ({ id: `${self} ${text}`, what: text, todo: null }))

/** Suggests compression if it would free a useful amount of space. */
const compressionAdvice = ({ savesBytes = 0 }: StatusSources['store']): string =>
  savesBytes < savesBytesMin
    ? ''
    : `. Or start it with --compress-after 1000000: old events then leave about ${Math.round(savesBytes / 1024 ** 2)} MiB of glyn.db to new ones`
const savesBytesMin = 100 * 1024 ** 2

export function checkDiskSpace({ self, disk, store }: StatusSources): Finding[] {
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

export const checkDiskSpeed = ({ self, slowDisk, store }: StatusSources): Finding[] =>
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

/** A loss is reported for one day. The node's log keeps it for longer. */
const lossReportedMs = 24 * 60 * 60 * 1000

export function checkSharedStoreHealth({ store, truncations, nowMs }: StatusSources): Finding[] {
  const problems: Finding[] = store.problem === null ? [] : [{ id: 'away', what: store.problem, todo: null }]
  const [first, ...others] = truncations.filter(({ timeMs }) => nowMs - timeMs < lossReportedMs)
  if (first === undefined) return problems
  const more =
    others.length === 0
      ? ''
      : `, and some of partition ${formatIds(others.map(({ partition }) => partition))}`
  return [
    ...problems,
    {
      id: `lost ${first.partition} ${first.lostIndex}`,
      what: `${describeTruncation(first)}${more}, noticed ${new Date(first.timeMs).toISOString()}`,
      todo: 'it failed over to a standby that lagged, or an older copy was restored. Their commands had been acknowledged: send them again',
      sinceMs: first.timeMs,
    },
  ]
}
