// Reads pages for a subscription in the global order, from any starting position. See `event-order.ts` in the core.
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import { orderOf } from '../../core/history/token.ts'
import { unlessTransient } from '../../pubsub/feed.ts'
import type { LiveTail } from '../../pubsub/live-tail.ts'
import type { EventPage } from '../../store/event-page.ts'
import { createOrderedReader } from '../../store/ordered-reader.ts'
import type { EventOrder } from './event-order.ts'

/** The page size. A page interleaves many partitions. */
const pageEvents = 100

export interface OrderSource extends Pick<EventOrder, 'name' | 'readCuts' | 'findPassed'> {
  /**
   * Notifies the listener when a subject is forgotten, so that it discards its read-ahead. Returns an unsubscribe
   * function.
   */
  readonly onForgotten?: (listener: () => void) => () => void
  /** The live tail of this order. */
  readonly tail?: LiveTail
}

/** A page of events and the reader's positions after it. */
export interface ReadEvents {
  readonly events: readonly StoredEvent[]
  readonly after: Positions
  /** The order that the positions belong to. See `orderOf`. */
  readonly order: string
}

export interface OrderedPages {
  /**
   * Yields the pages now available after these positions. Stops at the latest at the first position that covers `end`.
   */
  pages(positions: Positions, end: Positions | undefined): AsyncGenerator<ReadEvents, void, undefined>
  /** Whether the reader's position lies on the global order, so that it can share the live tail. */
  isInOrder(): boolean
  close(): void
}

export function createOrderedPages(
  order: OrderSource,
  init: {
    /** The starting token. It is empty for the start of the log. */
    readonly from: string
    /** Earlier clusters whose token is known to be valid here, provided that the restore has kept their order. */
    readonly formerClusters: readonly string[]
    readonly signal: AbortSignal
    readonly read: (
      partition: number,
      range: { readonly afterIndex: number; readonly limit: number },
    ) => Promise<EventPage>
    readonly yieldTurn: () => Promise<void>
    /** Called when a read fails and will be retried. */
    readonly onFailure: (error: unknown) => void
  },
): OrderedPages {
  const { from, signal, onFailure } = init
  const reader = createOrderedReader({
    read: init.read,
    readCuts: afterIndex => order.readCuts(afterIndex, { signal }),
  })
  const stopListening = order.onForgotten?.(reader.forget)
  const options = { signal, onFailure }
  /** The reader's current positions. */
  let at: Positions | undefined

  /** Returns undefined if the reader has to wait. */
  async function begin(positions: Positions, name: string): Promise<Positions | undefined> {
    const formerNames = await Promise.all(init.formerClusters.map(clusterId => order.name(clusterId)))
    if (!formerNames.includes(orderOf(from))) checkTokenOrder(from, name)
    const passed = await unlessTransient(() => order.findPassed(positions, { signal }), options)
    if (passed !== undefined) reader.move(positions, passed)
    return passed === undefined ? undefined : positions
  }

  return {
    async *pages(positions, end) {
      // The order may be unable to start for an hour, so the error goes to the subscriber.
      const name = await order.name()
      if (at === undefined) at = await begin(positions, name)
      else if (at !== positions) reader.move(positions)
      if (at === undefined) return
      for (;;) {
        await init.yieldTurn()
        const page = await unlessTransient(() => reader.next({ limit: pageEvents, end }), options)
        if (page === undefined || signal.aborted) return
        at = page.after
        yield { ...page, order: name }
      }
    },
    isInOrder: () => at !== undefined && reader.isInOrder,
    close: () => stopListening?.(),
  }
}

/** Throws INVALID_ARGUMENT if the token belongs to an order other than the named one. */
export function checkTokenOrder(token: string, name: string): void {
  const tokenOrder = orderOf(token)
  if (tokenOrder === '' || tokenOrder === name) return
  const plain = token.slice(0, -tokenOrder.length)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `the position token ${token} belongs to a global order that ended when the cluster was restored or ` +
      'recovered. Begin with start. If the cluster was not regrouped, and still has every event that you processed, you can ' +
      `instead continue with ${plain}, and receive the later events in the new order`,
  )
}
