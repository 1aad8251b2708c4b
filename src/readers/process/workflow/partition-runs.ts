// The runs of one workflow in a partition that this node leads. They take the place of the reaction `out`.
//
// One invariant provides recovery: an input of a run stays unfinished for as long as the run has work that followed from it.
// The checkpoint, or the list of waiting retries, therefore leads the next leader to that run, and nothing scans for runs.
import type { StoredEvent } from '../../../core/events/record.ts'
import type { PerformContext } from '../../reactions/reaction.ts'
import type { Reacted } from '../instance-state.ts'
import type { IdleRuns } from './idle-runs.ts'
import { reportEnd } from './keep-schedule.ts'
import { LiveRun } from './live-run.ts'
import type { CallProgress } from './run-calls.ts'
import type { RunScope } from './run-scope.ts'

export interface PartitionRuns {
  /** Called for each new step, in order, also while an earlier one is unfinished. */
  notice(row: StoredEvent, step: Reacted): void
  /** Resolves when the run of this input has nothing left to do. */
  perform(row: StoredEvent, step: Reacted, context: PerformContext): Promise<void>
  /** Returns the calls that the run is making. */
  callsOf(id: string): readonly CallProgress[]
}

/** The number of ended runs whose last step is remembered. */
const endedMax = 10_000

export function createPartitionRuns(scope: RunScope, idle: IdleRuns): PartitionRuns {
  /** The runs that are working, and those that wait and are still in memory. */
  const runs = new Map<string, LiveRun>()
  /** The later inputs of a run are often handled together with the first. Each would otherwise read the run again. */
  const endedAt = new Map<string, number>()
  /** A run whose first input is later in the log has no turn yet. */
  let newAfterIndex = scope.firstIndex
  scope.signal.addEventListener('abort', () => {
    for (const [id, run] of runs) {
      run.wake()
      drop(id, run)
    }
  })

  function drop(id: string, run: LiveRun): void {
    idle.delete(run)
    run.discard()
    runs.delete(id)
  }

  return {
    callsOf: id => runs.get(id)?.calls?.progress ?? [],
    notice(row, step) {
      const run = runs.get(row.aggregateId)
      run?.log.notice(row, step, row.data.length)
      run?.wake()
    },
    async perform(row, step, context) {
      const { aggregateId: id, sequence, index } = row
      if (sequence <= (endedAt.get(id) ?? 0)) return
      const isNew = sequence === 1 && index > newAfterIndex
      const run = runs.getOrInsertComputed(id, () => new LiveRun(scope, id, isNew))
      const { record } = run.log
      idle.delete(run)
      run.log.notice(row, step, row.data.length)
      try {
        await run.work(context)
        if (record.isEnded && record.isScheduled) await reportEnd(scope, id)
      } catch (error) {
        newAfterIndex = Math.max(newAfterIndex, index)
        drop(id, run)
        throw error
      }
      if (!record.isEnded && !scope.signal.aborted) return idle.add(run, () => drop(id, run))
      drop(id, run)
      endedAt.set(id, record.sequence)
      if (endedAt.size > endedMax) endedAt.delete(endedAt.keys().next().value ?? id)
    },
  }
}
