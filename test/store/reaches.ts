// The form of the cuts that releases before 0.10.0 wrote, which stay in their logs.
import { cutsPartition, type Reach } from '../../src/core/history/event-order.ts'

/** Returns the partitions that have advanced since the last cut, apart from that of the cuts. */
export const newReaches = (
  heads: ReadonlyMap<number, number>,
  reached: ReadonlyMap<number, number>,
): Reach[] =>
  [...heads]
    .filter(([partition, index]) => partition !== cutsPartition && index > (reached.get(partition) ?? 0))
    .sort(([one], [other]) => one - other)
