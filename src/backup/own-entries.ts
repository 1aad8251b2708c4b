// What a restore and a recovery write after the entries that are left.
import type { AggregateKey } from '../core/command.ts'
import type { StoredEvent } from '../core/record.ts'
import { removedEvent } from '../core/retention.ts'
import { isDeletion, removeIdPrefix } from '../core/system-types.ts'
import type { Entry } from '../raft/entry.ts'
import { readRestored, restoredRecord } from '../reaction/restores.ts'
import { hashEntry } from '../store/hash-entry.ts'
import { encodeRecord } from '../store/record-codec.ts'
import type { LocalStore } from '../store/store.ts'

/** Entries that follow each other after the last one that is there. */
export function chainEntries(
  last: Pick<Entry, 'index' | 'hash'>,
  drafts: readonly Omit<Entry, 'hash' | 'index'>[],
): Entry[] {
  let { index, hash } = last
  return drafts.map(partial => {
    index += 1
    const draft = { index, ...partial }
    hash = hashEntry(hash, draft)
    return { ...draft, hash }
  })
}

/** The mark that the partition begins anew: see `reaction/restores.ts`. */
export function restoredPayload(
  store: Pick<LocalStore, 'readAggregate'>,
  partition: number,
  { lastIndex, timeMs }: { readonly lastIndex: number; readonly timeMs: number },
): Uint8Array {
  const before = readRestored(store, { partition, throughIndex: lastIndex }).length
  return encodeRecord(restoredRecord(partition, { before, timeMs }))
}

const pageEvents = 1000

/** The word that all events of the aggregate are removed; null where it has none, or that is known already. */
export function removedPayload(
  store: Pick<LocalStore, 'readAggregate'>,
  aggregate: AggregateKey,
  {
    partition,
    throughIndex,
    timeMs,
  }: { readonly partition: number; readonly throughIndex: number; readonly timeMs: number },
): Uint8Array | null {
  let last: StoredEvent | undefined
  for (;;) {
    const range = { partition, fromSequence: (last?.sequence ?? 0) + 1, throughIndex, limit: pageEvents }
    const page = store.readAggregate(aggregate, range)
    last = page.at(-1) ?? last
    if (page.length < pageEvents) break
  }
  if (last === undefined || isDeletion(last)) return null
  const through = last.sequence
  return encodeRecord({
    ...{ aggregate, commandId: `${removeIdPrefix}${through}`, firstSequence: through + 1 },
    ...{ timeMs, metadata: '{}' },
    events: [removedEvent({ through })],
  })
}
