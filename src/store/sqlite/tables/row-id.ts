// The key of a `log` row packs partition, index and offset into one integer. A partition's rows are thus contiguous and
// ordered, and large rows stay in leaf pages. A table without rowids was measured to append as fast, but its inner
// pages hold whole rows, so it is deeper and rows above a kilobyte need overflow pages.
import { invariant } from '../../../core/assert.ts'

/** The partition gets the remaining bits, except for the sign. */
const offsetBits = 10
const indexBits = 42

export const rowPartitionMax = 2 ** (63 - indexBits - offsetBits) - 1
export const rowIndexMax = 2 ** indexBits - 2
export const rowOffsetMax = 2 ** offsetBits - 1

/** Returns SQL for the key. Each argument is an SQL expression. */
export const rowId = (partition: string, index: string, offset: string): string =>
  `((${partition} << ${indexBits + offsetBits}) | (${index} << ${offsetBits}) | ${offset})`

/**
 * SQL for the rows with `after` < index <= `through`. Its parameters are partition, after, partition and through. Both
 * indexes must pass through {@link boundedIndex}.
 */
export const rowsBetween = `id > ${rowId('?', '?', String(rowOffsetMax))} and id <= ${rowId('?', '?', String(rowOffsetMax))}`

/** Clamps an index to its bits, because callers pass the largest number to mean the end. */
export const boundedIndex = (index: number): number => Math.min(Math.max(0, index), rowIndexMax)

/** Throws an InvariantError if an entry's rows would overflow into the keys of others. */
export function checkRowIdRange(entry: {
  readonly partition: number
  readonly index: number
  readonly rows: number
}): void {
  const { partition, index, rows } = entry
  const fits =
    partition >= 0 && partition <= rowPartitionMax && index <= rowIndexMax && rows <= rowOffsetMax + 1
  invariant(fits, () => {
    const allowed = `partitions 0 to ${rowPartitionMax}, indexes to ${rowIndexMax}, ${rowOffsetMax + 1} events`
    return `partition ${partition}, index ${index} with ${rows} events cannot be stored; allowed: ${allowed}`
  })
}
