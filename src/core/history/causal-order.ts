// The default order of readers, in which causes precede their effects. Each entry has a stamp from its leader's stamp
// clock, and readers merge the partitions by it (`store/partition-merge.ts`).
//
// An unreadable partition may have the next entry, so a merge waits for it, and then leaves it out. Streams, cuts and
// queries read in different ways, but take the length of each wait from here. Each passes its own `graceMs`, which is the
// time that it grants any read.
import type { StoredEvent } from '../events/record.ts'

/** Above every time that a `Date` can hold. */
const unstampedShift = 8_640_000_000_000_001

/**
 * Returns the number by which an entry is merged. The lower partition wins a tie. Entries without a stamp have negative
 * keys in the order of their times, so a wrong date in old history cannot displace new history.
 */
export const mergeKeyOf = ({ stamp, timeMs }: Pick<StoredEvent, 'stamp' | 'timeMs'>): number =>
  stamp ?? timeMs - unstampedShift

/** How long a live reader waits for an unavailable partition before it continues without it. It outlasts a failover of three seconds. */
export const unavailableWaitMs = 4000

/** The same for a process manager, whose decisions cannot be rebuilt. It outlasts elections and restarts. */
export const giveWayMs = 60_000

/**
 * How long a reader still waits for a read, if it has already waited `waitedMs`. More partitions can be unavailable than
 * are read at once, and their waits must not add up, nor add to that for closed heads.
 */
export const remainingWaitMs = (waitedMs: number, graceMs: number): number =>
  Math.max(graceMs, unavailableWaitMs - waitedMs)

/**
 * How long a reader waits again before the first event overtakes a partition that it has left out, or 0 if it does not.
 * A node that was cut off receives the backlog of all partitions at once. An event that arrives just after the first
 * wait was probably delayed by it.
 */
export const renewedWaitMs = (leftOutForMs: number, graceMs: number): number =>
  leftOutForMs > graceMs ? Math.min(unavailableWaitMs, leftOutForMs) : 0
