// Serves a workflow on the thread that has its code. To the node, it is a handler with three tasks.
import { type NormalHandler, normalizeHandler } from '../../handler/define-handler.ts'
import { deriveUuid } from '../../handler/idempotency-uuid.ts'
import { Execution } from './execution.ts'
import type { StepContext } from './flow.ts'
import type { RecordedRun, RunServer, RunTask, StepTask, TaskResults } from './run-tasks.ts'
import type { Workflow } from './workflow.ts'

/** Returns why this code would stop the run, or null if the run fits. It calls no step. */
async function judgeRun(workflow: Workflow, { id, turns }: RecordedRun): Promise<string | null> {
  const execution = new Execution(workflow, id)
  await execution.play(turns)
  const progress = execution.takeProgress()
  return progress.type === 'stopped' ? progress.reason : null
}

export function workflowHandler(workflow: Workflow): NormalHandler {
  const executions = new Map<number, Execution>()

  async function play(task: Extract<RunTask, { type: 'play' }>): Promise<TaskResults['play']> {
    for (const number of task.discarded) executions.delete(number)
    if (task.begins !== undefined) executions.set(task.execution, new Execution(workflow, task.begins))
    const execution = executions.get(task.execution)
    if (execution === undefined) return null
    await execution.play(task.turns)
    if (task.hasMore) return 'more'
    const progress = execution.takeProgress()
    if (progress.type !== 'waiting') executions.delete(task.execution)
    return progress
  }

  /** Returns an execution for this call only, if the task has a record that the code fits. */
  async function replayFor({ run, turns }: StepTask): Promise<Execution | undefined> {
    if (turns === undefined) return undefined
    const execution = new Execution(workflow, run)
    await execution.play(turns)
    return execution.takeProgress().type === 'waiting' ? execution : undefined
  }

  async function step(
    _cause: unknown,
    context: StepContext & { readonly run: StepTask },
  ): Promise<TaskResults['step']> {
    const { run: task, attempt, signal, load, query, forget } = context
    const execution = executions.get(task.execution) ?? (await replayFor(task))
    if (execution?.has(task.name) !== true) return null
    const idempotencyUuid = deriveUuid('glyn.workflow', workflow.name, task.run, task.name)
    return {
      value: await execution.call(task.name, { idempotencyUuid, attempt, signal, load, query, forget }),
    }
  }

  const serve: RunServer = async task => {
    if (task.type === 'play') return await play(task)
    const reasons: (string | null)[] = []
    for (const run of task.runs) reasons.push(await judgeRun(workflow, run))
    return reasons
  }
  return { ...normalizeHandler(step, workflow.name), isWorkflow: true, serve }
}
