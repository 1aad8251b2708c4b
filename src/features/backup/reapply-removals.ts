// A backup can contain events that the cluster removed before or after the backup was made. A restore must not bring
// them back.

import { removedEventType } from '../../core/aggregate/system-types.ts'
import type { EventPage } from '../../store/event-page.ts'
import { removalsOf, removingTypes } from '../../store/removed-events.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { LocalStore } from '../../store/store.ts'

const removalsPerPage = 50

/** Applies the removals that the restored log records, so that they hold from the node's first start. */
export async function reapplyRemovals(
  store: Pick<LocalStore, 'readPartition' | 'readAggregate' | 'removeEvents' | 'eventKinds'>,
  ends: ReadonlyMap<number, number>,
): Promise<void> {
  if (store.eventKinds(removedEventType).length === 0) return
  const filter = { eventTypes: removingTypes }
  for (const [partition, throughIndex] of ends) {
    const read = (afterIndex: number): EventPage =>
      store.readPartition(partition, { afterIndex, throughIndex, limit: removalsPerPage, filter })
    for await (const page of scanPages(read, { partition, afterIndex: 0, throughIndex, onStall: 'stop' })) {
      const removals = page.events.flatMap(event => removalsOf(event, store))
      if (removals.length > 0) await store.removeEvents(partition, removals)
    }
  }
}
