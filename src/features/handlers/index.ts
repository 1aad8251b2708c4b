// Handlers and activities as a feature: it pauses and resumes them, and serves the reads of their code.
import { checkPositive } from '../../api/check-arguments.ts'
import { callTimeoutMs } from '../../api/glyn-node.ts'
import type { HandlersApi, PauseOutcome } from '../../api/handlers-api.ts'
import type { ReadOptions } from '../../api/node-api.ts'
import type { ControllerLog } from '../../cluster/controller-log.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { levelForActivities } from '../../readers/activity/activity-steps.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import { createHandlerReads, type HandlerReadsNeeds } from './handler-reads.ts'

export interface HandlersNeeds extends HandlerReadsNeeds {
  readonly members: MemberCalls
  readonly controller: Pick<ControllerLog, 'requireLevel'>
  readonly reactions: Pick<Reactions, 'originalName' | 'setPaused' | 'serveReads'>
  readonly dataPartitions: () => readonly number[]
}

interface PauseRequest {
  readonly partition: number
  /** The original name. */
  readonly name: string
  readonly isPaused: boolean
}

export function startHandlers(needs: HandlersNeeds): Pick<HandlersApi, 'pause' | 'resume'> {
  const { members, controller, reactions } = needs
  reactions.serveReads(createHandlerReads(needs))
  const setPaused = members.method<PauseRequest, void>(
    'handlers.pause',
    ({ partition, name, isPaused }) => reactions.setPaused(partition, name, isPaused),
    { partitionOf: ({ partition }) => partition },
  )

  async function change(name: string, isPaused: boolean, options: ReadOptions = {}): Promise<PauseOutcome> {
    const call = {
      timeoutMs: checkPositive('timeoutMs', options.timeoutMs ?? callTimeoutMs),
      signal: options.signal,
    }
    const formerly = reactions.originalName('handler', name)
    await controller.requireLevel(levelForActivities, 'pausing and resuming handlers', 'UNAVAILABLE')
    const changes = needs
      .dataPartitions()
      .map(partition => setPaused.onLeader(partition, { partition, name: formerly, isPaused }, call))
    // All requests end before a failure is reported, so that none of them overtakes the operator's next one.
    await Promise.allSettled(changes)
    await Promise.all(changes)
    return { name, isPaused }
  }

  return {
    pause: (name, options) => change(name, true, options),
    resume: (name, options) => change(name, false, options),
  }
}
