// Internal limits and intervals that tests and the simulator reduce, so that a short run reaches what takes months in production.

import type { ReleaseLevels } from '../core/level.ts'
import type { UnsentLimits } from '../core/meters/unsent-bytes.ts'
import type { PoolLimits } from '../plugin/sharing/pool-limits.ts'
import type { DueRebuildSettings } from '../readers/query/host/query-version.ts'
import type { NodePartsInit } from './node-parts.ts'

export interface NodeTuning {
  readonly blocks?: { readonly charactersMin?: number; readonly fetchedBytesMax?: number }
  /** Makes the node behave as another release, or shortens the period in which a downgrade is possible. */
  readonly release?: ReleaseLevels
  /** Encrypts events without `personal`, as releases up to 0.12.0 did, so that a test gets such a history. */
  readonly writesEarlyEvents?: boolean
  readonly archiveEveryMs?: number
  /** The pause between two archive objects that are verified. */
  readonly checkEveryMs?: number
  /** The number of entries of each partition that stay local whatever their age. */
  readonly newestEntries?: number
  /** False makes a node accept expired requests after a pause. Refusing them is best effort, so the simulator runs without it. */
  readonly refusesLateRequests?: boolean
  readonly unsentLimits?: Partial<UnsentLimits>
  readonly dueRebuilds?: Omit<DueRebuildSettings, 'random'>
  readonly sharedThreads?: Partial<PoolLimits>
  readonly limits?: Pick<
    NodePartsInit,
    | 'replacing'
    | 'logTiming'
    | 'copyLimits'
    | 'paceLimits'
    | 'caughtUpEntriesMax'
    | 'actorsMax'
    | 'checkpointsPerPartMax'
    | 'backlogLimits'
  >
}
