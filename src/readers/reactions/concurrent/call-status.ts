// The part of a handler's status that describes its calls, its pause and its fan-outs.
import { type Backlog, sumBacklogs } from '../backlogs/backlog-status.ts'
import { lateListedMax, type OrderStatus, weightOf } from '../causal-order/order-notices.ts'
import { sumWaits, type Waits } from '../lane/waits.ts'
import type { PausedBy } from '../pauses.ts'

/** The progress of an event whose activity returns its commands in pages. */
export interface FanOutProgress {
  /** The id of the event. */
  readonly event: string
  /** The number of pages whose commands all have outcomes. @count */
  readonly pages: number
  /** The commands of these pages. @count */
  readonly commands: number
  /** When this node began or resumed the fan-out, in ISO 8601. @format date-time */
  readonly startedAt: string
}

/** The promises of a handler file that were rejected while nobody awaited them. They fail no call. */
export interface UnhandledRejections {
  /** Their number. It starts again after 15 minutes without one. @count */
  readonly count: number
  /** The id of the event whose call created the last such promise, or null if that is not known. */
  readonly event: string | null
  /** The reason of the last rejection. */
  readonly message: string
  /** The time of the last rejection, in ISO 8601. @format date-time */
  readonly time: string
}

/** These fields cover the partitions that this node leads. */
export interface CallStatus extends OrderStatus {
  /** Set if it is paused. The handlers and activities of a restored or recovered cluster start paused. */
  readonly pausedBy?: PausedBy
  /** Set with `pausedBy` if it is paused in only some of the partitions: their number. @count */
  readonly pausedPartitions?: number
  /** Set with `pausedBy` while the database's server is unconfirmed. Until then, `resume` is refused. */
  readonly waitsForServer?: true
  /** Set for a process manager of a restored or recovered cluster, whose timers wait for `resume`. */
  readonly areTimersPaused?: true
  /** The events of an activity, or of a handler with `concurrency`, that are in progress. */
  readonly calls?: {
    /** The number of events whose call is running, or whose result is being recorded or sent. @count */
    readonly running: number
    /** The number of events that wait for a free slot or for the rate limit. @count */
    readonly waiting: number
    /**
     * The number of slow or failing events on the list of waiting retries. They may also count as running or waiting.
     * @count
     */
    readonly deferred: number
  }
  /**
   * Why it makes no progress. `retry-list`: a list of waiting retries is full, so no further events are read.
   * `refused-list`: the list of refused commands is full.
   */
  readonly waitsFor?: 'retry-list' | 'refused-list'
  /**
   * The number of events that wait for each reason, without the events behind them. A reason that stops the whole
   * reaction, such as `paused`, is present even if its number is 0. Later releases may add reasons. The field is
   * omitted if nothing waits. @count @record
   */
  readonly waits?: Waits
  /**
   * The highest number of failed attempts at an event that is being retried. It is omitted if there is no such event.
   * @count
   */
  readonly failedAttempts?: number
  /**
   * The instances, tenants or aggregates whose events fail, exceed their share of the memory, or block others. It lists at
   * most five, and is omitted if there are none.
   */
  readonly backlogs?: readonly Backlog[]
  /** The oldest fan-outs in progress, at most 20. It is omitted if there are none. */
  readonly fanOuts?: readonly FanOutProgress[]
}

/** The status in one partition. */
export type PartitionCallStatus = { readonly [Field in keyof CallStatus]?: CallStatus[Field] | undefined }

const fanOutsMax = 20

export function sumCallStatus(all: readonly PartitionCallStatus[]): CallStatus {
  const pausedBy = all.find(one => one.pausedBy !== undefined)?.pausedBy
  const waitsFor = all.find(one => one.waitsFor !== undefined)?.waitsFor
  const waits = sumWaits(all.map(one => one.waits))
  const failedAttempts = Math.max(0, ...all.map(one => one.failedAttempts ?? 0))
  const counts = all.flatMap(({ calls }) => calls ?? [])
  const sum = (field: keyof (typeof counts)[number]): number =>
    counts.reduce((total, one) => total + one[field], 0)
  const fanOuts = all.flatMap(one => one.fanOuts ?? []).sort((a, b) => a.startedAt.localeCompare(b.startedAt))
  const backlogs = sumBacklogs(all.flatMap(one => one.backlogs ?? []))
  return {
    ...sumOrderStatus(all),
    ...(backlogs.length > 0 && { backlogs }),
    ...(pausedBy === undefined ? {} : { pausedBy }),
    ...(pausedBy !== undefined && all.some(one => one.waitsForServer) && { waitsForServer: true }),
    ...(all.some(one => one.areTimersPaused) && { areTimersPaused: true }),
    ...(counts.length === 0
      ? {}
      : { calls: { running: sum('running'), waiting: sum('waiting'), deferred: sum('deferred') } }),
    ...(waitsFor === undefined ? {} : { waitsFor }),
    ...(Object.keys(waits).length === 0 ? {} : { waits }),
    ...(failedAttempts === 0 ? {} : { failedAttempts }),
    ...(fanOuts.length === 0 ? {} : { fanOuts: fanOuts.slice(0, fanOutsMax) }),
  }
}

function sumOrderStatus(all: readonly PartitionCallStatus[]): OrderStatus {
  const waits = all.flatMap(one => one.orderWait ?? [])
  const [orderWait] = waits.toSorted((a, b) => weightOf(b) - weightOf(a))
  const continuesWithout = [...new Set(all.flatMap(one => one.continuesWithout ?? []))].sort((a, b) => a - b)
  const late = all.flatMap(one => one.lateInstances ?? [])
  // After a change of leader, two nodes can report the same instance.
  const listed = late.flatMap(one => one.instances)
  const repeated = listed.length - new Set(listed).size
  const instances = [...new Set(listed)].slice(0, lateListedMax)
  return {
    ...(orderWait && { orderWait }),
    ...(continuesWithout.length > 0 && { continuesWithout }),
    ...(late.length > 0 && {
      lateInstances: { count: late.reduce((sum, one) => sum + one.count, 0) - repeated, instances },
    }),
  }
}
