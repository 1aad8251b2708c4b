// What a subscription to the one order of all events reads next, from wherever it begins: see `core/event-order.ts`.
import { GlynError } from '../core/errors.ts'
import type { Positions } from '../core/position.ts'
import type { StoredEvent } from '../core/record.ts'
import { orderOf } from '../core/token.ts'
import { unlessPassing } from '../pubsub/feed.ts'
import type { LiveTail } from '../pubsub/live-tail.ts'
import type { EventPage } from '../store/event-page.ts'
import { createOrderedReader } from '../store/ordered-reader.ts'
import type { EventOrder } from './parts/event-order.ts'

/** Events read at a time: a page has turns of many partitions. */
const pageEvents = 100

export interface OrderSource extends Pick<EventOrder, 'name' | 'readCuts' | 'findPassed'> {
  /** Data were forgotten: what was read before is not shown any more. Returns how to stop listening. */
  readonly onForgotten?: (listener: () => void) => () => void
  /** Of this order. */
  readonly tail?: LiveTail
}

/** Events that were read, and where the reader stands behind them. */
export interface ReadEvents {
  readonly events: readonly StoredEvent[]
  readonly after: Positions
  /** The order that the places are of: see `orderOf`. */
  readonly order: string
}

export interface OrderedPages {
  /** What there is behind these places now. It ends no later than at the first place that has everything through `end` before it. */
  pages(places: Positions, end: Positions | undefined): AsyncGenerator<ReadEvents, void, undefined>
  /** The reader is at a place of the order, and can share what comes with others. */
  isInOrder(): boolean
  close(): void
}

export function createOrderedPages(
  order: OrderSource,
  init: {
    /** The token that it begins at. Empty for the start. */
    readonly from: string
    readonly signal: AbortSignal
    readonly read: (
      partition: number,
      range: { readonly afterIndex: number; readonly limit: number },
    ) => Promise<EventPage>
    readonly giveWay: () => Promise<void>
    /** Something cannot be read now, and is tried again. */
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
  /** Where the reader is. */
  let at: Positions | undefined

  /** Undefined: it has to wait. */
  async function begin(places: Positions, name: string): Promise<Positions | undefined> {
    checkPlace(from, name)
    const passed = await unlessPassing(() => order.findPassed(places, { signal }), options)
    if (passed !== undefined) reader.move(places, passed)
    return passed === undefined ? undefined : places
  }

  return {
    async *pages(places, end) {
      // What keeps the order from beginning may last for an hour: whoever wants it is told.
      const name = await order.name()
      if (at === undefined) at = await begin(places, name)
      else if (at !== places) reader.move(places)
      if (at === undefined) return
      for (;;) {
        await init.giveWay()
        const page = await unlessPassing(() => reader.next({ limit: pageEvents, end }), options)
        if (page === undefined || signal.aborted) return
        at = page.after
        yield { ...page, order: name }
      }
    },
    isInOrder: () => at !== undefined && reader.isInOrder,
    close: () => stopListening?.(),
  }
}

/** Throws INVALID_ARGUMENT for a token that is a place of another order than the one with this name. */
export function checkPlace(token: string, name: string): void {
  const given = orderOf(token)
  if (given === '' || given === name) return
  const plain = token.slice(0, -given.length)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `the place ${token} is of an order of events that has ended: the cluster was restored or recovered since. Begin with start; or, if all ` +
      `that you had is still there, go on with ${plain}: what is behind it comes in the order of now`,
  )
}
