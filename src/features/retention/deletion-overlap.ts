// The last line of defence against a copy that holds only part of an aggregate. Deletions wait for copies (see `running-copies.ts`), but that fails if
// the deleting node is unreachable at the wrong moment, and the archive never blocks a deletion. So a copy also checks, after reading, whether a
// deletion was committed beyond its end. Retention needs no such check: it removes events only after every copy has their `glyn.Removed`.

import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { isDeletion, removedEventType } from '../../core/aggregate/system-types.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { Entry } from '../../raft/entry.ts'
import { keyOf } from '../../readers/dead-letters/parked-events.ts'
import type { LogCopy } from '../../readers/log-copy.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { scanPages } from '../../store/scan-pages.ts'

/** An export remembers this many aggregates. Beyond that, every overlapping deletion counts. */
const trackedMax = 100_000
const pageEvents = 100

const overlapError = (aggregate: AggregateKey, copy: string): GlynError =>
  new GlynError(
    'UNAVAILABLE',
    `${aggregateName(aggregate)} was deleted during the ${copy}, which could therefore hold only some of its events. Run the ${copy} again`,
  )

/** Returns the first aggregate that was deleted after the entry `end`, or null. Throws what `copy` throws. */
export async function findDeletionAfter(
  copy: Pick<LogCopy, 'head' | 'entries'>,
  { partition, end }: { readonly partition: number; readonly end: Pick<Entry, 'index' | 'hash'> },
  signal: AbortSignal,
): Promise<AggregateKey | null> {
  for await (const entries of copy.entries(partition, await copy.head(partition, signal), signal, end)) {
    for (const { kind, payload } of entries) {
      const record = kind === 'command' ? decodeRecord(payload) : null
      if (record?.events.some(isDeletion) === true) return record.aggregate
    }
  }
  return null
}

/** For a backup: reading a partition ends with UNAVAILABLE if it had removed entries and a deletion lies beyond its end. */
export const refusingOverlap = (copy: LogCopy): LogCopy => ({
  ...copy,
  async *entries(partition, throughIndex, signal, ...rest) {
    let end: Entry | undefined
    let hasRemoved = false
    for await (const entries of copy.entries(partition, throughIndex, signal, ...rest)) {
      end = entries.at(-1) ?? end
      hasRemoved ||= entries.some(({ kind }) => kind === 'removed')
      yield entries
    }
    if (end === undefined || !hasRemoved) return
    const deleted = await findDeletionAfter(copy, { partition, end }, signal)
    if (deleted !== null) throw overlapError(deleted, 'backup')
  },
})

export interface ExportCheck {
  /** Records events that the export has read. */
  add(events: readonly StoredEvent[]): void
  /** Throws UNAVAILABLE if an aggregate was deleted after the export had read only some of its events. */
  finish(signal: AbortSignal): Promise<void>
}

/** Finds deletions beyond `start`. It asks no leader, because an export must also work without a quorum. */
export function checkExport(feed: Pick<Feed, 'heads' | 'read'>, start: Positions): ExportCheck {
  const lastSequences = new Map<string, number>()
  let isFull = false

  function mayBePartial(deletion: StoredEvent): boolean {
    const last = lastSequences.get(aggregateName(keyOf(deletion)))
    return last === undefined ? isFull : last < deletion.sequence - 1
  }

  return {
    add(events) {
      for (const event of events) {
        const name = aggregateName(keyOf(event))
        if (lastSequences.size < trackedMax || lastSequences.has(name))
          lastSequences.set(name, event.sequence)
        else isFull = true
      }
    },
    async finish(signal) {
      if (lastSequences.size === 0) return
      const filter = { eventTypes: [removedEventType] }
      for (const [partition, head] of [...feed.heads()]) {
        if (signal.aborted) return
        const pages = scanPages(
          afterIndex => feed.read(partition, { afterIndex, limit: pageEvents, filter }, { signal }),
          { partition, afterIndex: start.get(partition) ?? 0, throughIndex: head, onStall: 'stop' },
        )
        for await (const { events } of pages) {
          const deletion = events.find(event => isDeletion(event) && mayBePartial(event))
          if (deletion !== undefined) throw overlapError(keyOf(deletion), 'export')
          if (signal.aborted) return
        }
      }
    },
  }
}
