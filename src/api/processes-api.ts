// The API of process managers, shared by the library, HTTP and the CLI.
import type { RefusedCommand } from '../readers/dead-letters/refused-commands.ts'
import type { PauseOutcome } from './handlers-api.ts'
import type { ParkedOptions, ParkedSelection, ReadOptions } from './queries-api.ts'
import type { ReactionTotal } from './reaction-totals.ts'

export type { RefusedCommand } from '../readers/dead-letters/refused-commands.ts'

/** Selects refused commands by the `entry` or `instance` of a {@link RefusedCommand}, or selects all. */
export type RefusedSelection = ParkedSelection

/** The result of retrying or dropping refused commands. */
export interface RefusedOutcome {
  /** The number of commands that were accepted this time. @count */
  readonly sent: number
  /** @count */
  readonly dropped: number
  /** The commands that were refused again, with the new reason. */
  readonly refused: readonly RefusedCommand[]
  /** The number of commands still listed. @count */
  readonly left: number
}

/** Selects one page of the instances of a process manager, which are ordered by id. */
export interface InstancesOptions extends ReadOptions {
  /** The `next` of the previous call. Omit it for the first page. */
  readonly after?: string
}

/** The counts of one page of instances. */
export interface InstanceCounts {
  /** The version that the cluster runs. @count */
  readonly activeVersion: number
  /** The running instances by their stored version, in ascending order. A page counts only its own instances. @count */
  readonly versions: readonly { readonly version: number; readonly instances: number }[]
  /** The number of ended instances, which need no migration. A page counts only its own instances. @count */
  readonly ended: number
  /** Pass it as `after` to continue. It is null after the last page. */
  readonly next: string | null
}

/** The result of migrating one page of instances. */
export interface MigratedInstances {
  /** The active version, to which the instances were migrated. @count */
  readonly version: number
  /** The number of instances in the page, including ended ones and those that had the version already. @count */
  readonly examined: number
  /** @count */
  readonly migrated: number
  /** The instances whose migration failed. They are unchanged. */
  readonly failed: readonly { readonly instance: string; readonly message: string }[]
  /** Pass it as `after` to continue. It is null after the last page. */
  readonly next: string | null
}

/** Manages process managers, their instances and their refused commands. Any node answers for the whole cluster. */
export interface ProcessesApi {
  /** Lists the process managers by name, with their figures in the whole cluster. Check `isComplete`. */
  list(options?: ReadOptions): Promise<readonly ReactionTotal[]>
  /**
   * Stops its events, timers and commands until `resume`, also across restarts and leader changes. Work in progress
   * finishes. The pause counts as downtime: no event is lost, and `late` and `skipAfter` apply. Throws ENTITY_NOT_FOUND,
   * and UNAVAILABLE if a member's release would ignore the pause or a partition has no leader. Some partitions may be
   * paused after a failure, so repeat the call.
   */
  pause(name: string, options?: ReadOptions): Promise<PauseOutcome>
  /** Ends a pause. Overdue timers fire once every partition has delivered the earlier events. After a failure, repeat the call. */
  resume(name: string, options?: ReadOptions): Promise<PauseOutcome>
  /**
   * Counts one page of instances by version. Repeat the call until `next` is null, and add up the results. Throws
   * ENTITY_NOT_FOUND if the process is not loaded, and UNAVAILABLE if the leader of a partition does not answer.
   */
  countInstances(name: string, options?: InstancesOptions): Promise<InstanceCounts>
  /**
   * Migrates the running instances of one page to the active version. Repeat the call until `next` is null. Throws like
   * `countInstances`, and UNAVAILABLE while a newer version waits for its activation. After an error, call it again.
   */
  migrateInstances(name: string, options?: InstancesOptions): Promise<MigratedInstances>
  /**
   * Lists up to 1000 commands, oldest first, that their target refused or could not accept and that the process did not
   * handle. Throws ENTITY_NOT_FOUND if the process is not loaded and has no list.
   */
  refused(name: string, options?: ParkedOptions): Promise<readonly RefusedCommand[]>
  /**
   * Resends refused commands in their original order, and removes accepted ones from the list. Throws like `refused`,
   * and ENTITY_NOT_FOUND if the selection is not listed. If it is interrupted by an error such as UNAVAILABLE, call it
   * again.
   */
  retryRefused(name: string, selection: RefusedSelection, options?: ParkedOptions): Promise<RefusedOutcome>
  /** Permanently discards refused commands. Throws like `retryRefused`. */
  dropRefused(name: string, selection: RefusedSelection, options?: ParkedOptions): Promise<RefusedOutcome>
}
