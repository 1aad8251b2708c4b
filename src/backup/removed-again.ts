// A backup may hold events that were removed from the cluster later, or before it was made: a restore brings none of them back.
import { removedEventType } from '../core/system-types.ts'
import { removalsOf, removingTypes } from '../store/removed-events.ts'
import type { LocalStore } from '../store/store.ts'

const removalsAtOnce = 50

/** What the restored log itself says of removed events holds from the first moment. */
export async function removeAgain(
  store: Pick<LocalStore, 'readPartition' | 'readAggregate' | 'removeEvents' | 'eventKinds'>,
  ends: ReadonlyMap<number, number>,
): Promise<void> {
  if (!store.eventKinds().some(({ eventType }) => eventType === removedEventType)) return
  const filter = { eventTypes: removingTypes }
  for (const [partition, throughIndex] of ends) {
    for (let afterIndex = 0; afterIndex < throughIndex; ) {
      const range = { afterIndex, throughIndex, limit: removalsAtOnce, filter }
      const page = store.readPartition(partition, range)
      const removals = page.events.flatMap(event => removalsOf(event, store))
      if (removals.length > 0) await store.removeEvents(partition, removals)
      if (page.throughIndex <= afterIndex) break
      afterIndex = page.throughIndex
    }
  }
}
