// Reads confirmed entries from the database, in pages that may be appended to a cache as they are.
import { GlynError } from '../core/errors.ts'
import type { Entry } from '../raft/entry.ts'
import { findChainBreak } from '../store/hash-chain.ts'
import { needsNext } from '../store/sent-entries.ts'
import { CacheMismatch } from './cache-mismatch.ts'
import { isSameEnd } from './log-end.ts'
import type { EntryRange, LogEnd, LogStore } from './log-store.ts'

/** The ranges of one statement share this size, but each gets at least the minimum. */
const statementBytesMax = 2 * 1024 * 1024
const rangeBytesMin = 32 * 1024
/** A larger page survives more collections of the young generation, which costs memory and time while a cache fills. */
const rangeEntriesMax = 500

export interface PageRequest {
  readonly partition: number
  readonly after: LogEnd
  /** It is later than `after`. */
  readonly confirmed: LogEnd
}

/**
 * Returns the next entries of each request, in the order of the requests. A page is not empty, continues the hash chain
 * of `after`, and ends where a log may end. It is null if the database does not have the confirmed entries.
 *
 * Throws a CacheMismatch, STORE_CORRUPT if an entry is damaged, and the errors of the database.
 */
export async function readPages(
  database: Pick<LogStore, 'read' | 'location'>,
  requests: readonly PageRequest[],
): Promise<readonly (readonly Entry[] | null)[]> {
  const bytesMax = Math.max(rangeBytesMin, Math.floor(statementBytesMax / requests.length))
  const rangeOf = ({ partition, confirmed }: PageRequest, after: number): EntryRange => ({
    partition,
    after,
    through: Math.min(confirmed.index, after + rangeEntriesMax),
    confirmed,
  })

  /** Cuts the page after the last entry with which a log may end, and reads on if there is none. */
  async function wholePage(request: PageRequest, first: readonly Entry[]): Promise<readonly Entry[] | null> {
    let page: readonly Entry[] = []
    for (let part = first; ;) {
      const last = part.at(-1)
      if (last === undefined) return null
      const wholeLength = part.findLastIndex(entry => !needsNext(entry)) + 1
      if (wholeLength > 0) return page.concat(part.slice(0, wholeLength))
      if (last.index >= request.confirmed.index) return null
      page = page.concat(part)
      part = (await database.read([rangeOf(request, last.index)], bytesMax)).get(request.partition) ?? []
    }
  }

  const found = await database.read(
    requests.map(request => rangeOf(request, request.after.index)),
    bytesMax,
  )
  const pages: (readonly Entry[] | null)[] = []
  for (const request of requests) {
    const page = await wholePage(request, found.get(request.partition) ?? [])
    pages.push(page !== null && isConfirmed(page, request, database.location) ? page : null)
  }
  return pages
}

/** A replaced primary may still answer, with other entries than those that were confirmed. */
function isConfirmed(
  page: readonly Entry[],
  { partition, after, confirmed }: PageRequest,
  location: string,
): boolean {
  const broken = findChainBreak(after, page)
  if (broken?.type === 'index') return false
  if (broken !== null)
    throw broken.index === after.index + 1 && after.index > 0
      ? new CacheMismatch(partition, after)
      : damagedError(location, partition, broken.index)
  const end = page.at(-1) ?? after
  return end.index < confirmed.index || isSameEnd(end, confirmed)
}

const damagedError = (location: string, partition: number, index: number): GlynError =>
  new GlynError(
    'STORE_CORRUPT',
    `store ${location}: entry ${index} of partition ${partition} does not match its hash. Restore the database from a backup`,
  )

export const missingEntriesError = (
  location: string,
  { partition, after, confirmed }: PageRequest,
): GlynError =>
  new GlynError(
    'STORE_CORRUPT',
    `store ${location}: partition ${partition} ends with entry ${confirmed.index}, but some entries after ${after.index} ` +
      'are missing or changed. Restore the database from a backup',
  )
