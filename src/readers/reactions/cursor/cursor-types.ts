// What the ordered and the concurrent cursor have in common: their inputs, their interface, and the rule of a backfill.

import type { StoredEvent } from '../../../core/events/record.ts'
import type { LastError } from '../../../plugin/error-text.ts'
import type { ParkedEvents, ParkedOwner } from '../../dead-letters/parked-events.ts'
import type { LocalRows } from '../causal-order/lane-order.ts'
import type { PartitionCallStatus } from '../concurrent/call-status.ts'
import type { EventWork, WorkQuery } from '../lane/event-work.ts'
import type { BackfillRange } from '../missed-events.ts'
import type { RoutedRange } from '../partition/partition-routes.ts'
import type { PausedBy } from '../pauses.ts'
import type { Restores } from '../restores.ts'
import type { CursorProgressInit } from './cursor-progress.ts'
import type { OwnerPositions } from './read-window.ts'

export interface CursorInit extends CursorProgressInit {
  readonly partition: number
  readonly restores: Restores
  /** Omitted if events are never parked. If set, a lane holds the events of at most one aggregate. */
  readonly parked?: ParkedEvents
  /** True if the reaction has no position here yet. Events that an earlier version parked are then retried. */
  readonly isNew?: boolean
  /** The backfill range. Within it, only missed events are performed. */
  readonly fill?: Pick<BackfillRange, 'through' | 'isMissed'> | undefined
  /** Returns the committed index up to which the log may hold events for the reaction. The cursor reads no further. */
  readonly commitIndex: () => number
  /** Returns what has paused the reaction, if it is paused. */
  readonly pausedBy?: () => PausedBy | undefined
  /** Awaited before the next row, so that the checkpoint keeps up. */
  readonly whenRoom?: () => Promise<void> | undefined
}

export interface CursorStatus extends PartitionCallStatus {
  /** It excludes the entries that the cursor was not woken for. See `routed-cursor.ts`. */
  readonly position: number
  readonly state: 'running' | 'retrying' | 'stopped'
  /** The wall-clock time of the oldest unfinished event, or null if there is none or it is unread. */
  readonly waitingSinceMs: number | null
  /** The number of parked events. */
  readonly parked: number
  readonly lastError: LastError | null
}

export interface Cursor extends ParkedOwner {
  /** Reads the log up to `commitIndex`, as far as there is room. */
  advance(): void
  /** Takes the range without a read if it can, and otherwise advances. */
  receive(range: RoutedRange): void
  /** These three are like the fields of `status`, but inspect no lane. */
  position(): number
  waitingSinceMs(): number | null
  isPaused(): boolean
  /** Undefined during a stop of writes. */
  pausedBy(): PausedBy | undefined
  /** Returns what it is doing with these events, unless they are finished. */
  workOn(query: WorkQuery): readonly EventWork[]
  /** The concurrent cursor orders no lanes across partitions. */
  localRows?(): LocalRows
  /** Returns undefined unless its rows belong to instances, and those without unfinished rows can advance. */
  instancePositions?(): OwnerPositions | undefined
  /** Resolves when the finished work beyond the position is marked, or the leadership has ended. */
  mark(): Promise<void>
  /** Whether a stop of writes should wait for this cursor. */
  isWorking(): boolean
  /** Stores what a position cannot express, for a stop of writes. Returns the events whose calls may be repeated. */
  logAll(): Promise<readonly string[]>
  /** Lets the cursor go before other readers that catch up, until its position has reached the index. */
  awaitedThrough(index: number): void
  /** Called when `pausedBy`, or `isHeld` of the reaction, may have changed. Running calls finish. */
  pauseChanged(): void
  status(): CursorStatus
  /** Starts no new work, and resolves when the current work has finished. */
  drain(): Promise<void>
}

export const isLate = ({ fill }: CursorInit, { index }: StoredEvent): boolean =>
  fill !== undefined && index <= fill.through

/** Within a backfill, only the missed events are wanted. */
export const isKnown = (init: CursorInit, row: StoredEvent): boolean =>
  isLate(init, row) && init.fill?.isMissed(row) === false

export const laneOf = (init: CursorInit, row: StoredEvent): string | null | undefined =>
  isKnown(init, row) ? null : init.reaction.laneOf(row)
