// The API for snapshots and aggregate statistics. Requests are routed to the aggregate's leader, as commands are.

import { checkPositive } from '../../api/input/check-arguments.ts'
import type { InspectionApi, InspectOptions } from '../../api/status/inspection.ts'
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberContacts } from '../../cluster/fitness/member-contacts.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { checkAggregateKey } from '../../core/aggregate/names.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { ReadBudget } from '../../time/read-budget.ts'
import type { AggregateInspector } from './aggregate-inspector.ts'
import { rebuildAll } from './rebuild-all.ts'
import type { SnapshotRebuilder } from './snapshot-rebuilder.ts'

const timeoutMsDefault = 10_000
const listTimeoutMs = 5000

export interface InspectionInit {
  readonly members: MemberCalls
  readonly memberContacts: Pick<MemberContacts, 'isThere'>
  readonly clock: Clock
  readonly readBudget: ReadBudget
  readonly inspector: AggregateInspector
  readonly rebuilder: SnapshotRebuilder
  readonly state: () => ClusterState
  readonly partitionOf: (aggregate: AggregateKey) => number
}

interface AggregateRequest {
  readonly aggregate: AggregateKey
}

interface ListRequest {
  readonly type: string
  readonly after: string | null
}

type ListPage = ReturnType<AggregateInspector['list']>

export function createInspectionApi(init: InspectionInit): InspectionApi {
  const { clock, inspector, rebuilder } = init
  const snapshot = leaderMethod(init, 'aggregate.snapshot', inspector.snapshot)
  const stats = leaderMethod(init, 'aggregate.stats', inspector.stats)
  const rebuildStep = leaderMethod(init, 'aggregate.rebuild-snapshot', rebuilder.step)
  const list = init.members.method(
    'aggregate.list-led',
    'closed-in-outage',
    async ({ type, after }: ListRequest) => {
      await init.readBudget.nextPage('awaited')
      return inspector.list(type, after)
    },
  )

  /**
   * Collects the sorted ids of the aggregates that each node leads. An aggregate whose leader changes during the
   * listing may be missing.
   */
  async function listAll(type: string, signal: AbortSignal | undefined): Promise<readonly string[]> {
    const ids = new Set<string>()
    for (const { peerId, name } of members(init.state())) {
      if (!init.memberContacts.isThere(peerId)) continue
      let after: string | null = null
      do {
        signal?.throwIfAborted()
        const page: ListPage = await listOn(peerId, name, { type, after })
        for (const id of page.ids) ids.add(id)
        after = page.next
      } while (after !== null)
    }
    return [...ids].sort()
  }

  async function listOn(peerId: string, name: string, request: ListRequest): Promise<ListPage> {
    try {
      return await list.on(peerId, request, { timeoutMs: listTimeoutMs })
    } catch (cause) {
      if (peerId === init.members.self) throw cause
      const message = `node ${name} (${peerId}) did not list the aggregates that it leads: ${messageOf(cause)}`
      throw new GlynError('UNAVAILABLE', message, { cause })
    }
  }

  return {
    latestSnapshot: (type, id, options) => snapshot({ type, id }, options),
    aggregateStats: (type, id, options) => stats({ type, id }, options),
    async rebuildSnapshots(type, options = {}) {
      const { id, signal } = options
      // Validate the type before listing anything.
      checkAggregateKey({ type, id: id ?? 'any' })
      rebuilder.check(type)
      const ids = id === undefined ? await listAll(type, signal) : [id]
      return await rebuildAll({
        ...options,
        clock,
        type,
        ids,
        step: aggregate => rebuildStep(aggregate, signal === undefined ? {} : { signal }),
      })
    },
  }
}

/** Serves a method on the leaders of aggregates, and returns the function that calls it. */
function leaderMethod<Output>(
  init: InspectionInit,
  name: string,
  handle: (partition: number, aggregate: AggregateKey) => Promise<Output>,
): (aggregate: AggregateKey, options?: InspectOptions) => Promise<Output> {
  function partitionOf({ aggregate }: AggregateRequest): number {
    checkAggregateKey(aggregate)
    return init.partitionOf(aggregate)
  }
  const method = init.members.method(
    name,
    'closed-in-outage',
    ({ aggregate }: AggregateRequest) => handle(init.partitionOf(aggregate), aggregate),
    { partitionOf },
  )
  return async (aggregate, { timeoutMs, signal } = {}) =>
    await method.onLeader(
      partitionOf({ aggregate }),
      { aggregate },
      {
        timeoutMs: checkPositive('timeoutMs', timeoutMs ?? timeoutMsDefault),
        signal,
      },
    )
}
