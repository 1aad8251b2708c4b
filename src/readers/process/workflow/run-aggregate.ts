// The aggregate of a workflow's runs. It adds a few commands to that of a process manager, and none of them runs user code.
import type { UnguardedCommands } from '../../../aggregates/command-executor.ts'
import type { NamedKeys } from '../../../aggregates/named-keys.ts'
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import type { Command, CommandContext } from '../../../core/aggregate/command.ts'
import { forgottenEventType } from '../../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import type { InstanceState, Reacted } from '../instance-state.ts'
import { type InstanceCommand, reactedType } from '../process-aggregate.ts'
import { StepRefusal } from '../step-refusal.ts'
import { erasedForm } from './erased-steps.ts'
import type { RunState } from './flow.ts'
import { decideSchedule, type SchedulerCommand, schedulerId } from './scheduler.ts'
import { isRetryTimer, isStopTimer } from './turns.ts'
import { occurrenceType } from './workflow.ts'

export type RunCommand =
  | Command<'Turn', Reacted>
  /** Starts the run of an occurrence. */
  | Command<'Begin', { readonly scheduledFor: string }>
  /** Ends a stop and all backoffs, for an operator. */
  | Command<'Retry', object>
  /** Notifies the run that its own subject is forgotten. */
  | Command<'Notify', object>

type Context = Pick<CommandContext, 'id' | 'time'>
type Decision = { readonly type: string; readonly data: Reacted } | readonly []

const stepOf = (data: Reacted | undefined): Decision =>
  data === undefined ? [] : { type: reactedType, data }

/** Most commands of a run are turns. Its inputs stay guarded, because they can pass through the application's upcasters. */
const unguardedCommands = ['Turn']

export function runAggregate(instances: AnyAggregate): AnyAggregate & NamedKeys & UnguardedCommands {
  const { type } = instances
  const decideAsProcess = instances.handle as (
    ...input: [InstanceState, InstanceCommand, Context]
  ) => Decision

  /** Returns an event that exists only within the run. */
  const ownEvent = (name: string, data: unknown, { id, time }: Context) =>
    ({ id: `${type}/${id}`, type: name, version: 1, aggregate: { type, id }, time, data }) as EventEnvelope

  function handle(run: InstanceState, command: RunCommand | InstanceCommand, context: Context): Decision {
    if (context.id === schedulerId) return handleSchedule(run, command, context)
    switch (command.type) {
      case 'Turn':
        return stepOf(turnOf(run, command.data))
      case 'Begin': {
        if (run.ended || (run.state as Partial<RunState>).status !== undefined) return []
        const received = ownEvent(occurrenceType, command.data, context)
        return stepOf({ input: { type: 'none' }, received, state: { status: 'running', waitingFor: [] } })
      }
      case 'Retry': {
        const cancelled = Object.keys(run.timers).filter(name => isStopTimer(name) || isRetryTimer(name))
        return cancelled.length === 0 ? [] : stepOf({ input: { type: 'none' }, cancelled })
      }
      case 'Notify':
        return run.ended
          ? []
          : stepOf({ input: { type: 'none' }, received: ownEvent(forgottenEventType, {}, context) })
      case 'End': {
        const end = decideAsProcess(run, command, context)
        return 'data' in end ? stepOf({ ...end.data, state: { status: 'ended' } }) : end
      }
      default:
        return decideAsProcess(run, command, context)
    }
  }

  function handleSchedule(scheduler: InstanceState, command: Command, context: Context): Decision {
    if (command.type === 'React' || command.type === 'PutAside')
      throw new StepRefusal(`the id ${schedulerId} is reserved`, 'Let correlate return another id')
    return stepOf(
      decideSchedule(scheduler, command as SchedulerCommand, { type, timeMs: Date.parse(context.time) }),
    )
  }

  return Object.assign(Object.create(instances) as AnyAggregate, { handle, namedKeyOf, unguardedCommands })
}

/** Once an operator has ended the run, a turn only records that its last commands have outcomes. */
function turnOf({ run, ended }: InstanceState, step: Reacted): Reacted | undefined {
  if (step.turn?.number !== (run?.turns ?? 0) + 1) return undefined
  return ended && (step.ended !== true || 'state' in step) ? undefined : step
}

const namedKeyOf: NamedKeys['namedKeyOf'] = ({ data }) => {
  if (!data.includes('"sealedWith"')) return undefined
  const step = JSON.parse(data) as Reacted
  if (step.sealedWith === undefined) return undefined
  const personal = step.turn === undefined ? ['received'] : ['turn', 'state', 'sends']
  return { key: step.sealedWith, rest: JSON.stringify(erasedForm(step)), personal }
}
