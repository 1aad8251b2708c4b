// Lists the instances of a process manager in the whole cluster, page by page in the order of their ids.

import { isIndexingRuns, runStatuses } from '../../api/readers/processes-api.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import { type CallOptions, isUnsupportedMethod, type MemberCalls } from '../../cluster/member-calls.ts'
import type { Random } from '../../core/clock.ts'
import { GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import { formatIds } from '../../core/text/format.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import { byBytes } from '../../store/key-order.ts'
import { retrying } from '../../time/waiting.ts'
import {
  type InstancePage,
  idsPerPage,
  type LocalInstancesNeeds,
  type PageRequest,
  readHeads,
  readLocalPage,
} from './local-instances.ts'
import type { UseRunIndex } from './run-indexes.ts'
import { statusOf } from './run-position.ts'

const backoff = { backoffMsMin: 50, backoffMsMax: 500 }

export interface InstancePagesNeeds extends LocalInstancesNeeds {
  readonly members: MemberCalls
  readonly random: Random
  readonly state: () => ClusterState
  readonly table: Pick<LeaderTable, 'leaderOf'>
  readonly dataPartitions: () => readonly number[]
}

type PageOptions = CallOptions & Omit<PageRequest, 'process'>
type InPartitions<Request> = Request & { readonly partitions: readonly number[] }

/** Takes the original name. Throws UNAVAILABLE unless every partition's leader answers in time. */
export type ReadPage = (process: string, options: PageOptions) => Promise<InstancePage>

export function createInstancePages(needs: InstancePagesNeeds, useIndex: UseRunIndex): ReadPage {
  const ask = createAskLeaders<PageRequest, InstancePage>(needs, 'processes.instances', async request => {
    const heads = await readHeads(needs, request.partitions)
    const { status = null, runStatus, step } = request.filter ?? {}
    if (request.isWorkflow !== true || (status ?? runStatus ?? step) === undefined)
      return await readLocalPage(needs, request, { heads })
    const statuses = runStatuses.filter(
      one => one === (runStatus ?? one) && (status === null || statusOf(one) === status),
    )
    const type = instanceType(request.process)
    const indexed = await useIndex(request.process, heads, (table, reached) => ({
      heads: new Map(reached),
      candidates: table
        .select({ statuses, step }, request.after ?? '', idsPerPage)
        .map(run => ({ ...run, type })),
    })).catch(ignoreGlynError)
    // The index only saves work, so a page does without it while it is filled, or after an error that it has logged.
    return await readLocalPage(needs, request, indexed ?? { heads })
  })

  return async (process, { timeoutMs, signal, ...request }) =>
    mergePages(await ask({ process, ...request }, { timeoutMs, signal }))
}

function ignoreGlynError(error: unknown): undefined {
  if (!isGlynError(error)) throw error
}

/** Serves a method. The returned function calls it on each leader, and throws UNAVAILABLE unless all answer in time. */
export function createAskLeaders<Request, Answer>(
  needs: InstancePagesNeeds,
  method: string,
  handle: (request: InPartitions<Request>) => Promise<Answer>,
): (request: Request, options: CallOptions) => Promise<readonly Answer[]> {
  const { clock, random, table } = needs
  const ofMember = needs.members.method(method, 'closed-in-outage', handle)

  async function askLeader(peerId: string | null, request: InPartitions<Request>, call: CallOptions) {
    const { partitions } = request
    const which = `${partitions.length === 1 ? 'partition' : 'partitions'} ${formatIds(partitions)}`
    const unavailable = (why: string, cause?: unknown): GlynError =>
      new GlynError('UNAVAILABLE', `the instances in ${which} cannot be read: ${why}`, { cause })
    if (peerId === null) throw unavailable('there is no leader')
    try {
      return await ofMember.on(peerId, request, call)
    } catch (error) {
      if (isIndexingRuns(error)) throw error
      const name = needs.state().nodes.get(peerId)?.name ?? peerId
      if (isUnsupportedMethod(error, method)) throw unavailable(`${name} is starting`, error)
      if (hasCode(error, 'PEER_UNREACHABLE', 'TIMEOUT')) throw unavailable(`${name} does not answer`, error)
      if (isGlynError(error) && error.retryable) throw unavailable(`${name}: ${error.message}`, error)
      throw error
    }
  }

  function askLeaders(request: Request, call: CallOptions): Promise<readonly Answer[]> {
    const byLeader = Map.groupBy(needs.dataPartitions(), partition => table.leaderOf(partition).leader)
    return Promise.all(
      [...byLeader].map(([peerId, partitions]) => askLeader(peerId, { ...request, partitions }, call)),
    )
  }

  return async (request, options) => {
    let before: GlynError | undefined
    try {
      return await retrying(({ timeoutMs }) => askLeaders(request, { ...options, timeoutMs }), {
        clock,
        random,
        backoff,
        timeoutMs: options.timeoutMs,
        signal: options.signal,
        // An upgrade takes longer than any deadline.
        mayRetry: error => error.retryable && !isUnsupportedMethod(error.cause, method),
        onRetry(error) {
          before = error
        },
      })
    } catch (error) {
      // The deadline may cut off the last attempt, while the leader waits for its index.
      throw isGlynError(error) && hasCode(error.cause, 'TIMEOUT') && isIndexingRuns(before) ? before : error
    }
  }
}

/** The leaders' pages end at different ids. The merged page ends at the lowest, and the rest is read again with the next. */
function mergePages(pages: readonly InstancePage[]): InstancePage {
  const [next = null] = pages.flatMap(page => page.next ?? []).sort(byBytes)
  const instances = pages.flatMap(page => page.instances)
  return { instances: instances.filter(({ id }) => next === null || byBytes(id, next) <= 0), next }
}
