// Times the runs and the steps of a node's workflows, for the metrics, the Speed view and the map.
import { createTimings, otherNames, type Timings } from '../../../core/meters/timings.ts'
import type { RunState } from './flow.ts'

/** The first letters, and each further word that has only letters and is no part of a mail address. */
const leadingWords = /^(?!\S*@)[\p{L}\p{M}]+(?:[ _-][\p{L}\p{M}]+(?![\p{L}\p{M}\p{N}]|\S*@))*/u

/** A step's name can end with an item's id or the number of a repetition. Metrics and spans use the name without them. */
export const stepLabel = (name: string): string => leadingWords.exec(name)?.[0] ?? otherNames

export class WorkflowTimings {
  readonly runs = createTimings()
  /** Each workflow has its own bound on names, so that one cannot crowd out the others. */
  readonly #steps = new Map<string, Timings>()

  /** The attempts, by `<workflow> <label>`. */
  readonly steps: Pick<Timings, 'read'> = {
    read: () =>
      new Map(
        [...this.#steps].flatMap(([workflow, timings]) =>
          [...timings.read()].map(([label, timing]) => [`${workflow} ${label}`, timing] as const),
        ),
      ),
  }

  stepsOf(workflow: string): Timings {
    return this.#steps.getOrInsertComputed(workflow, createTimings)
  }

  /** As for a command, `rejected` is a result of the domain, and `failed` may need an operator. */
  addRun(workflow: string, end: RunState, ms: number): void {
    const failure = end.status === 'failed' && (end.error.isOutcomeUnknown ? 'failed' : 'rejected')
    this.runs.add(workflow, Math.max(0, ms), failure || 'done')
  }
}
