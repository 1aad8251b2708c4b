// Knows which runs of a partition are stopped or failing, from the names of their timers, and tries the stopped ones again
// when a leadership begins or the code is reloaded. Such a run holds no lane and no place on a list, so any number can wait.
import { messageOf } from '../../../core/errors.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import type { PendingTimer } from '../../reactions/checkpoint/checkpoint-aggregate.ts'
import type { InstanceState, Reacted } from '../instance-state.ts'
import { instanceType } from '../process-aggregate.ts'
import type { Timers } from '../timers.ts'
import type { RunState } from './flow.ts'
import type { RunScope } from './run-scope.ts'
import { isFailingTimer, isStopTimer, stopTimer } from './turns.ts'
import { type RunReasons, reasonOf } from './workflow-status.ts'

/** A new leader reads this many of the runs, so that `status` can give an example. */
const examplesMax = 3

export interface RunWatch {
  readonly stopped: RunReasons
  readonly failing: RunReasons
  /** Called for each step, after its timers are tracked. */
  notice(row: StoredEvent, step: Reacted): void
  retryStopped(): void
}

export function createRunWatch(scope: RunScope, timers: Timers): RunWatch {
  const { code, environment, partition, firstIndex } = scope
  const { clock, log } = environment
  const process = code.workflow().name
  const stopped = new Map<string, string | undefined>()
  const failing = new Map<string, string | undefined>()

  for (const { instance, name } of timers.of(process)) {
    if (isStopTimer(name)) stopped.set(instance, undefined)
    if (isFailingTimer(name)) failing.set(instance, undefined)
  }
  for (const runs of [stopped, failing])
    for (const id of runs.keys().take(examplesMax)) void readExample(runs, id)
  retryStopped()

  async function readExample(runs: Map<string, string | undefined>, id: string): Promise<void> {
    try {
      const loaded = await environment.load(partition, { type: instanceType(process), id })
      const { state, run } = loaded.state as InstanceState
      if (runs.has(id)) runs.set(id, runs.get(id) ?? reasonOf(state as RunState, run?.isPersonal === true))
    } catch (error) {
      log.debug(
        { process, instance: id, error: messageOf(error) },
        'workflow: a run cannot be read for the status',
      )
    }
  }

  /** Only this leader's copy of the timer changes, so the usual limits and pauses apply to the firing. */
  function retry(timer: PendingTimer): void {
    if (isStopTimer(timer.name) && timer.name !== stopTimer(code.hash()))
      timers.set({ ...timer, dueMs: clock.wallTime(), delayMs: 0 })
  }

  function retryStopped(): void {
    if (stopped.size > 0) for (const timer of timers.of(process)) retry(timer)
  }

  return {
    stopped,
    failing,
    retryStopped,
    notice({ aggregateId: instance, sequence, index }, step) {
      if (!('state' in step)) return
      const state = step.state as RunState
      const isNew = index > firstIndex
      if (state.status === 'stopped' && isNew && !stopped.has(instance))
        throttledLog(log, clock, `workflow/${process} stopped`).error(
          { process, instance },
          `workflow/${process}: run ${instance} is stopped until other code is deployed: ${state.reason}`,
        )
      const reason = reasonOf(state, step.sealedWith !== undefined)
      if (state.status === 'stopped') stopped.set(instance, reason)
      else stopped.delete(instance)
      if (state.status === 'running' && state.failing !== undefined) failing.set(instance, reason)
      else failing.delete(instance)
      if (!isNew)
        for (const { name } of step.timers ?? [])
          retry({ process, instance, name, setBy: sequence, dueMs: 0, delayMs: 0 })
    },
  }
}
