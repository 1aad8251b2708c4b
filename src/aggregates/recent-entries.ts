// Caches the last commands committed on a partition's leader. Reactions read them a moment later, and a store lookup
// takes longer than most reactions. Nothing is cached while there are no readers, because longer-lived objects cost
// more to collect.
import { type CommandRecord, type StoredEvent, toStoredEvents } from '../core/record.ts'

/** The limits apply per partition. */
const entriesMax = 64
const bytesMax = 64 * 1024
/** Caching stops after this many commands without a read. */
const unreadMax = 1000

interface Recent {
  /** The indexes are consecutive. */
  readonly entries: { readonly index: number; readonly record: CommandRecord; readonly bytes: number }[]
  bytes: number
}

export interface RecentEntries {
  committed(entry: Recent['entries'][number]): void
  /** Clears the cache, because an uncached entry was committed or the leadership ended. */
  forget(): void
  /** Returns undefined if part of the range is not cached, or if it has more than `limit` events. */
  between(range: {
    readonly afterIndex: number
    readonly throughIndex: number
    readonly limit: number
  }): readonly StoredEvent[] | undefined
}

export function createRecentEntries(partition: number): RecentEntries {
  const recent: Recent = { entries: [], bytes: 0 }
  let unread = unreadMax
  const forget = (): void => {
    recent.entries.length = 0
    recent.bytes = 0
  }
  return {
    committed(entry) {
      if (unread === unreadMax) return
      unread += 1
      if (unread === unreadMax) return forget()
      recent.entries.push(entry)
      recent.bytes += entry.bytes
      if (recent.entries.length <= entriesMax && recent.bytes <= bytesMax) return
      // Evicting half at once is cheaper than evicting one entry per command.
      let left = recent.bytes
      const keptFrom = recent.entries.findIndex(({ bytes }, at) => {
        const isKept = left <= bytesMax / 2 && recent.entries.length - at <= entriesMax / 2
        left -= bytes
        return isKept
      })
      const gone = recent.entries.splice(0, keptFrom === -1 ? recent.entries.length : keptFrom)
      for (const { bytes } of gone) recent.bytes -= bytes
    },
    forget,
    between({ afterIndex, throughIndex, limit }) {
      unread = 0
      const [first] = recent.entries
      const last = recent.entries.at(-1)
      if (first === undefined || last === undefined) return undefined
      if (first.index > afterIndex + 1 || last.index < throughIndex) return undefined
      const events = recent.entries
        .slice(afterIndex + 1 - first.index, throughIndex + 1 - first.index)
        .flatMap(({ index, record }) => toStoredEvents(record, { partition, index }))
      return events.length > limit ? undefined : events
    },
  }
}
