// The lane of one aggregate in the concurrent cursor, and its entry on the list of parked events.
import { aggregateName } from '../../core/aggregate-name.ts'
import { invariant } from '../../core/assert.ts'
import { type Clock, runningTime } from '../../core/clock.ts'
import type { AggregateKey } from '../../core/command.ts'
import { eventIdOf, type PartPosition, partIn, type StoredEvent } from '../../core/record.ts'
import { movedTo, nextOf } from '../dead-letters/parked-events.ts'
import type { Reasons } from '../dead-letters/reasons.ts'
import type { DeferredEvent } from './deferred-list.ts'
import { Lane } from './lane.ts'
import { type LaneState, resumedLane } from './lane-state.ts'

const messageCharactersMax = 500

/** A deferred lane has no rows in the read window, and holds only the few that it has read again. */
export class AggregateLane extends Lane {
  readonly aggregate: AggregateKey
  /** True if the lane was loaded from the list, so the checkpoint may have passed any of its events. */
  readonly isResumed: boolean
  /** The event that the entry named when it was loaded. */
  readonly resumedEvent: string | undefined
  /** Set once the lane is deferred. It describes the first unfinished event. */
  entry: DeferredEvent | undefined
  /** Set while the lane is `deferring`, and resolves when that has ended. */
  whenDeferred: Promise<void> | undefined
  /** The number of rows that the reader has left to this deferred lane. */
  heldBack = 0

  /** With `entry`, it resumes a lane that an earlier leader deferred. */
  constructor(aggregate: AggregateKey, entry?: DeferredEvent) {
    super(aggregateName(aggregate), entry && stateOf(entry))
    this.aggregate = aggregate
    this.entry = entry
    this.isResumed = entry !== undefined
    this.resumedEvent = entry?.event
  }

  /** The first unfinished event of a deferred lane. */
  get next(): PartPosition | undefined {
    return this.entry && nextOf(this.entry)
  }

  /** The id of the first unfinished event, or undefined while the lane is looking for it. */
  get firstEvent(): string | undefined {
    const [row] = this.rows
    return row === undefined ? this.attempts.event : eventIdOf(row)
  }

  /** Returns the entry for this row as the first unfinished one. */
  entryAt(row: StoredEvent, reasons: Reasons, wallTimeMs: number): DeferredEvent {
    const { event, count, failure, progress } = this.attempts
    invariant(event === eventIdOf(row), 'an entry describes the attempts at its own event')
    const why =
      progress === undefined
        ? 'its call is slow, or its aggregate has a backlog'
        : 'its fan-out is in progress'
    const message = failure?.message ?? `it has not failed; ${why}`
    const entry: DeferredEvent = {
      aggregate: this.aggregate,
      event,
      type: row.type,
      sequence: row.sequence,
      index: row.index,
      attempts: count,
      ...reasons.keep(message.slice(0, messageCharactersMax), row),
      time: failure?.time ?? new Date(wallTimeMs).toISOString(),
      state: 'retrying',
    }
    return movedTo(entry, { sequence: row.sequence, ...partIn(row) })
  }

  /** Returns the entry with the lane's current state. */
  stored(entry: DeferredEvent, clock: Clock): DeferredEvent {
    const { dueMs: _, isDropped: __, ...rest } = entry
    const { phase, attempts } = this.state
    return {
      ...rest,
      state: phase.type === 'parked' ? 'parked' : 'retrying',
      ...(phase.type === 'backing-off'
        ? { dueMs: Math.round(clock.wallTime() + phase.untilMs - runningTime(clock)) }
        : {}),
      ...(attempts.request === 'drop' ? { isDropped: true } : {}),
    }
  }
}

const stateOf = ({ event, attempts, state, isDropped }: DeferredEvent): LaneState =>
  resumedLane({ event, count: attempts, isParked: state === 'parked', isDropped: isDropped === true })
