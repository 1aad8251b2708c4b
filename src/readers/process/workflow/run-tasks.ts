// What a node asks of the thread that has a workflow's code, and what it gets back.
import type { PlayedTurn, Progress } from './execution.ts'

export interface RecordedRun {
  readonly id: string
  readonly turns: readonly PlayedTurn[]
}

/** `execution` is a number that the node has chosen for one replay of a run. */
export type RunTask =
  | {
      readonly type: 'play'
      readonly execution: number
      /** The run's id, which begins a new execution. */
      readonly begins?: string | undefined
      readonly turns: readonly PlayedTurn[]
      /** Set if further turns of the record follow. */
      readonly hasMore: boolean
      /** The executions that the node no longer needs. */
      readonly discarded: readonly number[]
    }
  | {
      readonly type: 'step'
      readonly execution: number
      readonly run: string
      readonly name: string
      /** The run's record, for a thread that may have replaced the one with the execution. */
      turns?: readonly PlayedTurn[] | undefined
    }
  /** Replays whole runs, and keeps nothing. */
  | { readonly type: 'judge'; readonly runs: readonly RecordedRun[] }

/** The results by task. Null means that the thread does not have the execution, because it was replaced or reloaded. */
export interface TaskResults {
  readonly play: Progress | 'more' | null
  readonly step: { readonly value: unknown } | null
  /** For each run, why it would stop, or null. */
  readonly judge: readonly (string | null)[]
}

export type StepTask = Extract<RunTask, { readonly type: 'step' }>

/** Serves the tasks other than steps, which are calls of `handle`. */
export type RunServer = (task: Exclude<RunTask, StepTask>) => Promise<TaskResults['play' | 'judge']>
