// The unfinished events of one aggregate in the concurrent cursor, and the state of the attempts at the first of them.
import { aggregateName } from '../../core/aggregate-name.ts'
import type { Cancel } from '../../core/clock.ts'
import type { AggregateKey } from '../../core/command.ts'
import { eventIdOf, type PartPosition, partIn, type StoredEvent } from '../../core/record.ts'
import type { LastError } from '../../plugin/error-text.ts'
import { movedTo, nextOf } from '../dead-letters/parked-events.ts'
import type { Reasons } from '../dead-letters/reasons.ts'
import type { DeferredEvent } from './deferred-list.ts'
import type { PageProgress } from './lane-turn.ts'

const messageCharactersMax = 500

/** The state of the attempts at one event. */
export interface Attempts {
  readonly event: string
  /** The number of failed calls. */
  count: number
  /** The number of other failures, which only determines the backoff. */
  postponed: number
  failure?: LastError
  /** The message of the last failed call. */
  callMessage?: string
  waitsFor?: 'refused-list' | undefined
  progress?: PageProgress
  isDropped?: boolean
  isParkRequested?: boolean
}

export class AggregateLane {
  readonly name: string
  readonly aggregate: AggregateKey
  /** The rows in the read window. A deferred lane has none there, and holds only the few that it has read again. */
  rows: StoredEvent[] = []
  attempts: Attempts | undefined
  /** Set once the lane is deferred. It describes the first unfinished event. */
  entry: DeferredEvent | undefined
  /** Set while the entry is being written for the first time. */
  deferring: Promise<void> | undefined
  /** The number of rows that the reader has left to this deferred lane. */
  heldBack = 0
  /** True if the lane was loaded from the list, so the checkpoint may have passed any of its events. */
  isResumed = false
  isRunning = false
  isAtGate = false
  isParked = false
  /** The `runningTime` at which the first call for the first row started. */
  startedMs: number | undefined
  /** Set during a backoff. `untilMs` is a `runningTime`. */
  backoff: { readonly untilMs: number; readonly cancel: Cancel } | undefined

  constructor(aggregate: AggregateKey) {
    this.aggregate = aggregate
    this.name = aggregateName(aggregate)
  }

  /** Resumes a lane that an earlier leader deferred. */
  static of(entry: DeferredEvent): AggregateLane {
    const lane = new AggregateLane(entry.aggregate)
    lane.entry = entry
    lane.isResumed = true
    lane.isParked = entry.state === 'parked'
    lane.attempts = {
      event: entry.event,
      count: entry.attempts,
      postponed: 0,
      isDropped: entry.isDropped === true,
    }
    return lane
  }

  /** The first unfinished event of a deferred lane. */
  get next(): PartPosition | undefined {
    return this.entry && nextOf(this.entry)
  }

  /** Returns the attempts at this row, which are reset if the last ones were at another event. */
  attemptsAt(row: StoredEvent): Attempts {
    const event = eventIdOf(row)
    if (this.attempts?.event !== event) this.attempts = { event, count: 0, postponed: 0 }
    return this.attempts
  }

  /** Returns the entry for this row as the first unfinished one. */
  entryAt(row: StoredEvent, reasons: Reasons, wallTimeMs: number): DeferredEvent {
    const { event, count, failure } = this.attemptsAt(row)
    const message = failure?.message ?? 'it has not failed; its call is slow, or its aggregate has a backlog'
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
  stored(
    entry: DeferredEvent,
    now: { readonly wallTimeMs: number; readonly runningMs: number },
  ): DeferredEvent {
    const { dueMs: _, isDropped: __, ...rest } = entry
    const { backoff } = this
    return {
      ...rest,
      state: this.isParked ? 'parked' : 'retrying',
      ...(backoff === undefined
        ? {}
        : { dueMs: Math.round(now.wallTimeMs + backoff.untilMs - now.runningMs) }),
      ...(this.attempts?.isDropped === true ? { isDropped: true } : {}),
    }
  }

  endBackoff(): void {
    this.backoff?.cancel()
    this.backoff = undefined
  }
}
