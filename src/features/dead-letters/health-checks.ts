// Checks that no refused command of a process manager awaits an operator. Parked events are reported by the check of
// their reader.
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/status/health-check.ts'
import { activityProcess } from '../../readers/activity/activity-steps.ts'
import type { ReactionStatus } from '../../readers/reaction-host/reaction-status.ts'

export interface DeadLetterHealthSources {
  readonly reactions: readonly Pick<ReactionStatus, 'name' | 'formerly' | 'refused' | 'isActivity'>[]
}

const checkRefusedCommands = ({ reactions }: DeadLetterHealthSources): Finding[] =>
  reactions.flatMap(({ name, formerly = name, refused, isActivity }) => {
    if (refused === null || refused === 0) return []
    if (isActivity === true) {
      const id = activityProcess(formerly)
      const what = `${refused === 1 ? 'a command' : `${refused} commands`} of activity ${name} did not take effect`
      return [
        { id, what, todo: `glyn-node processes refused ${id} shows the reasons; then retry or drop them` },
      ]
    }
    const items =
      refused === 1 ? 'a refused command or a parked event' : `${refused} refused commands or parked events`
    return [
      {
        id: name,
        subject: { kind: 'process', name, hasFailures: true },
        what: `process ${name} has ${items}`,
        todo: `glyn-node processes refused ${name} shows the reasons; then retry or drop them`,
      },
    ]
  })

export const processCommandsCheck: HealthCheck<DeadLetterHealthSources> = {
  name: 'process-commands',
  holds: 'No refused command of a process manager or an activity is waiting for an operator',
  kind: 'reaction',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  scope: 'cluster',
  find: checkRefusedCommands,
}
