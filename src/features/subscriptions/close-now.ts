// Finds the end of `until: 'now'` in the causal order. The heads of the feed can include an effect without its cause.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { unavailableWaitMs } from '../../core/history/causal-order.ts'
import type { Positions } from '../../core/history/position.ts'
import { type ClosedHeads, reaches } from '../../pubsub/closed-heads.ts'
import { withDeadline } from '../../time/waiting.ts'
import { createWaker } from '../../time/waker.ts'
import { stallMsMax } from './catch-up-reader.ts'

/** Returns the leader's head, or the known one if no leader answers. */
export type AskLeader = (known: Positions, signal: AbortSignal) => Promise<Positions>

/**
 * Resolves with the first closed heads that cover `known`. A partition without a leader ends at what this node has, so that
 * an operator can read events without a quorum. If the node has never learned its head, the whole partition would be
 * missing, so it is awaited. A failure is returned, because nobody awaits it when `subscribe` is called.
 */
export async function closeNow(
  closedHeads: ClosedHeads,
  known: Positions,
  {
    clock,
    signal,
    askLeader,
  }: { readonly clock: Clock; readonly signal: AbortSignal; readonly askLeader?: AskLeader | undefined },
): Promise<Positions | GlynError> {
  const endMs = clock.now() + stallMsMax
  // A closing round tells a lagging node the heads of the leaders, but a single partition has no rounds.
  const heads =
    known.size === 1 && askLeader !== undefined
      ? await withDeadline(clock, unavailableWaitMs, late => askLeader(known, late), signal)
      : known
  const waker = createWaker(signal, clock)
  const stopListening = closedHeads.onAdvance(waker.wake)
  const unknown = (): readonly number[] =>
    closedHeads.leftOut().filter(partition => (closedHeads.heads().get(partition) ?? 0) === 0)
  try {
    while (!signal.aborted && clock.now() < endMs) {
      closedHeads.request()
      const closed = closedHeads.heads()
      if (closed.size >= heads.size && reaches(closed, heads) && unknown().length === 0) return closed
      await waker.next(endMs - clock.now())
    }
    const partitions = unknown()
    if (partitions.length > 0)
      return new GlynError(
        'UNAVAILABLE',
        `this node could not find out where partition ${partitions.join(', ')} ends. Try again later, or ask a node that has a replica`,
        { details: { partitions } },
      )
    return new GlynError(
      'UNAVAILABLE',
      'this node could not find out which events precede now. Try again later, or set the order to partition',
    )
  } finally {
    stopListening()
    waker.close()
  }
}
