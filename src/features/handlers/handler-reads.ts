// Answers `load` and `query` for the code of handlers and activities.
import { callTimeoutMs } from '../../api/glyn-node.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Read } from '../../readers/handler/read-context.ts'
import { sharingNext, withDeadline } from '../../time/waiting.ts'

export interface HandlerReadsNeeds {
  readonly clock: Clock
  readonly node: Pick<NodeApi, 'loadAggregate' | 'query' | 'heads'> & {
    readonly queries: Pick<NodeApi['queries'], 'parked'>
  }
}

export function createHandlerReads({ clock, node }: HandlerReadsNeeds): Read {
  // Concurrent calls share one request to the leaders.
  const heads = sharingNext(() => withDeadline(clock, callTimeoutMs, signal => node.heads({ signal })))

  return async request => {
    if (request.type === 'load') return await node.loadAggregate(request.aggregate.type, request.aggregate.id)
    const { name, question, parameters } = request
    const answer = await node.query(name, question, parameters, { after: await heads() })
    // The check follows the answer, because the query may park an entry while it catches up.
    const { entries } = await node.queries.parked(name, { limit: 1 })
    if (entries.length === 0) return answer
    throw new GlynError(
      'QUERY_FAILED',
      `query ${name} has parked entries, so its answer may be incomplete; see glyn-node queries parked ${name}, then retry or drop them`,
    )
  }
}
