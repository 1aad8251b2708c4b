// Supplies queries with decrypted and upcast events from the node's feed.

import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import { entryPointUrl } from '../../core/entry-points.ts'
import { formerNames, passesStored, toStoredFilter } from '../../core/event-filter.ts'
import type { StoredEvent } from '../../core/record.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { SharedFeed } from '../../pubsub/shared-feed.ts'
import { decryptingFeed } from '../../readers/decrypt-events.ts'
import type { EventSource } from '../../readers/query/query.ts'
import { type EventUpcaster, upcastingFeed } from '../../readers/upcast-events.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'

/** `mayHold` inspects at most this many entries. A longer range is assumed to contain a matching event. */
const inspectedEntriesMax = 16

export interface EventSourceNeeds {
  readonly feed: Feed
  /** Undefined if the nodes store the events. */
  readonly sharedFeed: SharedFeed | undefined
  readonly erasure: { readonly cipher: SubjectCipher }
  readonly upcaster: EventUpcaster
  readonly host: Pick<AggregateHost, 'recent'>
  /** The global order. Undefined on a shared store, which has none. */
  readonly order: Required<Pick<EventSource, 'readCuts'>> | undefined
}

/** A query's thread reads the database directly only if no event needs upcasting, since upcasters run on this thread. */
export function eventSource(needs: EventSourceNeeds, databasePath: string | null): EventSource {
  const { sharedFeed, erasure, upcaster, host, order } = needs
  const feed = upcastingFeed(decryptingFeed(needs.feed, erasure.cipher), upcaster)
  return {
    heads: feed.heads,
    onAdvance: feed.onAdvance,
    ...(feed.onTruncated === undefined ? {} : { onTruncated: feed.onTruncated }),
    ...(order === undefined ? {} : { readCuts: order.readCuts }),
    async read(partition, { filter, ...range }, options) {
      if (filter === undefined) return await feed.read(partition, range, options)
      const { renamed } = upcaster
      const stored = { ...range, filter: toStoredFilter(filter, renamed) }
      const page = await feed.read(partition, stored, options)
      // An event that could not be upcast keeps its former type name.
      const isFormer = ({ aggregateType, type }: StoredEvent): boolean =>
        renamed.get(aggregateType)?.has(type) === true
      return formerNames(filter, renamed).length > 0 || page.events.some(isFormer)
        ? { ...page, renamed }
        : page
    },
    mayHold(filter, partition, { afterIndex, throughIndex }) {
      if (filter.aggregateTypes === undefined && filter.eventTypes === undefined) return true
      if (throughIndex - afterIndex > inspectedEntriesMax) return true
      const range = { afterIndex, throughIndex, limit: Number.POSITIVE_INFINITY }
      const stored = toStoredFilter(filter, upcaster.renamed)
      return host.recent(partition, range)?.some(event => passesStored(stored, event)) ?? true
    },
    localLog:
      // The database of a node on a shared store holds no events.
      databasePath === null || sharedFeed !== undefined || upcaster.isNeeded
        ? null
        : {
            path: databasePath,
            readerModule: entryPointUrl('features/queries/log-reader').href,
            readableThrough: feed.readableThrough,
          },
  }
}
