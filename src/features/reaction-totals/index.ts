// Lists handlers and process managers with their figures in the whole cluster. Each member knows only the partitions
// that it leads, so the node that is asked collects the reports of all members.
import { checkPositive } from '../../api/input/check-arguments.ts'
import type { ReadOptions } from '../../api/node-api.ts'
import type { ReactionTotal } from '../../api/readers/reaction-totals.ts'
import { activityProcess } from '../../readers/activity/activity-steps.ts'
import { type AskLeadersNeeds, createAskLeaders } from './ask-leaders.ts'
import { sumReaction } from './sum-reaction.ts'

/** A member that takes longer is reported as missing, however long the caller would wait. */
const answerMsMax = 2000

export interface ReactionTotalsNeeds extends AskLeadersNeeds {
  /** The number of refused commands per process, or null if it is unknown. */
  readonly refusedCounts: () => Promise<ReadonlyMap<string, number | null>>
}

type List = (options?: ReadOptions) => Promise<readonly ReactionTotal[]>

export function startReactionTotals(needs: ReactionTotalsNeeds): {
  readonly listHandlers: List
  readonly listProcesses: List
} {
  const askLeaders = createAskLeaders(needs)

  async function list(
    kind: ReactionTotal['kind'],
    { timeoutMs = answerMsMax, signal }: ReadOptions = {},
  ): Promise<readonly ReactionTotal[]> {
    const call = { timeoutMs: Math.min(checkPositive('timeoutMs', timeoutMs), answerMsMax), signal }
    const [{ shares, leaders }, refused] = await Promise.all([askLeaders(kind, call), needs.refusedCounts()])
    // During a deployment, members may know a renamed reaction by different names.
    const byOriginalName = Map.groupBy(shares, ({ status }) => status.formerly ?? status.name)
    const totals = [...byOriginalName].map(([formerly, ofOne]): ReactionTotal => {
      const total = sumReaction(ofOne, leaders)
      if (kind === 'handler' && total.isActivity !== true) return { ...total, refused: 0 }
      const list = kind === 'process' ? total.name : activityProcess(formerly)
      return { ...total, refused: refused.get(list) ?? null }
    })
    return totals.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  return {
    listHandlers: options => list('handler', options),
    listProcesses: options => list('process', options),
  }
}
