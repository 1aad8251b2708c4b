// Records in the controller's log that a backup was made, so that `status` can report its age.

import type { NodeApi } from '../../api/node-api.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../cluster/controller/controller-log.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { checkMoment } from '../../time/moment.ts'

const submitTimeoutMs = 10_000
/** The time of a backup may come from the clock of another node. */
const clockSkewMsMax = 300_000

export function createNoteBackup({
  settings,
  controller,
  clock,
}: {
  readonly settings: Pick<ClusterSettings, 'clusterId'>
  readonly controller: Pick<ControllerLog, 'submit'>
  readonly clock: Clock
}): NodeApi['noteBackup'] {
  return async ({ cluster, takenAt, isRepeated }) => {
    if (cluster !== settings.clusterId) {
      const text = `the backup is of cluster ${cluster}, and this node belongs to ${settings.clusterId}`
      throw new GlynError('CLUSTER_MISMATCH', text)
    }
    const timeMs = checkMoment('takenAt', takenAt, 'a time, such as 2026-12-24T04:00:00Z')
    const latestMs = clock.wallTime() + clockSkewMsMax
    if (timeMs > latestMs) {
      const text = `takenAt is ${takenAt}; allowed: a time in the past. The time on this node is ${new Date(clock.wallTime()).toISOString()}`
      throw new GlynError('INVALID_ARGUMENT', text)
    }
    const backup = { takenAt: new Date(timeMs).toISOString(), isRepeated: isRepeated === true }
    await controller.submit({ type: 'note-backup', backup }, { timeoutMs: submitTimeoutMs })
  }
}
