// Counts the calls that a route makes, for the dashboard's map.
import type { PairCounts } from '../../core/meters/timings.ts'
import type { CalledNode } from './route-calls.ts'

/**
 * Counts under `<route> <method> <aggregate type or query>`. A call that throws is not counted, because a visitor may have
 * invented its name.
 */
export function countCalls(node: CalledNode, route: string, counts: PairCounts): CalledNode {
  async function counted<Result>(what: string, call: Promise<Result>): Promise<Result> {
    const result = await call
    counts.add(route, what)
    return result
  }
  return {
    execute: (...call) => counted(`execute ${call[0]}`, node.execute(...call)),
    loadAggregate: (...call) => counted(`load ${call[0]}`, node.loadAggregate(...call)),
    queryJson: (...call) => counted(`query ${call[0]}`, node.queryJson(...call)),
  }
}
