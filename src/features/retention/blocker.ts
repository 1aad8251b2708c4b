// The reasons why events cannot be removed yet.

import type { NotReached } from '../../api/erasure-reports.ts'
import type { LastEvent } from '../../readers/reactions/pending-readers.ts'

/**
 * `delete`: an operator deletes the aggregate. `end`: the aggregate is closed, and its events stay for now. `release`: the events are removed,
 * and the last event is the `glyn.Removed` that announced it.
 */
export type Purpose = 'delete' | 'end' | 'release'

export interface Reason {
  readonly text: string
  /**
   * `planned`: the wait is by design and can be long, as for a timer or a backup. `lag`: a healthy reader or the archive is catching up.
   * Absent if an operator may have to act.
   */
  readonly wait?: 'planned' | 'lag'
}

/** A reason on one node. */
export interface NodeReason extends Reason {
  readonly node: string
}

/** A reason with all nodes that report it. */
export interface Blocker extends NotReached, Reason {}

/** Returns what blocks the removal of one aggregate's events. */
export type BlockerCheck = (last: LastEvent) => readonly string[]
