// The API of process managers, shared by the library, HTTP and the CLI.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { RefusedCommand } from '../../readers/dead-letters/refused-commands.ts'
import type { PauseOutcome } from './handlers-api.ts'
import type { ParkedOptions, ParkedSelection, ReadOptions } from './queries-api.ts'
import type { ReactionTotal } from './reaction-totals.ts'

export type { RefusedCommand } from '../../readers/dead-letters/refused-commands.ts'

/** Selects refused commands by the `entry` or `instance` of a {@link RefusedCommand}, or selects all. */
export type RefusedSelection = ParkedSelection

/** The result of retrying or dropping refused commands. */
export interface RefusedOutcome {
  /** The number of commands that were accepted this time, and of the runs of a workflow that are tried again. @count */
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

/** Every {@link RunStatus}. */
export const runStatuses: readonly RunStatus[] = [
  'pending',
  'running',
  'failing',
  'stopped',
  'finished',
  'failed',
  'ended',
]

/**
 * The status of a workflow's run. It is `pending` if it has events but no start event, `failing` while it retries a step
 * or a command that has failed five times, `stopped` after a bug, and `ended` if an operator has ended it.
 */
export type RunStatus = 'pending' | 'running' | 'failing' | 'stopped' | 'finished' | 'failed' | 'ended'

/** The runs that are at one step, command or wait. */
export interface StepCount {
  /** The name, without the number of a repetition, and with `*` for the id of a command's target. */
  readonly step: string
  /** @count */
  readonly runs: number
  /** How many of them are failing at this step, and not only at a parallel one. @count */
  readonly failing: number
}

/** The counts of all runs of a workflow, except those that retention has removed. */
export interface RunCounts {
  /** @count */
  readonly statuses: Readonly<Record<RunStatus, number>>
  /** Up to 100 steps, with the most common first. A run counts at each of its parallel steps. */
  readonly steps: readonly StepCount[]
  readonly hasMoreSteps: boolean
}

/** Whether a count has failed only because a leader is still indexing the runs. */
export const isIndexingRuns = (error: unknown): boolean => 'isIndexing' in Object(Object(error).details)

/** The counts of one page of instances. The first page of a workflow covers all its runs. */
export interface InstanceCounts {
  /** The version that the cluster runs. @count */
  readonly activeVersion: number
  /** The running instances by their stored version, in ascending order. A page counts only its own instances. @count */
  readonly versions: readonly { readonly version: number; readonly instances: number }[]
  /** The number of ended instances, which need no migration. A page counts only its own instances. @count */
  readonly ended: number
  /** Set for a workflow, unless `after` was passed. */
  readonly runs?: RunCounts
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

/** Selects the instances to list. */
export interface ListInstancesOptions extends InstancesOptions {
  /** Defaults to both. */
  readonly status?: ProcessInstance['status']
  /** Lists only the runs of a workflow that have this status. */
  readonly runStatus?: RunStatus
  /** Lists only the runs of a workflow that are at this step. It takes a name from `steps` of a run, or of the counts. */
  readonly step?: string
  /** Lists only instances whose last step is at least this old. */
  readonly idleMs?: number
  /** The maximum number of instances in the page, up to 1000. Defaults to 100. */
  readonly limit?: number
}

/** An instance of a process manager, without its state. */
export interface ProcessInstance {
  readonly id: string
  readonly status: 'running' | 'ended'
  /** A migration is a step too. @format date-time */
  readonly lastStepAt: string
  /** The sequence of the step that started or last restarted it. Null if it has ended. @count */
  readonly run: number | null
  /** Null if it has ended. @count */
  readonly version: number | null
  /** The number of pending timers. @count */
  readonly timers: number
  /** True if it waits for an operator to retry or drop a parked event. */
  readonly isParked: boolean
  /** Set for the run of a workflow. */
  readonly runStatus?: RunStatus
  /** Set for the run of a workflow: its failing step, and the first ten unfinished steps, commands and waits. */
  readonly steps?: readonly string[]
  /** Those of `steps` that have failed at least five times. Set only if the run is `failing`. */
  readonly failingSteps?: readonly string[]
}

/** One page of instances, ordered by id. It may be short or empty, although more follow. */
export interface InstanceList {
  /** The type under which the instances are stored. The story of one is that of `<aggregateType>/<id>`. */
  readonly aggregateType: string
  readonly instances: readonly ProcessInstance[]
  /** Pass it as `after` to continue. It is null after the last page. */
  readonly next: string | null
}

/** How an instance has ended. */
export interface InstanceEnd {
  /** Null if retention has removed the instance's steps. So are the reason, the time and the state. */
  readonly endedBy: 'code' | 'operator' | null
  /** The operator's reason. */
  readonly reason: string | null
  /** @format date-time */
  readonly endedAt: string | null
  /** The sequence of the step that ended the instance, or of its removal. @count */
  readonly sequence: number
  /** The commands that it has decided, and whose outcome is not known yet. They are still sent. At most the newest 100. */
  readonly pendingCommands: readonly { readonly aggregate: AggregateKey; readonly command: string }[]
}

/** The end of an instance, with its last state. */
export interface FinishedInstance<State = unknown> extends InstanceEnd {
  /** As it was stored. An ended instance is not migrated. */
  readonly state: State | null
}

/** Options of `endInstance`. */
export interface EndInstanceOptions extends ReadOptions {
  /** The `run` that `listInstances` shows. It defaults to the first, so a repeated call never ends a restarted instance. */
  readonly run?: number
}

/** Options of `waitForEnd`. `timeoutMs` defaults to 10,000, and may be up to 600,000. */
export interface WaitForEndOptions extends ReadOptions {
  /** For instances that restart: waits for the first end at this step or later. Pass an earlier end's `sequence` + 1. */
  readonly fromSequence?: number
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
   * The first count of a workflow reads every run, and later ones are fast. If it runs out of time, its error has
   * `details.isIndexing`, and the work continues, so call it again.
   */
  countInstances(name: string, options?: InstancesOptions): Promise<InstanceCounts>
  /**
   * Migrates the running instances of one page to the active version. Repeat the call until `next` is null. Throws like
   * `countInstances`, and UNAVAILABLE while a newer version waits for its activation. After an error, call it again.
   */
  migrateInstances(name: string, options?: InstancesOptions): Promise<MigratedInstances>
  /** Lists one page of instances. Repeat the call until `next` is null. Throws like `countInstances`. */
  listInstances(name: string, options?: ListInstancesOptions): Promise<InstanceList>
  /**
   * Ends an instance: it cancels the timers, drops a parked event, and compensates nothing. If the instance has already
   * ended, it returns that end. Throws ENTITY_NOT_FOUND, SEQUENCE_CONFLICT with `details.run` if the instance is in another
   * run, and UNAVAILABLE while a member's release lacks the call.
   */
  endInstance(name: string, id: string, reason: string, options?: EndInstanceOptions): Promise<InstanceEnd>
  /**
   * Waits until an instance has ended, even if it has not begun yet or restarts at once. Throws TIMEOUT with the
   * `details.fromSequence` that continues the wait, and OVERLOADED if 10,000 calls are waiting on this node.
   */
  waitForEnd<State = unknown>(
    name: string & { readonly '~state'?: State },
    id: string,
    options?: WaitForEndOptions,
  ): Promise<FinishedInstance<State>>
  /**
   * Lists up to 1000 commands, oldest first, that their target refused or could not accept and that the process did not
   * handle. Throws ENTITY_NOT_FOUND if the process is not loaded and has no list.
   */
  refused(name: string, options?: ParkedOptions): Promise<readonly RefusedCommand[]>
  /**
   * Resends refused commands in their original order, and removes accepted ones from the list. Throws like `refused`,
   * and ENTITY_NOT_FOUND if the selection is not listed. If it is interrupted by an error such as UNAVAILABLE, call it
   * again. For a workflow, it also ends the stop and the backoffs of the selected run, or of all stopped and failing runs.
   */
  retryRefused(name: string, selection: RefusedSelection, options?: ParkedOptions): Promise<RefusedOutcome>
  /** Permanently discards refused commands. Throws like `retryRefused`. */
  dropRefused(name: string, selection: RefusedSelection, options?: ParkedOptions): Promise<RefusedOutcome>
}
