// The formats of the log's tables, and the step from one to the next. README.md in this folder describes them.

import { messageOf } from '../../core/errors.ts'
import { faultOf } from '../../core/failures/faults.ts'
import { levelForLockingCommits } from '../../core/level.ts'
import type { Log } from '../../core/log.ts'

export const updatingFormat = 2
export const lockingFormat = 3

/**
 * Release 0.6.0 checks the format only when it starts. A node that was frozen during the switch would take the outdated
 * ends for lost entries, and halt the cluster. Its heartbeats, takeovers, halts and adoptions all compare the cluster's
 * id, so the switch appends this text to the stored id. The node then exits with a message that quotes it.
 */
export const fenceSuffix = ' (needs glyn-node 0.7.0 or newer)'

/** These expressions read the table `cluster` without the suffix. */
export const clusterIdSql = `replace(settings ->> 'clusterId', '${fenceSuffix}', '')`
export const settingsSql = `replace(settings::text, '${fenceSuffix}', '')::json`

const retryDelayMs = 60_000

export interface FormatRaise {
  /** Takes the format of each view. */
  observe(format: number): void
  /** As in `LogStore`. */
  useLevel(clusterId: string, level: number): Promise<void>
}

export function createFormatRaise(raise: (clusterId: string) => Promise<unknown>, log: Log): FormatRaise {
  let isOutdated = false
  let triedAtMs = Number.NEGATIVE_INFINITY
  return {
    observe(format) {
      isOutdated = format < lockingFormat
    },
    async useLevel(clusterId, level) {
      if (!isOutdated || level < levelForLockingCommits || performance.now() - triedAtMs < retryDelayMs)
        return
      triedAtMs = performance.now()
      // The old format keeps working, so a failure must not make the node unhealthy.
      await raise(clusterId).catch((error: unknown) =>
        log.warn(
          { error: messageOf(error), fault: faultOf(error) },
          'store: could not raise the format, so a long snapshot still slows commits; retrying',
        ),
      )
    },
  }
}
