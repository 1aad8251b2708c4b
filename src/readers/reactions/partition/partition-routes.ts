// Subscribes the readers of one leadership to the node's event router. The router follows the log, but these readers may
// see only what their leadership has announced as committed, which is less while a restore point holds the partition.
import { invariant } from '../../../core/assert.ts'
import type { Clock } from '../../../core/clock.ts'
import type { Delivery, EventRouter } from '../../../pubsub/event-router.ts'
import type { EventKind } from '../../../pubsub/kind-table.ts'
import { oncePerTurn } from '../../../time/waiting.ts'

/** `events` are all that a reader wants with `afterIndex` < index <= `throughIndex`. */
export type RoutedRange = Pick<Delivery, 'afterIndex' | 'throughIndex' | 'events'>

export interface PartitionRouteReader {
  /** The result is cached until the aggregates are reloaded, or a reader of the partition subscribes or leaves. */
  wants(kind: EventKind): boolean
  /** Never receives uncommitted entries. A reader that is not at `afterIndex`, or has no room, reads the log instead. */
  deliver(range: RoutedRange): void
}

export interface PartitionRoute {
  /** The committed index up to which the log may hold events for the reader. */
  dueIndex(): number
  /** Returns how far a reader that is done up to `index` is really done, because it wants nothing in between. */
  skip(index: number): number
  /** Ends the deliveries. `dueIndex` then stays as it is, and `skip` returns its argument. */
  close(): void
}

export interface PartitionRoutes {
  /** The reader must read the log up to `dueIndex` itself. */
  subscribe(reader: PartitionRouteReader): PartitionRoute
  /** Called after the commit index has changed. It wakes only the readers whose events were routed ahead of it. */
  committed(): void
}

interface Subscription {
  readonly reader: PartitionRouteReader
  /** Invariant: the reader wants no event between this index and the end of the routed range. */
  dueIndex: number
}

export function createPartitionRoutes(init: {
  readonly router: Pick<EventRouter, 'subscribe' | 'endOf'>
  readonly clock: Pick<Clock, 'soon'>
  readonly partition: number
  readonly commitIndex: () => number
  /** Closes all routes. */
  readonly signal: AbortSignal
}): PartitionRoutes {
  const { router, partition, commitIndex, signal } = init
  const open = new Set<PartitionRoute>()
  /** The subscriptions whose `dueIndex` was beyond the commit index when they were last checked. */
  const ahead = new Set<Subscription>()

  signal.addEventListener('abort', () => {
    for (const route of open) route.close()
  })

  function deliver(subscription: Subscription, delivery: Delivery): void {
    invariant(delivery.partition === partition, 'a route receives only its own partition')
    subscription.dueIndex = Math.max(subscription.dueIndex, delivery.throughIndex)
    if (delivery.throughIndex <= commitIndex()) subscription.reader.deliver(delivery)
    else {
      ahead.add(subscription)
      wake(subscription)
    }
  }

  /** An empty range at the end makes the reader read the log up to there. */
  function wake({ reader, dueIndex }: Subscription): void {
    const index = Math.min(dueIndex, commitIndex())
    reader.deliver({ afterIndex: index, throughIndex: index, events: [] })
  }

  // Reactions must not run within the turn of the Raft loop that reports a commit.
  const wakeAheadSoon = oncePerTurn(init.clock, () => {
    for (const subscription of ahead) {
      if (subscription.dueIndex <= commitIndex()) ahead.delete(subscription)
      wake(subscription)
    }
  })

  return {
    subscribe(reader) {
      const subscription: Subscription = { reader, dueIndex: commitIndex() }
      const routed = router.subscribe({
        partition,
        wants: kind => reader.wants(kind),
        deliver: delivery => deliver(subscription, delivery),
      })
      subscription.dueIndex = Math.max(subscription.dueIndex, router.endOf(partition).throughIndex)
      if (subscription.dueIndex > commitIndex()) ahead.add(subscription)
      const route: PartitionRoute = {
        dueIndex: () => Math.min(subscription.dueIndex, commitIndex()),
        skip: index => Math.max(index, Math.min(routed.skip(partition, index), commitIndex())),
        close() {
          open.delete(route)
          ahead.delete(subscription)
          routed.close()
        },
      }
      open.add(route)
      if (signal.aborted) route.close()
      return route
    },
    committed() {
      if (ahead.size > 0) wakeAheadSoon()
    },
  }
}
