// Lists the instances of a process manager in the whole cluster, page by page in the order of their ids.

import type { ClusterState } from '../../cluster/cluster-state.ts'
import { type CallOptions, isUnsupportedMethod, type MemberCalls } from '../../cluster/member-calls.ts'
import type { Random } from '../../core/clock.ts'
import { GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import { formatIds } from '../../core/text/format.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import { byBytes } from '../../store/key-order.ts'
import { retrying } from '../../time/waiting.ts'
import {
  type InstancePage,
  type LocalInstancesNeeds,
  type PageRequest,
  readLocalPage,
} from './local-instances.ts'

const method = 'processes.instances'
const backoff = { backoffMsMin: 50, backoffMsMax: 500 }

export interface InstancePagesNeeds extends LocalInstancesNeeds {
  readonly members: MemberCalls
  readonly random: Random
  readonly state: () => ClusterState
  readonly table: Pick<LeaderTable, 'leaderOf'>
  readonly dataPartitions: () => readonly number[]
}

type PageOptions = CallOptions & Pick<PageRequest, 'after' | 'filter'>

/** Takes the original name. Throws UNAVAILABLE unless every partition's leader answers in time. */
export type ReadPage = (process: string, options: PageOptions) => Promise<InstancePage>

export function createInstancePages(needs: InstancePagesNeeds): ReadPage {
  const { clock, random, table } = needs
  const pageOfMember = needs.members.method(method, 'closed-in-outage', (request: PageRequest) =>
    readLocalPage(needs, request),
  )

  async function askLeader(
    peerId: string | null,
    request: PageRequest,
    call: CallOptions,
  ): Promise<InstancePage> {
    const { partitions } = request
    const which = `${partitions.length === 1 ? 'partition' : 'partitions'} ${formatIds(partitions)}`
    const unavailable = (why: string, cause?: unknown): GlynError =>
      new GlynError('UNAVAILABLE', `the instances in ${which} cannot be read: ${why}`, { cause })
    if (peerId === null) throw unavailable('there is no leader')
    try {
      return await pageOfMember.on(peerId, request, call)
    } catch (error) {
      const name = needs.state().nodes.get(peerId)?.name ?? peerId
      if (isUnsupportedMethod(error, method)) throw unavailable(`${name} is starting`, error)
      if (hasCode(error, 'PEER_UNREACHABLE', 'TIMEOUT')) throw unavailable(`${name} does not answer`, error)
      if (isGlynError(error) && error.retryable) throw unavailable(`${name}: ${error.message}`, error)
      throw error
    }
  }

  async function askLeaders(process: string, { after, filter, ...call }: PageOptions): Promise<InstancePage> {
    const byLeader = Map.groupBy(needs.dataPartitions(), partition => table.leaderOf(partition).leader)
    const pages = [...byLeader].map(([peerId, partitions]) =>
      askLeader(peerId, { process, partitions, after, ...(filter && { filter }) }, call),
    )
    return mergePages(await Promise.all(pages))
  }

  return (process, options) =>
    retrying(({ timeoutMs }) => askLeaders(process, { ...options, timeoutMs }), {
      clock,
      random,
      backoff,
      timeoutMs: options.timeoutMs,
      signal: options.signal,
      // An upgrade takes longer than any deadline.
      mayRetry: error => error.retryable && !isUnsupportedMethod(error.cause, method),
    })
}

/** The leaders' pages end at different ids. The merged page ends at the lowest, and the rest is read again with the next. */
function mergePages(pages: readonly InstancePage[]): InstancePage {
  const [next = null] = pages.flatMap(page => page.next ?? []).sort(byBytes)
  const instances = pages.flatMap(page => page.instances)
  return { instances: instances.filter(({ id }) => next === null || byBytes(id, next) <= 0), next }
}
