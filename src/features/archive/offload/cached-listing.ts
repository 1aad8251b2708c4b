// Keeps the listing of the archive and its last object for a while, because a reader of old events usually needs more soon.
import type { Clock } from '../../../core/clock.ts'
import { type ArchiveReader, readArchive } from '../format/archive-series.ts'
import type { Increment } from '../format/increment.ts'
import type { ReadOnlyStore } from '../locations/read-queue.ts'

/** How long the listing and the last object (up to 32 MB) stay cached after their last use. */
const cacheMs = 60_000

export interface CachedListing {
  /** Returns the cached listing, or lists the archive. */
  open(): Promise<ArchiveReader>
  /** Makes the next `open` list the archive. */
  expire(): void
}

export interface ListingInit {
  readonly archive: ReadOnlyStore
  readonly clock: Clock
  readonly cluster: () => string
  readonly closed: AbortSignal
}

export function createCachedListing(init: ListingInit): CachedListing {
  const { archive, clock, closed } = init
  let cached: { readonly reader: ArchiveReader; readonly cancelExpiry: () => void } | undefined

  function expire(): void {
    cached?.cancelExpiry()
    cached = undefined
  }
  closed.addEventListener('abort', expire, { once: true })

  return {
    async open() {
      const reader =
        cached?.reader ??
        cacheLastObject(await readArchive(archive, init.cluster(), { clock, signal: closed }))
      cached?.cancelExpiry()
      cached = { reader, cancelExpiry: clock.after(cacheMs, expire) }
      return reader
    },
    expire,
  }
}

/** Caches the last object, because sequential reads request it repeatedly. */
function cacheLastObject(archive: ArchiveReader): ArchiveReader {
  let last: { readonly series: number; readonly increments: readonly Increment[] } | undefined
  return {
    ...archive,
    async read(ref) {
      const isThere =
        last?.series === ref.series && last.increments.some(({ number }) => number === ref.number)
      if (last !== undefined && isThere) return last.increments
      last = undefined
      const increments = await archive.read(ref)
      last = { series: ref.series, increments }
      return increments
    },
  }
}
