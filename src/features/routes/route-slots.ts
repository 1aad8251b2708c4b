// Decides which request of a route gives up its slot when `maxConcurrent` is reached.
import type { RouteTransfer } from '../../api/http/routes-api.ts'

/** A request in progress. */
export interface Slot {
  readonly transfer: RouteTransfer | undefined
  /** The route has responded, and is still streaming the body. */
  isStreaming: boolean
  /** Set once the request has been cut. It is called when the route's code has ended. */
  handOver?: () => void
}

const stalledMsMin = 2000

/**
 * Returns the longest-stalled request, or else the newest transfer of an address that holds at least two more slots than
 * `group`. A request that only waits for the route's code is never chosen: cutting it would not end that code.
 */
export function findYielding(slots: ReadonlySet<Slot>, group: string): Slot | undefined {
  const counts = new Map<string | undefined, number>()
  const transfers: Slot[] = []
  let stalled: Slot | undefined
  let longestMs = stalledMsMin
  for (const slot of slots) {
    if (slot.handOver !== undefined) continue
    counts.set(slot.transfer?.group, (counts.get(slot.transfer?.group) ?? 0) + 1)
    const stalledMs = slot.transfer?.stalledMs()
    if (stalledMs !== undefined || slot.isStreaming) transfers.push(slot)
    if (stalledMs !== undefined && stalledMs > longestMs) [stalled, longestMs] = [slot, stalledMs]
  }
  const countOf = ({ transfer }: Slot): number => counts.get(transfer?.group) ?? 0
  const larger = transfers.filter(slot => countOf(slot) >= (counts.get(group) ?? 0) + 2)
  return stalled ?? larger.sort((a, b) => countOf(a) - countOf(b)).at(-1)
}
