// Rebuilds the snapshots of a list of aggregates one at a time, on the node that received the request, and summarizes
// the results.
import type { InspectionApi, RebuiltSnapshot, SnapshotDifference } from '../../api/status/inspection.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import { pause } from '../../time/waiting.ts'
import type { RebuildStep } from './snapshot-rebuilder.ts'

const overloadedPauseMs = 500
/** The maximum number of failures, and of differences, that a summary lists. */
const listedMax = 100

type RebuildSnapshots = InspectionApi['rebuildSnapshots']

interface RebuildRun extends Pick<NonNullable<Parameters<RebuildSnapshots>[1]>, 'signal' | 'onProgress'> {
  readonly clock: Clock
  readonly type: string
  readonly ids: readonly string[]
  /** Starts a rebuild on the aggregate's leader, or polls its progress. */
  readonly step: (aggregate: AggregateKey) => Promise<RebuildStep>
}

export async function rebuildAll(run: RebuildRun): ReturnType<RebuildSnapshots> {
  const { clock, type, ids, onProgress } = run
  const summary = {
    rebuilt: 0,
    failed: 0,
    busy: 0,
    failures: [] as { readonly aggregate: AggregateKey; readonly error: string }[],
    differences: [] as SnapshotDifference[],
    differencesTotal: 0,
  }
  for (const [done, each] of ids.entries()) {
    const aggregate = { type, id: each }
    const reportProgress = (sequence: number): void =>
      onProgress?.({ done, total: ids.length, current: { aggregate, sequence } })
    reportProgress(0)
    const startedAt = clock.now()
    const { result, differences, error } = await rebuildOne(run, aggregate, reportProgress)
    summary[result] += 1
    if (error !== null && summary.failures.length < listedMax) summary.failures.push({ aggregate, error })
    summary.differencesTotal += differences.length
    summary.differences.push(...differences.slice(0, Math.max(0, listedMax - summary.differences.length)))
    // Leave half of the time to other work.
    if (done + 1 < ids.length) await pause(clock, Math.min(1000, clock.now() - startedAt))
  }
  onProgress?.({ done: ids.length, total: ids.length, current: null })
  return summary
}

/** Polls the leader until the rebuild is done, and retries while the leader is overloaded. */
async function rebuildOne(
  run: RebuildRun,
  aggregate: AggregateKey,
  onSequence: (sequence: number) => void,
): Promise<RebuiltSnapshot> {
  for (;;) {
    run.signal?.throwIfAborted()
    try {
      const step = await run.step(aggregate)
      if (step.type === 'done') return step.rebuilt
      onSequence(step.sequence)
    } catch (error) {
      if (!hasCode(error, 'OVERLOADED')) throw error
      await pause(run.clock, overloadedPauseMs)
    }
  }
}
