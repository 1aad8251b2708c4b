// Resumes handlers and process managers that were stopped because the shared store lost events.
import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import { type RemoteAggregates, sendCommand } from '../../aggregates/remote-aggregates.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { AggregateKey } from '../../core/command.ts'
import { GlynError } from '../../core/errors.ts'
import { resumedKey } from '../../readers/reactions/checkpoint-aggregate.ts'
import type { Router } from '../../registry/router.ts'

const resumeTimeoutMs = 10_000

export function createResumeReactions(needs: {
  readonly isShared: boolean
  readonly router: Router
  readonly host: AggregateHost
  readonly remote: RemoteAggregates
  readonly partitionOf: (aggregate: AggregateKey) => number
  readonly createCommandId: () => string
}): NodeApi['resumeReactions'] {
  const { createCommandId } = needs
  return async () => {
    if (!needs.isShared) {
      throw new GlynError(
        'INVALID_ARGUMENT',
        'the nodes of this cluster keep the events themselves: no loss of events has stopped its handlers and processes',
      )
    }
    const { router, host, remote, partitionOf } = needs
    const command = { type: 'Resume', data: {} }
    await sendCommand(
      { router, host: () => host, remote, partitionOf },
      { aggregate: resumedKey, command, commandId: createCommandId(), metadata: {} },
      { timeoutMs: resumeTimeoutMs, signal: undefined },
    )
  }
}
