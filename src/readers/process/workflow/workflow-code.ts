// Runs the code of a workflow: that of a file on a handler's thread, and a definition in code on the main thread.
import { messageOf } from '../../../core/errors.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { traced } from '../../../platform/tracing.ts'
import type { PluginFile } from '../../../plugin/plugin-files.ts'
import type { StartThread } from '../../../plugin/start-thread.ts'
import { pause } from '../../../time/waiting.ts'
import type { WorkMeter } from '../../../time/work-meter.ts'
import type { HandlerRuntime } from '../../handler/handler-runtime.ts'
import { createHandlerThread, type HandlerThread } from '../../handler/handler-thread.ts'
import type { OnLoad } from '../../handler/read-context.ts'
import { type HandlerCall, runHandler } from '../../handler/run-handler.ts'
import type { ReactionEnvironment } from '../../reactions/reaction.ts'
import type { WorkflowCode } from './run-scope.ts'
import type { RunTask, StepTask, TaskResults } from './run-tasks.ts'
import { workflowHandler } from './serve-workflow.ts'
import type { Workflow } from './workflow.ts'
import { stepLabel, type WorkflowTimings } from './workflow-timings.ts'

/** A function that takes longer for its turns is in an endless loop. */
const playTimeoutMs = 10_000
/** A discarded execution may hold personal data, so it waits no longer than this for the next turn. */
const discardDelayMs = 1000

export interface WorkflowCodeInit extends Pick<WorkflowCode, 'workflow' | 'hash'> {
  /** Undefined for a definition in code. */
  readonly plugin: PluginFile | undefined
  readonly environment: ReactionEnvironment
  readonly runtime: Pick<HandlerRuntime, 'read' | 'handlerCalls' | 'closed'>
  readonly startThread: StartThread | undefined
  readonly isDevelopment: boolean
  readonly timings: WorkflowTimings
  readonly meter: WorkMeter
  /** The current name of the workflow. */
  name(): string
}

const spanOf = (parent: string, workflow: string, run: string, attempt: number) => ({
  kind: 'handler' as const,
  parent,
  attributes: { 'glyn.workflow': workflow, 'glyn.run.id': run, 'glyn.attempt': attempt },
  mayBePersonal: true,
})

export function createWorkflowCode(
  init: WorkflowCodeInit,
): WorkflowCode & { readonly thread?: HandlerThread } {
  const { plugin, environment, runtime, startThread, timings, meter } = init
  const { clock, log } = environment
  const { read, handlerCalls, closed } = runtime
  const workflow: Workflow = init.workflow()
  const thread =
    plugin &&
    createHandlerThread({
      plugin,
      kind: 'workflow',
      clock,
      log,
      read,
      startThread,
      onLoaded() {},
      onSent() {},
    })
  const inline = workflowHandler(workflow)
  /** Sent with the next turn, which saves a message for each. */
  const discarded: number[] = []
  let isDiscardDue = false
  let lastExecution = 0

  async function call<Task extends RunTask>(
    handling: Pick<HandlerCall, 'event' | 'attempt' | 'timeoutMs' | 'traceparent'> & { readonly run: Task },
    signal: AbortSignal,
    onLoad?: OnLoad,
    readmit?: () => Promise<void>,
  ): Promise<TaskResults[Task['type']]> {
    const all = { ...handling, idempotencyKey: '' }
    const result: unknown = await (thread === undefined
      ? runHandler(inline, all, { signal, clock, read: request => read(request, onLoad) })
      : thread.call(all, signal, readmit, onLoad))
    return result as TaskResults[Task['type']]
  }

  const replaying = { event: { id: workflow.name } as EventEnvelope, attempt: 1, timeoutMs: playTimeoutMs }
  const play: WorkflowCode['play'] = (task, signal) =>
    call({ ...replaying, run: { type: 'play', ...task, discarded: discarded.splice(0) } }, signal)

  async function discardSoon(): Promise<void> {
    isDiscardDue = true
    await pause(clock, discardDelayMs, closed)
    isDiscardDue = false
    if (discarded.length === 0 || closed.aborted) return
    // No execution has this number. The request fails only if the thread is gone, and its executions with it.
    await play({ execution: 0, turns: [], hasMore: false }, closed).catch((error: unknown) =>
      log.debug({ process: workflow.name, error: messageOf(error) }, 'workflow: its thread is gone'),
    )
  }

  return {
    ...(thread && { thread }),
    workflow: init.workflow,
    hash: init.hash,
    replaysEachTurn: init.isDevelopment || workflow.callStep !== undefined,
    nextExecution: () => ++lastExecution,
    play,
    judge: (task, signal) => call({ ...replaying, run: { type: 'judge', ...task } }, signal),
    discard(execution) {
      discarded.push(execution)
      if (!isDiscardDue) void discardSoon()
    },
    async callStep({ attempt, timeoutMs, cause: event, onLoad, readTurns, ...task }, signal) {
      const run: StepTask = { type: 'step', ...task }
      // After a crash, the thread repeats its calls one at a time to find the cause. It plays nothing meanwhile, so each
      // step needs its own record. Otherwise all would start together again, and no attempt would ever count.
      const readmit = async (): Promise<void> => {
        run.turns = await readTurns()
      }
      const calling = (traceparent: string | undefined) =>
        call({ event, attempt, timeoutMs, traceparent, run }, signal, onLoad, readmit)
      const [name, label, startedMs] = [init.name(), stepLabel(task.name), clock.now()]
      const { traceparent: parent } = event.metadata
      handlerCalls.running += 1
      meter.begin()
      try {
        const result = await (parent === undefined
          ? calling(undefined)
          : traced(`step ${name} ${label}`, spanOf(parent, name, task.run, attempt), calling))
        if (result !== null) timings.stepsOf(name).add(label, clock.now() - startedMs, 'done')
        return result
      } catch (error) {
        if (!signal.aborted) timings.stepsOf(name).add(label, clock.now() - startedMs, 'failed')
        throw error
      } finally {
        meter.end(0)
        handlerCalls.running -= 1
      }
    },
  }
}
