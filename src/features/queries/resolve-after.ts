// Turns the option `after` of a question into log positions.
import type { NodeApi } from '../../api/node-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Positions } from '../../core/history/position.ts'
import { checkPartitions, parseToken } from '../../core/history/token.ts'
import { showValue } from '../../core/text/format.ts'
import type { Feed } from '../../pubsub/feed.ts'
import { sharingNext, withHardDeadline } from '../../time/waiting.ts'

export interface ResolveAfterNeeds {
  readonly clock: Clock
  readonly partitions: number
  readonly heads: NodeApi['heads']
  readonly feed: Pick<Feed, 'expect'>
}

/**
 * Returns the positions that a read model must reach, and the time that is left to wait for it. Throws INVALID_ARGUMENT for
 * a bad position token, and UNAVAILABLE if `now` cannot be determined in time.
 */
export type ResolveAfter = (
  after: string,
  options: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
) => Promise<{ readonly after: Positions; readonly leftMs: number }>

export function createResolveAfter({ clock, partitions, heads, feed }: ResolveAfterNeeds): ResolveAfter {
  // Concurrent questions share one round of calls to the leaders.
  const sharedHeads = sharingNext(() => heads())

  return async (after, { timeoutMs, signal }) => {
    if (after !== 'now') {
      const positions = parseAfter(after, partitions)
      feed.expect?.(positions)
      return { after: positions, leftMs: timeoutMs }
    }
    const deadlineMs = clock.now() + timeoutMs
    const text = `after is "now", but the leaders of the partitions did not all confirm their positions within ${timeoutMs} ms. Retry, or leave out after to accept an older answer`
    const late = (): GlynError => new GlynError('UNAVAILABLE', text)
    const token = await withHardDeadline(clock, timeoutMs, () => sharedHeads(), { late, outer: signal })
    return { after: parseToken(token), leftMs: Math.max(1, Math.ceil(deadlineMs - clock.now())) }
  }
}

function parseAfter(token: string, partitions: number): Positions {
  if (typeof token !== 'string')
    throw new GlynError('INVALID_ARGUMENT', `after is ${showValue(token)}; allowed: now, or a position token`)
  return checkPartitions(parseToken(token), partitions)
}
