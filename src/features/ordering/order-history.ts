// Below `levelForStamps`, orders the events from before the global order was enabled. The result becomes the first cut.
import type { Clock } from '../../core/clock.ts'
import { orderByTime, type Reach, type Stretch } from '../../core/history/event-order.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { EventPage } from '../../store/event-page.ts'
import { scanPages } from '../../store/scan-pages.ts'

/** The history is ordered in at most this many pieces, all in one entry. */
const piecesMax = 10_000
const pageEvents = 200

export interface OrderHistoryNeeds {
  readonly clock: Clock
  readonly feed: Pick<Feed, 'heads' | 'read'>
}

/** Returns the reaches that interleave the committed entries of all partitions by time. */
export async function orderHistory(needs: OrderHistoryNeeds, signal: AbortSignal): Promise<readonly Reach[]> {
  const { clock, feed } = needs
  const heads = feed.heads()
  const entries = [...heads.values()].reduce((sum, index) => sum + index, 0)
  const size = Math.ceil(entries / piecesMax)
  const stretches: Stretch[] = []
  for (const [partition, head] of heads)
    for await (const stretch of readStretches(needs, { partition, head, size }, signal))
      stretches.push(stretch)
  return orderByTime(stretches, clock.wallTime())
}

/** Yields stretches of `size` entries or slightly more. If `size` is 1, each command gets its own stretch. */
async function* readStretches(
  { clock, feed }: OrderHistoryNeeds,
  { partition, head, size }: { readonly partition: number; readonly head: number; readonly size: number },
  signal: AbortSignal,
): AsyncGenerator<Stretch> {
  const limit = size > 1 ? 1 : pageEvents
  const read = async (afterIndex: number): Promise<EventPage> => {
    // With a filter, other nodes send a few entries instead of a megabyte.
    const page = await feed.read(partition, { afterIndex, limit, filter: {} }, { signal })
    return {
      // Keep one event per entry.
      events: page.events.filter(({ index }, at, all) => index <= head && index !== all[at - 1]?.index),
      throughIndex: Math.min(head, Math.max(page.throughIndex, afterIndex + size)),
    }
  }
  const scan = { partition, afterIndex: 0, throughIndex: head, clock, signal }
  for await (const { events, throughIndex } of scanPages(read, scan)) {
    for (const { index, timeMs } of size > 1 ? [] : events) yield { partition, throughIndex: index, timeMs }
    if (size > 1 || events.at(-1)?.index !== throughIndex)
      yield { partition, throughIndex, timeMs: events.at(-1)?.timeMs ?? null }
  }
}
