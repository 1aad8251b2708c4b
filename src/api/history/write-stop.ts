// The options and results of `stopWrites` and `resumeWrites`.
import type { UnfinishedCalls } from '../../aggregates/stop-marker.ts'
import type { SubscriptionFilter } from '../../core/events/event-filter.ts'

export const stopWaitMsDefault = 30_000
/** The default timeout is the wait for calls, and this much for the rest. */
export const stopRestMs = 60_000

/** The options of `stopWrites`. */
export interface StopWritesOptions {
  /** How long running calls and leases may take to record their results. Defaults to 30,000. */
  readonly waitMs?: number
  /** The deadline of the whole call. It must exceed `waitMs`, and defaults to 90,000. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** The state in which `stopWrites` has left the cluster. */
export interface StoppedWrites {
  /** When the stop began. @format date-time */
  readonly stoppedAt: string
  /** The calls and leases without a recorded result. They are repeated when work continues. */
  readonly unfinished: readonly UnfinishedCalls[]
  /** The open subscriptions that sent no `history`. A regrouped cluster cannot recognise their position tokens. */
  readonly subscriptionsWithoutHistory: readonly {
    readonly node: string
    readonly filter: SubscriptionFilter
  }[]
  /** The members that did not report their subscriptions. */
  readonly silentMembers: readonly string[]
  /** The external projections that have not reached the end. */
  readonly laggingProjections: readonly string[]
  /** The archive that now ends at the stop, or null if there is none. */
  readonly archive: string | null
}

/** The result of `resumeWrites`. */
export interface ResumedWrites {
  readonly wasStopped: boolean
}
