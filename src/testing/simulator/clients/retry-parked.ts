// Retries the parked events of queries on every node after healing. No event may remain parked.
import type { AnyQuery } from '../../../readers/query/define-query.ts'
import { parkedBy } from '../checks/event-watch.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'

const retryTimeoutMs = 30_000
const listedMax = 10_000

/** Resolves when all nodes have responded. Each problem is reported through `violated`. */
export async function retryParked(init: {
  readonly nodes: readonly SimulatedNode[]
  readonly queries: readonly AnyQuery[]
  readonly violated: (text: string) => void
  readonly record: (text: string) => void
}): Promise<void> {
  const parking = init.queries.filter(({ onError }) => onError === 'park')
  const retry = async (node: SimulatedNode, { name, copies }: AnyQuery): Promise<void> => {
    const { peerId, running } = node
    if (running === undefined || (copies !== undefined && node.database(name) === undefined)) return
    try {
      const { entries } = await running.api.queries.parked(name, {
        limit: listedMax,
        timeoutMs: retryTimeoutMs,
      })
      const listed = entries.reduce((sum, { events }) => sum + events.length, 0)
      const database = node.database(name)
      const stored = database === undefined ? 0 : [...parkedBy(database).values()].reduce((a, b) => a + b, 0)
      if (listed !== stored && entries.length < listedMax)
        init.violated(`query ${name} on ${peerId} has parked ${stored} events, and lists ${listed}`)
      const outcome = await running.api.queries.retryParked(
        name,
        { all: true },
        { timeoutMs: retryTimeoutMs },
      )
      const { handled, failed, counts } = outcome
      if (handled > 0) init.record(`${peerId} handles ${handled} parked entries of query ${name} again`)
      if (failed.length + counts.failed + counts.held === 0) return
      const why = failed[0]?.message ?? 'the reason is unknown'
      init.violated(
        `query ${name} on ${peerId} keeps ${counts.failed} + ${counts.held} parked entries: ${why}`,
      )
    } catch (error) {
      init.violated(`query ${name} on ${peerId} cannot retry its parked entries: ${String(error)}`)
    }
  }
  await Promise.all(init.nodes.flatMap(node => parking.map(query => retry(node, query))))
}
