// The part of a process manager's status that only a workflow has.
import { asOperand } from '../../../machine/shell-syntax.ts'
import type { RunState } from './flow.ts'

/** A number of runs, with one of them as an example. */
export interface RunGroup {
  /** @count */
  readonly count: number
  /** The id of the example. */
  readonly run: string
  /** Why it is in this group. It is absent until this node has read the run. */
  readonly reason?: string
}

/** The runs that need attention, in the partitions that this node leads. Empty groups are omitted. */
export interface WorkflowStatus {
  /** Set while the workflow waits until the cluster has this level. @count */
  readonly waitsForLevel?: number
  readonly stopped?: RunGroup
  /** The runs with a step or a command that has failed at least five times, and is being retried. */
  readonly failing?: RunGroup
  /** The running runs that still hold the data of a forgotten person. They are counted in the whole cluster. */
  readonly unerased?: RunGroup
  /** Set while an occurrence of the schedule is due, and waits for the end of this run. */
  readonly overdue?: { readonly run: string; readonly dueAt: string }
}

/** The ids of some runs, each with its reason if that is known. */
export type RunReasons = ReadonlyMap<string, string | undefined>

/** A caller who may read the status need not be allowed to read the run. */
const personalReason = 'the error may be personal, so only the story and the timeline of the run show it'

/** Returns undefined unless the run is stopped or failing. */
export function reasonOf(state: RunState, isPersonal: boolean): string | undefined {
  if (state.status === 'stopped') return isPersonal ? personalReason : state.reason
  if (state.status !== 'running' || state.failing === undefined) return undefined
  const { step, attempts, message, holdsBack } = state.failing
  const held = holdsBack === undefined ? '' : `, and holds back the failure of "${holdsBack}"`
  return `"${step}" has failed ${attempts} times${held}: ${isPersonal ? personalReason : message}`
}

/** Returns undefined if there is no such run. */
export function groupOf(partitions: readonly RunReasons[]): RunGroup | undefined {
  const count = partitions.reduce((sum, { size }) => sum + size, 0)
  const examples = partitions.flatMap(runs => runs.entries().take(1).toArray())
  const [run, reason] = examples.find(([, known]) => known !== undefined) ?? examples[0] ?? []
  return run === undefined ? undefined : { count, run, ...(reason !== undefined && { reason }) }
}

/** Adds up the parts of the members. */
export function sumWorkflowStatus(all: readonly WorkflowStatus[]): WorkflowStatus {
  const sum = (field: 'stopped' | 'failing'): WorkflowStatus => {
    const groups = all.flatMap(one => one[field] ?? [])
    const count = groups.reduce((total, one) => total + one.count, 0)
    return groups[0] === undefined ? {} : { [field]: { ...groups[0], count } }
  }
  return Object.assign({}, ...all, sum('stopped'), sum('failing'))
}

export const endCommand = (workflow: string, run: string): string =>
  `glyn-node processes end ${workflow} --reason "…" ${asOperand(run)}`
