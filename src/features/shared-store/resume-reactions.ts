// Resumes handlers and process managers that were stopped because the shared store lost events.
import { type CommandPath, createCommandSender } from '../../aggregates/command-path.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { GlynError } from '../../core/errors.ts'
import { resumedKey } from '../../readers/reactions/checkpoint-aggregate.ts'

const resumeTimeoutMs = 10_000

export interface ResumeNeeds extends CommandPath {
  readonly isShared: boolean
  readonly createCommandId: () => string
}

export function createResumeReactions(needs: ResumeNeeds): NodeApi['resumeReactions'] {
  const { createCommandId } = needs
  const send = createCommandSender(needs)
  return async () => {
    if (!needs.isShared) {
      throw new GlynError(
        'INVALID_ARGUMENT',
        'this cluster does not use a shared store, so no loss of events has stopped its handlers and process managers',
      )
    }
    const command = { type: 'Resume', data: {} }
    await send(
      { aggregate: resumedKey, command, commandId: createCommandId(), metadata: {} },
      { timeoutMs: resumeTimeoutMs, signal: undefined },
    )
  }
}
