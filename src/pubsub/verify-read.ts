// Verifies the entries that a bounded reader, such as an export, has read. SQLite has no checksums for its rows.
import { GlynError } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import type { LocalStore } from '../store/store.ts'
import { verifyLog } from '../store/verify-log.ts'

type IndexRange = [from: number, through: number]

/** Returns the entries of ordered events as inclusive ranges, because one read of many entries is cheaper than many reads. */
export function rangesOf(events: readonly { readonly index: number }[]): readonly IndexRange[] {
  const ranges: IndexRange[] = []
  for (const { index } of events) {
    const last = ranges.at(-1)
    if (last !== undefined && index <= last[1] + 1) last[1] = index
    else ranges.push([index, index])
  }
  return ranges
}

/** Throws STORE_CORRUPT if an entry in one of the inclusive ranges, up to `lastIndex`, is missing or does not match its hash. */
export function verifyRead(
  { store, log }: { readonly store: LocalStore; readonly log: Log },
  partition: number,
  lastIndex: number,
  ranges: readonly IndexRange[],
): void {
  // A block was verified when it was packed, and has a checksum since then.
  const packedThrough = store.readBlocks?.(partition, { afterIndex: 0, bytesMax: 0 }).lastIndex ?? 0
  for (const [from, through] of ranges) {
    const throughIndex = Math.min(through, lastIndex)
    const fromIndex = Math.max(from, packedThrough + 1)
    if (fromIndex > throughIndex) continue
    const steps = verifyLog(store.log(partition), { fromIndex, throughIndex })
    let step = steps.next()
    while (step.done !== true) step = steps.next()
    if (step.value === null) continue
    const { index, reason } = step.value
    const text = `store ${store.location}: partition ${partition}, index ${index}: ${reason}. Read from another node, or restore a backup`
    log.error({ partition, index }, text)
    throw new GlynError('STORE_CORRUPT', text, { details: { partition, index } })
  }
}
