// A read-ahead cache. A reader of the global order takes only a few entries per turn, so the rest of each page is kept
// for the next turn.
import type { RenamedTypes } from '../core/event-filter.ts'
import type { StoredEvent } from '../core/record.ts'

export interface ReadPage {
  readonly events: readonly StoredEvent[]
  readonly throughIndex: number
  readonly renamed?: RenamedTypes | undefined
}

export interface KeptPages {
  /**
   * Returns about `limit` events in whole entries, after `afterIndex` and up to `throughIndex`. Calls `readMore` if no
   * cached page continues there.
   */
  take(
    partition: number,
    range: { readonly afterIndex: number; readonly throughIndex: number; readonly limit: number },
    readMore: () => Promise<ReadPage>,
  ): Promise<ReadPage>
}

export function createKeptPages(): KeptPages {
  /** The cached page of each partition, which starts after `afterIndex`. */
  const pages = new Map<number, ReadPage & { readonly afterIndex: number }>()

  return {
    async take(partition, { afterIndex, throughIndex, limit }, readMore) {
      const kept = pages.get(partition)
      const page = kept?.afterIndex === afterIndex ? kept : await readMore()
      const { events } = page
      let count = 0
      for (const { index } of events) {
        if (index > throughIndex || (count >= limit && index !== events[count - 1]?.index)) break
        count += 1
      }
      const next = events[count]?.index
      const isCut = next !== undefined && next <= throughIndex
      const end = isCut ? next - 1 : Math.min(throughIndex, page.throughIndex)
      if (end < page.throughIndex)
        pages.set(partition, { ...page, afterIndex: end, events: events.slice(count) })
      else pages.delete(partition)
      return { ...page, events: events.slice(0, count), throughIndex: end }
    },
  }
}
