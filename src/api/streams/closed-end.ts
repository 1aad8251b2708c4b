// Fixes the end of a stream in the default order, for a reader that needs that end as a position token.
import type { SubscriptionFilter } from '../../core/events/event-filter.ts'
import type { NodeApi } from '../node-api.ts'

/**
 * Returns a token that covers `after` and all that the node knows to be committed, and no effect without its cause. The
 * heads of the partitions are no such token, because they are read at different moments.
 */
export async function closedEnd(
  node: Pick<NodeApi, 'subscribe'>,
  {
    after,
    ...options
  }: { readonly after?: string; readonly filter?: SubscriptionFilter; readonly signal: AbortSignal },
): Promise<string> {
  async function skip(from: string, until: string): Promise<string> {
    const events = node.subscribe({ ...options, from, until })
    for await (const _event of events);
    options.signal.throwIfAborted()
    return events.token()
  }
  const reached = after === undefined || after === '' ? '' : await skip('now', after)
  return await skip(reached || 'now', 'now')
}
