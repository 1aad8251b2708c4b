// What all parts of the log engine share.

import type { Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { StampClock } from '../time/stamp-clock.ts'
import type { CommitWatch } from './commit-watch.ts'
import type { HealthRecord } from './database-health.ts'
import type { LogGroup } from './log-group.ts'
import type { LogStore } from './log-store.ts'
import type { LogTiming } from './log-timing.ts'

export interface EngineContext {
  readonly self: ReplicaId
  readonly clusterId: string
  readonly database: LogStore
  readonly clock: Clock
  readonly stamps: StampClock
  readonly log: Log
  readonly timing: LogTiming
  readonly health: HealthRecord
  readonly watch: CommitWatch
  /** The groups by partition. The set never changes once the engine has started. */
  readonly groups: ReadonlyMap<number, LogGroup>
  /** Lets the next turn look at a group that may have work. */
  schedule(group: LogGroup): void
  /** Runs the action unless the engine has failed or stopped. An exception is fatal to the node. */
  guard(action: () => void): void
  /** Waits for a statement or a write, and handles its result under {@link guard}. */
  settle<Result>(
    work: Promise<Result>,
    onResult: (result: Result) => void,
    onError: (error: unknown) => void,
  ): void
}
