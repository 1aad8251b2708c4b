// The operator's API for handlers and activities.
import type { ParkedEventsApi } from './consumers-api.ts'
import type { ReadOptions } from './queries-api.ts'
import type { ReactionTotal } from './reaction-totals.ts'

/** The state of a handler, an activity or a process manager after `pause` or `resume`. */
export interface PauseOutcome {
  readonly name: string
  readonly isPaused: boolean
}

/** Manages handlers and activities in the whole cluster. */
export interface HandlersApi extends ParkedEventsApi {
  /** Lists the handlers and activities by name, with their figures in the whole cluster. Check `isComplete`. */
  list(options?: ReadOptions): Promise<readonly ReactionTotal[]>
  /**
   * Stops new calls until `resume`, also across restarts and leader changes. Running calls finish, and their results are
   * recorded. Throws ENTITY_NOT_FOUND, and UNAVAILABLE if a partition has no leader. Some
   * partitions may be paused after a failure, so repeat the call.
   */
  pause(name: string, options?: ReadOptions): Promise<PauseOutcome>
  /** Ends a pause, including the one with which the activities of a restored cluster start. Throws like `pause`. */
  resume(name: string, options?: ReadOptions): Promise<PauseOutcome>
}
