// The limits that keep one instance or tenant from filling a read window, and the node's memory for their backlogs.

export interface BacklogLimits {
  /** A cursor with tails reads no further at this many owners, and rows without one. Owners with a tail share as many rows. */
  readonly windowRows: number
  /** The rows that one owner may have in memory. The shares shrink as the number of tails grows. */
  readonly shareRows: { readonly instance: number; readonly tenant: number }
  /** The inputs that an instance stores behind a parked one. Further ones wait at their source. */
  readonly queuedInputs: number
  /** Marks are written after this many rows have finished beyond the position. See `isRepeatable` of a reaction. */
  readonly unmarkedRows: { readonly handled: number; readonly repeatable: number }
  /** After this many further records, a cursor repeats all its marks, so that the next leader loads fewer records. */
  readonly markRecords: number
  /** A cursor that has a tail reads no further while the tails of its node hold this many rows. */
  readonly nodeTailRows: number
}

export const backlogLimits: BacklogLimits = {
  windowRows: 1000,
  shareRows: { instance: 100, tenant: 1000 },
  queuedInputs: 1000,
  unmarkedRows: { handled: 200, repeatable: 1000 },
  markRecords: 1000,
  nodeTailRows: 4_000_000,
}

/** What all cursors of a node share. */
export interface BacklogSpace {
  readonly limits: BacklogLimits
  /** The number of rows in the tails of all cursors. */
  tailRows: number
}
