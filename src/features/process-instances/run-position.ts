// Derives the status of a workflow's run, and the steps that it is at, from the parts of its steps that need no key.
import type { ProcessInstance, RunStatus } from '../../api/readers/processes-api.ts'
import type { RunState } from '../../readers/process/workflow/flow.ts'

export type RunPosition = Required<Pick<ProcessInstance, 'runStatus' | 'steps'>> &
  Pick<ProcessInstance, 'failingSteps'>

export const statusOf = (runStatus: RunStatus): ProcessInstance['status'] =>
  runStatus === 'finished' || runStatus === 'failed' || runStatus === 'ended' ? 'ended' : 'running'

/** The state can have any form, if a process manager of the same name has stored it. */
export function positionOf(stored: unknown, isEnded: boolean): RunPosition {
  const state = (stored ?? {}) as RunState
  if (isEnded) {
    const runStatus = state.status === 'finished' || state.status === 'failed' ? state.status : 'ended'
    return { runStatus, steps: [] }
  }
  if (state.status === 'stopped') return { runStatus: 'stopped', steps: [] }
  if (state.status !== 'running' || !Array.isArray(state.waitingFor))
    return { runStatus: 'pending', steps: [] }
  if (state.failing === undefined) return { runStatus: 'running', steps: state.waitingFor }
  const failingSteps = [state.failing.step, ...(state.failing.others ?? [])]
  return { runStatus: 'failing', steps: [...new Set([...failingSteps, ...state.waitingFor])], failingSteps }
}

/** Returns the name that runs share at one line of the code: `page#2` counts as `page`, and `Pay card/7` as `Pay card/*`. */
export const sharedName = (step: string): string =>
  step.replace(/(?<=.)#\d+$/, '').replace(/^(\S+ [^\s/]+)\/.*/, '$1/*')
