// Wakes the waiting clients of a consumer in one partition only for the events that it wants, and spares it the reads of
// all others.

import { isSystemType } from '../../core/aggregate/system-types.ts'
import { passesSinceRenamed } from '../../core/events/event-filter.ts'
import type { EventKind } from '../../pubsub/kind-table.ts'
import type { PartitionRoute, PartitionRoutes } from '../reactions/partition/partition-routes.ts'
import { mayBeUnclear, type ReactionEnvironment } from '../reactions/reaction.ts'
import type { StoredConsumer } from './consumer.ts'

export interface ConsumerRoute {
  /** Subscribes, unless it has already. A consumer for which no client has waited does not make the node route commits. */
  watch(): void
  /** See {@link PartitionRoute.skip}. */
  skip(index: number): number
  close(): void
}

export function createConsumerRoute(init: {
  readonly consumer: Pick<StoredConsumer, 'filter'>
  readonly environment: Pick<ReactionEnvironment, 'renamed' | 'whyUnread'>
  readonly routes: Pick<PartitionRoutes, 'subscribe'>
  /** Called when the log may hold new events for the consumer. They are read when a client pulls. */
  readonly onEvents: () => void
}): ConsumerRoute {
  const { consumer, environment, routes, onEvents } = init
  let state: 'unwatched' | PartitionRoute | 'closed' = 'unwatched'

  const wants = (kind: EventKind): boolean =>
    !isSystemType(kind.aggregateType) &&
    (passesSinceRenamed(consumer.filter, kind, environment.renamed) ||
      mayBeUnclear(consumer.filter, kind, environment))

  return {
    watch() {
      if (state === 'unwatched') state = routes.subscribe({ wants, deliver: onEvents })
    },
    skip: index => (typeof state === 'string' ? index : state.skip(index)),
    close() {
      if (typeof state !== 'string') state.close()
      state = 'closed'
      // Waiting clients must find the consumer's successor.
      onEvents()
    },
  }
}
