// Implements the node API for the whole log: subscriptions, heads and backups. All of them end when the node closes.
import type { NodeApi } from '../../api/node-api.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { partsLevel } from '../../core/event-cursor.ts'
import type { SubscriptionFilter } from '../../core/event-filter.ts'
import { noOrder } from '../../core/event-order.ts'
import { showValue } from '../../core/format.ts'
import { formatToken, packedLevel } from '../../core/token.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { Feed } from '../../pubsub/feed.ts'
import { createLiveTail, type LiveTail } from '../../pubsub/live-tail.ts'
import { createTurns } from '../../pubsub/turns.ts'
import { decryptingFeed } from '../../readers/decrypt-events.ts'
import { upcastingFeed } from '../../readers/upcast-events.ts'
import { readHeads, writeBackup } from '../backup/write-backup.ts'
import type { OrderSource } from '../ordering/ordered-pages.ts'
import { checkExport, refusingOverlap } from '../retention/deletion-overlap.ts'
import { backupFrom, type RunningCopies } from '../retention/running-copies.ts'
import { subscribeToFeed } from './subscription.ts'

export type LogApi = Pick<NodeApi, 'subscribe' | 'heads' | 'backup'>

export function createLogApi(init: {
  readonly parts: Pick<
    NodeParts,
    | 'feed'
    | 'host'
    | 'erasure'
    | 'upcaster'
    | 'logCopy'
    | 'restorePoints'
    | 'dataPartitions'
    | 'partitionOf'
    | 'order'
    | 'state'
  >
  readonly clock: Clock
  readonly settings: ClusterSettings
  /** The location of the shared store, or null if the nodes store the events. */
  readonly sharedLocation: string | null
  /** The filters of the active subscriptions. */
  readonly followed: Set<SubscriptionFilter>
  readonly copies?: RunningCopies
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}): LogApi {
  const { parts, clock, settings, sharedLocation: sharedStoreLocation, closed } = init
  const untilClosed = (signal: AbortSignal | undefined): AbortSignal =>
    signal === undefined ? closed : AbortSignal.any([closed, signal])

  /** All readers of this node share one time budget. */
  const turns = createTurns(clock, () => parts.host.pendingCount() > 0)
  const isPacked = (): boolean => parts.state().level >= packedLevel
  const hasParts = (): boolean => parts.state().level >= partsLevel
  const shareFeed = (feed: Feed) => ({
    feed,
    options: {
      clock,
      turns,
      isPacked,
      hasParts,
      renamed: parts.upcaster.renamed,
      tail: createLiveTail({ feed, clock, turns, isPacked, hasParts }),
    },
    /** The tail for subscriptions in the global order. */
    ordered: parts.order && createLiveTail({ feed, clock, turns, isPacked, hasParts, order: parts.order }),
  })
  const opened = decryptingFeed(parts.feed, parts.erasure.cipher)
  const stored = shareFeed(opened)
  const current = parts.upcaster.isNeeded ? shareFeed(upcastingFeed(opened, parts.upcaster)) : stored
  const readingAhead = new Set<() => void>()
  parts.erasure.onForgotten(() => {
    for (const { options, ordered } of [stored, current]) {
      options.tail.forget()
      ordered?.forget()
    }
    for (const forget of readingAhead) forget()
  })

  function orderFor(order: 'cluster' | undefined, tail: LiveTail | undefined): OrderSource | undefined {
    if (order === undefined) return undefined
    if (order !== 'cluster')
      throw new GlynError(
        'INVALID_ARGUMENT',
        `order is ${showValue(order, 80)}; allowed: cluster, or nothing`,
      )
    if (parts.order === undefined || tail === undefined) throw new GlynError('INVALID_ARGUMENT', noOrder)
    return {
      ...parts.order,
      tail,
      onForgotten(listener) {
        readingAhead.add(listener)
        return () => readingAhead.delete(listener)
      },
    }
  }

  return {
    subscribe({ upcast = false, order, ...options }) {
      const { feed, options: shared, ordered } = upcast ? current : stored
      return subscribeToFeed(feed, {
        ...options,
        ...shared,
        inOrder: orderFor(order, ordered),
        closed,
        followed: init.followed,
        copies: init.copies,
        checkExport: sharedStoreLocation === null ? heads => checkExport(parts.feed, heads) : undefined,
        partitions: parts.dataPartitions(),
        partitionOf: parts.partitionOf,
      })
    },
    heads: async ({ signal } = {}) =>
      formatToken(await readHeads(parts.logCopy, parts.dataPartitions(), untilClosed(signal))),
    async *backup({ signal } = {}) {
      const copy = backupFrom(parts.feed.heads())
      const ended = untilClosed(signal)
      try {
        await init.copies?.begin(copy, ended)
        yield* writeBackup({
          sharedStoreLocation,
          copy: refusingOverlap(parts.logCopy),
          restorePoints: parts.restorePoints,
          settings: () => ({ ...settings, ...parts.state().settings }),
          timeMs: clock.wallTime(),
          signal: ended,
        })
      } finally {
        init.copies?.end(copy)
      }
    },
  }
}
