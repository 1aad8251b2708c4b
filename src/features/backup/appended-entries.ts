// Builds the entries that a restore or a recovery appends after the surviving history.
import { type StopMarker, stopKey } from '../../aggregates/stop-marker.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { isDeletion, removeIdPrefix } from '../../core/aggregate/system-types.ts'
import { hasCode } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { removedEvent } from '../../core/history/retention.ts'
import { type RestoredData, readRestored, restoredRecord } from '../../readers/reactions/restores.ts'
import { encodeRecord } from '../../store/record-codec.ts'
import type { LocalStore } from '../../store/store.ts'

/** Builds the record that marks a restore of the partition. See `restores.ts`. */
export function restoredPayload(
  store: Pick<LocalStore, 'readAggregate'>,
  partition: number,
  {
    lastIndex,
    ...marker
  }: { readonly lastIndex: number; readonly timeMs: number } & Pick<RestoredData, 'lostAfterMs'>,
): Uint8Array {
  const before = readRestored(store, { partition, throughIndex: lastIndex }).length
  return encodeRecord(restoredRecord(partition, { before, ...marker }))
}

/** Whether the writes of this cluster were stopped when the partition was copied, so that the copy lacks nothing. */
export function isStoppedIn(
  store: Pick<LocalStore, 'readAggregate'>,
  { partition, throughIndex }: { readonly partition: number; readonly throughIndex: number },
  clusterId: string,
): boolean {
  const last = store
    .readAggregate(stopKey(partition), { partition, fromSequence: 1, throughIndex, limit: stopsMax })
    .at(-1)
  return last?.type === 'Stopped' && (JSON.parse(last.data) as StopMarker).clusterId === clusterId
}

/** An upper bound on how often the writes of a cluster are ever stopped and resumed. */
const stopsMax = 10_000
const pageEvents = 1000
/** An unreadable sequence above this indicates corruption rather than a gap. */
const gapSequenceMax = 2 ** 40

/**
 * Builds the tombstone that removes all events of an aggregate. Returns null if the aggregate has no events or is
 * already deleted.
 */
export function tombstonePayload(
  store: Pick<LocalStore, 'readAggregate' | 'highestStamp'>,
  aggregate: AggregateKey,
  {
    partition,
    throughIndex,
    timeMs,
  }: { readonly partition: number; readonly throughIndex: number; readonly timeMs: number },
): Uint8Array | null {
  const read = (fromSequence: number): readonly StoredEvent[] | null => {
    try {
      return store.readAggregate(aggregate, { partition, fromSequence, throughIndex, limit: pageEvents })
    } catch (error) {
      if (!hasCode(error, 'STORE_CORRUPT') || fromSequence > gapSequenceMax) throw error
      return null
    }
  }
  /**
   * Skips missing sequences. A part of the archive that was rewritten after the deletion lacks some of the aggregate's
   * events.
   */
  const readPastGap = (from: number): readonly StoredEvent[] => {
    let [low, high] = [from, from]
    let page = read(high)
    for (let step = 1; page === null; step *= 2) {
      low = high
      high += step
      page = read(high)
    }
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      const found = read(middle)
      if (found === null) low = middle
      else [high, page] = [middle, found]
    }
    return page
  }
  let last: StoredEvent | undefined
  for (;;) {
    const page = readPastGap((last?.sequence ?? 0) + 1)
    last = page.at(-1) ?? last
    if (page.length < pageEvents) break
  }
  if (last === undefined || isDeletion(last)) return null
  const through = last.sequence
  return encodeRecord({
    aggregate,
    commandId: `${removeIdPrefix}${through}`,
    firstSequence: through + 1,
    timeMs,
    // Readers must see the deletion after the whole restored history.
    stamp: store.highestStamp() === 0 ? undefined : store.highestStamp() + 1,
    metadata: '{}',
    events: [removedEvent({ through })],
  })
}
