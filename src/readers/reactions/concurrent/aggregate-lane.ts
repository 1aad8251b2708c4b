// The lane of one aggregate in the concurrent cursor, and its entry on the list of parked events.
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { invariant } from '../../../core/assert.ts'
import { runningTime } from '../../../core/clock.ts'
import { eventIdOf, nextPartPosition, partIn, type StoredEvent } from '../../../core/events/record.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { toError } from '../../../plugin/error-text.ts'
import { messageCharactersMax, movedTo } from '../../dead-letters/parked-events.ts'
import { Lane } from '../lane/lane.ts'
import type { LaneState } from '../lane/lane-state.ts'
import type { ReactionEnvironment } from '../reaction.ts'
import type { DeferredEvent } from './deferred-list.ts'

/** Where the lane's events are kept. It is separate from the phase, because a deferred lane continues to run and back off. */
type LaneStorage =
  /** They are in the read window, so they block the checkpoint. */
  | { readonly type: 'window' }
  /** They are still there, while the entry is written. If the leadership ends first, the lane stays in this state. */
  | { readonly type: 'deferring'; readonly written: Promise<void> }
  /** The checkpoint passes them. The entry describes the first one, and `rows` holds the few that were read again. */
  | { readonly type: 'deferred'; readonly entry: DeferredEvent }

const nextStorage = { window: 'deferring', deferring: 'deferred', deferred: undefined } as const

export class AggregateLane extends Lane {
  readonly aggregate: AggregateKey
  /** The event of the entry from which the lane was loaded, if any. The checkpoint may have passed any later one too. */
  readonly resumedEvent: string | undefined
  /** The number of rows that the reader has left to this deferred lane. */
  heldBack = 0
  readonly #environment: ReactionEnvironment
  #storage: LaneStorage

  /** With `entry`, it resumes a lane that an earlier leader deferred. */
  constructor(environment: ReactionEnvironment, aggregate: AggregateKey, entry?: DeferredEvent) {
    super(aggregateName(aggregate), entry && stateOf(entry))
    this.aggregate = aggregate
    this.resumedEvent = entry?.event
    this.#environment = environment
    this.#storage = entry === undefined ? { type: 'window' } : { type: 'deferred', entry }
  }

  get storage(): LaneStorage {
    return this.#storage
  }

  /** Undefined unless the lane is deferred. */
  get entry(): DeferredEvent | undefined {
    return this.#storage.type === 'deferred' ? this.#storage.entry : undefined
  }

  get isAtLimit(): boolean {
    return this.state.phase.type === 'running' && this.state.phase.step === 'limit'
  }

  /** The id of the first unfinished event, or undefined while the lane is looking for it. */
  get firstEvent(): string | undefined {
    const [row] = this.rows
    return row === undefined ? this.attempts.event : eventIdOf(row)
  }

  moveTo(next: LaneStorage): void {
    invariant(next.type === nextStorage[this.#storage.type], 'a lane is deferred once, and in two steps')
    this.#storage = next
  }

  setEntry(entry: DeferredEvent): void {
    invariant(this.#storage.type === 'deferred', 'only a deferred lane has an entry')
    this.#storage = { type: 'deferred', entry }
  }

  /** Asks the reaction to give up the first event. */
  drop(): void {
    if (this.firstEvent !== undefined) this.send({ type: 'select', event: this.firstEvent })
    this.send({ type: 'request', action: 'drop' })
  }

  /** Removes this row, which is the first, and moves the entry past it. */
  finish(row: StoredEvent): void {
    invariant(this.#storage.type !== 'deferring', 'an event does not finish while its entry is being written')
    this.rows.shift()
    this.send({ type: 'finish' })
    if (this.entry === undefined) return
    const [next] = this.rows
    if (next !== undefined) this.begin(next)
    this.setEntry(next === undefined ? movedTo(this.entry, nextPartPosition(row)) : this.entryAt(next))
  }

  /** Returns the entry for this row as the first unfinished one. */
  entryAt(row: StoredEvent): DeferredEvent {
    const { clock, reasons } = this.#environment
    const { event, count, failure, progress } = this.attempts
    invariant(event === eventIdOf(row), 'an entry describes the attempts at its own event')
    const why =
      progress === undefined
        ? 'its call is slow, or its aggregate has a backlog'
        : 'its fan-out is in progress'
    const reason = failure && locatedMessage(toError(failure), messageCharactersMax)
    const entry: DeferredEvent = {
      aggregate: this.aggregate,
      event,
      type: row.type,
      sequence: row.sequence,
      index: row.index,
      attempts: count,
      ...reasons.keep(reason ?? `it has not failed; ${why}`, row, this.failureKeys),
      time: failure?.time ?? new Date(clock.wallTime()).toISOString(),
      state: 'retrying',
      ...(this.entry?.reader !== undefined && { reader: this.entry.reader }),
    }
    return movedTo(entry, { sequence: row.sequence, ...partIn(row) })
  }

  /** Returns the entry with the lane's current state. */
  stored({ dueMs: _, isDropped: __, ...rest }: DeferredEvent): DeferredEvent {
    const { clock } = this.#environment
    const { phase } = this.state
    return {
      ...rest,
      state: phase.type === 'parked' ? 'parked' : 'retrying',
      ...(phase.type === 'backing-off'
        ? { dueMs: Math.round(clock.wallTime() + phase.untilMs - runningTime(clock)) }
        : {}),
      ...(this.isDropped ? { isDropped: true } : {}),
    }
  }
}

const stateOf = ({ event, attempts, state, isDropped }: DeferredEvent): LaneState => ({
  phase: { type: state === 'parked' ? 'parked' : 'ready' },
  attempts: { event, count: attempts, postponed: 0, request: isDropped === true ? 'drop' : undefined },
  index: 0,
})
