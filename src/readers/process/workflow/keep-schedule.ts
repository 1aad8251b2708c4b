// Connects the scheduler of a workflow with its code and with its runs. `scheduler.ts` has its decisions.
import type { AggregateKey, Command } from '../../../core/aggregate/command.ts'
import { messageOf } from '../../../core/errors.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { skippingClock } from '../../../time/skipping-clock.ts'
import { pause } from '../../../time/waiting.ts'
import { inputId, outputId } from '../derived-id.ts'
import type { InstanceState, Reacted } from '../instance-state.ts'
import { instanceType } from '../process-aggregate.ts'
import { sendTimeoutMs } from '../process-sends.ts'
import type { RunScope } from './run-scope.ts'
import { isSameTiming, type SchedulerState, schedulerId } from './scheduler.ts'
import type { Timing } from './workflow.ts'

const pollIntervalMs = 1000
/** A test clock stops at each of the first polls, or it would skip the first occurrences. */
const unskippedPolls = 30

export const schedulerOf = (process: string): AggregateKey => ({
  type: instanceType(process),
  id: schedulerId,
})

export interface ScheduleKeeping {
  /** False while this node must write nothing for the workflow. */
  mayWrite(): boolean
  isOnAllMembers(timing: Timing | null): Promise<boolean>
  onState(state: SchedulerState): void
}

/** Gives the scheduler the timing of this code: at once if it never had one, and otherwise when all members have it. */
export async function keepSchedule(
  scope: RunScope,
  keeping: ScheduleKeeping,
  signal: AbortSignal,
): Promise<void> {
  const { environment, partition, code } = scope
  const { clock, log } = environment
  const { name, timing } = code.workflow()
  const aggregate = schedulerOf(name)
  for (let polls = 0; !signal.aborted; polls += 1) {
    if (polls > 0) await pause(polls < unskippedPolls ? skippingClock(clock) : clock, pollIntervalMs, signal)
    if (signal.aborted) return
    try {
      const { state: instance, sequence } = await environment.load(partition, aggregate)
      const state = (instance as InstanceState).state as SchedulerState
      keeping.onState(state)
      if (isSameTiming(state.timing, timing)) return
      if (!keeping.mayWrite() || (state.timing !== undefined && !(await keeping.isOnAllMembers(timing))))
        continue
      const commandId = inputId(name, `schedule/${sequence}`)
      await environment.execute(partition, {
        aggregate,
        command: { type: 'Schedule', data: { timing } },
        commandId,
        metadata: {},
      })
      return
    } catch (error) {
      log.debug({ process: name, error: messageOf(error) }, 'workflow: its schedule is not set yet; retrying')
    }
  }
}

const send = (
  { environment, signal }: RunScope,
  aggregate: AggregateKey,
  command: Command,
  commandId: string,
  metadata = {},
) => environment.send({ aggregate, command, commandId, metadata }, { timeoutMs: sendTimeoutMs, signal })

/** Starts the run that a step of the scheduler has decided on. */
export async function beginRun(
  scope: RunScope,
  row: StoredEvent,
  { sends: [begin] = [] }: Reacted,
): Promise<void> {
  if (begin === undefined) return
  const { environment, code, signal } = scope
  const commandId = outputId(code.workflow().name, schedulerId, { sequence: row.sequence, ordinal: 0 })
  await send(scope, begin.aggregate, begin.command, commandId, JSON.parse(row.metadata))
  // After a recovery, the scheduler may have lost the report of a run that has ended.
  const run = (await environment.readState(begin.aggregate, {
    timeoutMs: sendTimeoutMs,
    signal,
  })) as InstanceState
  if (run.ended) await reportEnd(scope, begin.aggregate.id)
}

/** Lets the next occurrence start. */
export async function reportEnd(scope: RunScope, run: string): Promise<void> {
  const { name } = scope.code.workflow()
  await send(scope, schedulerOf(name), { type: 'Ended', data: { run } }, inputId(name, `ended/${run}`))
}
