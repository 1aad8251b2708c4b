// Counts all runs of a workflow, from the indexes of the partitions' leaders.
import { type InstanceCounts, runStatuses, type StepCount } from '../../api/readers/processes-api.ts'
import type { CallOptions } from '../../cluster/member-calls.ts'
import { GlynError } from '../../core/errors.ts'
import { byBytes } from '../../store/key-order.ts'
import { createAskLeaders, type InstancePagesNeeds } from './instance-pages.ts'
import { readHeads } from './local-instances.ts'
import type { UseRunIndex } from './run-indexes.ts'
import { countedStepsMax, type LocalRunCounts, noRuns } from './run-table.ts'

interface CountRequest {
  /** The original name. */
  readonly process: string
  /** Defaults to the leader's most common steps. */
  readonly steps?: readonly string[]
}

/** Takes the original name. Throws UNAVAILABLE unless every partition's leader has its index in time. */
export type CountRuns = (
  process: string,
  options: CallOptions,
) => Promise<Required<Pick<InstanceCounts, 'versions' | 'ended' | 'runs'>>>

export function createRunCounts(needs: InstancePagesNeeds, useIndex: UseRunIndex): CountRuns {
  const ask = createAskLeaders<CountRequest, LocalRunCounts>(needs, 'processes.runCounts', async request => {
    const heads = await readHeads(needs, request.partitions)
    const counts = await useIndex(request.process, heads, table => table.counts(request.steps))
    if (counts !== undefined) return counts
    const text =
      'counting is under way, because a leader is still indexing the runs; try again in a few seconds'
    throw new GlynError('UNAVAILABLE', text, { details: { isIndexing: true } })
  })

  return async (process, options) => {
    const untilMs = needs.clock.now() + options.timeoutMs
    let parts = await ask({ process }, options)
    const common = sumSteps(parts)
    // A leader with more steps may have left out its share of one that is common on the others.
    if (parts.length > 1 && parts.some(({ steps }) => steps.length > countedStepsMax)) {
      const steps = common.slice(0, countedStepsMax).map(({ step }) => step)
      const timeoutMs = Math.max(1, Math.ceil(untilMs - needs.clock.now()))
      parts = await ask({ process, steps }, { ...options, timeoutMs })
    }
    const statuses = noRuns()
    for (const part of parts) for (const status of runStatuses) statuses[status] += part.statuses[status]
    const steps = sumSteps(parts).slice(0, countedStepsMax)
    return {
      versions: sumVersions(parts),
      ended: statuses.finished + statuses.failed + statuses.ended,
      runs: { statuses, steps, hasMoreSteps: common.length > countedStepsMax },
    }
  }
}

/** The most common step comes first. */
function sumSteps(parts: readonly LocalRunCounts[]): StepCount[] {
  const sums = new Map<string, StepCount>()
  for (const { step, runs, failing } of parts.flatMap(({ steps }) => steps)) {
    const sum = sums.get(step) ?? { runs: 0, failing: 0 }
    sums.set(step, { step, runs: sum.runs + runs, failing: sum.failing + failing })
  }
  return [...sums.values()].sort((a, b) => b.runs - a.runs || byBytes(a.step, b.step))
}

function sumVersions(parts: readonly LocalRunCounts[]): InstanceCounts['versions'] {
  const sums = new Map<number, number>()
  for (const [version, runs] of parts.flatMap(({ versions }) => Object.entries(versions)))
    if (runs > 0) sums.set(Number(version), (sums.get(Number(version)) ?? 0) + runs)
  return [...sums].sort(([a], [b]) => a - b).map(([version, instances]) => ({ version, instances }))
}
