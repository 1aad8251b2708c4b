// Finds the end of `until: 'now'` in the causal order. The heads of the feed can include an effect without its cause.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { formatIds } from '../../core/format.ts'
import type { Positions } from '../../core/position.ts'
import { type ClosedHeads, reaches } from '../../pubsub/closed-heads.ts'
import { createWaker } from '../../time/waker.ts'
import { stallMsMax } from './catch-up-reader.ts'

const retryMs = 250

/**
 * Resolves with the first closed heads that cover `heads` and omit no partition. It returns its failure, because it
 * starts with the call of `subscribe`, when nobody awaits it yet.
 */
export async function closeNow(
  closedHeads: ClosedHeads,
  heads: Positions,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<Positions | GlynError> {
  const endMs = clock.now() + stallMsMax
  const waker = createWaker(signal, clock)
  const stopListening = closedHeads.onAdvance(waker.wake)
  try {
    while (!signal.aborted && clock.now() < endMs) {
      closedHeads.request()
      if (closedHeads.leftOut().length === 0 && reaches(closedHeads.heads(), heads))
        return closedHeads.heads()
      await waker.next(retryMs)
    }
    const partitions = closedHeads.leftOut()
    const which = partitions.length === 0 ? 'a partition' : `partition ${formatIds(partitions)}`
    return new GlynError(
      'UNAVAILABLE',
      `this node cannot reach a leader of ${which}, so the events up to now may lack a cause. Try again later, or set the order to partition to read the events that this node has`,
      { details: { partitions } },
    )
  } finally {
    stopListening()
    waker.close()
  }
}
