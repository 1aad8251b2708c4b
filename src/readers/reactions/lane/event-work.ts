// Describes what a cursor is doing with some events of one aggregate. It looks only at memory, and reads no row.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { runningTime } from '../../../core/clock.ts'
import { eventIdOf, parseEventId, type StoredEvent } from '../../../core/events/record.ts'
import { isSameAggregateKey, keyOf, type ParkedEvent } from '../../dead-letters/parked-events.ts'
import type { PausedBy } from '../pauses.ts'
import type { Reaction, ReactionEnvironment } from '../reaction.ts'
import type { FailurePolicy } from './failure-policy.ts'
import type { Lane } from './lane.ts'
import { waitOf } from './lane-state.ts'
import type { WaitReason } from './waits.ts'

export interface AskedEvent extends Pick<StoredEvent, 'type' | 'sequence' | 'index' | 'timeMs'> {
  readonly id: string
  /** The instance or the tenant in whose tail the event may lie. */
  readonly owner?: string | undefined
}

export interface WorkQuery {
  readonly aggregate: AggregateKey
  /** In the order of their sequences. */
  readonly events: readonly AskedEvent[]
}

/** The first unfinished event of a lane. */
export interface EventWork {
  readonly event: string
  readonly type: string
  readonly state: 'waiting' | 'running' | 'failing' | 'limited' | 'paused' | 'parked' | 'stopped' | 'unknown'
  readonly cause?: WaitReason | undefined
  /** Omitted for a stop of writes. */
  readonly pausedBy?: PausedBy | undefined
  /** The event of another aggregate that must finish first. */
  readonly behind?: string | undefined
  readonly sinceMs?: number | undefined
  /** The wall-clock time of the next attempt. */
  readonly dueMs?: number | undefined
  readonly attempts?: number
  /** Set if it has failed, and is on the list of waiting retries, from which an operator can retry it at once. */
  readonly isListed?: boolean
  readonly reason?: string | undefined
}

export interface CursorView {
  readonly reaction: Reaction
  readonly environment: Pick<ReactionEnvironment, 'clock'>
  readonly policy: Pick<FailurePolicy, 'reasonOf'>
  readonly window: { readonly position: number; readIndexOf(owner: string | undefined): number }
  /** The aggregate's entry on the list of parked events, and the lane that works it off. */
  readonly listed: (ParkedEvent & { readonly lane?: Lane }) | undefined
  /** Returns the lanes whose rows are in memory. */
  lanes(): readonly Lane[]
  /** What keeps all lanes from starting. */
  readonly halt: Pick<EventWork, 'state' | 'cause' | 'pausedBy'> | undefined
}

export function findEventWork(view: CursorView, { aggregate, events }: WorkQuery): readonly EventWork[] {
  const { reaction, window, listed } = view
  const wanted = events.filter(({ type }) => reaction.wantsKind({ aggregateType: aggregate.type, type }))
  if (listed !== undefined && wanted.some(({ sequence }) => sequence >= listed.sequence))
    return [listedWork(view, listed, { aggregate, events })]
  const open = wanted.filter(({ index }) => index > window.position)
  if (open.length === 0) return []
  const isAsked = (row: StoredEvent): boolean =>
    isSameAggregateKey(keyOf(row), aggregate) && open.some(({ sequence }) => sequence === row.sequence)
  const found = view.lanes().flatMap(lane => {
    const row = lane.rows.find(isAsked)
    return row === undefined ? [] : laneWork(view, lane, row)
  })
  const unread = open.find(({ index, owner }) => index > window.readIndexOf(owner))
  if (found.length > 0 || unread === undefined) return found
  return [{ event: unread.id, type: unread.type, sinceMs: unread.timeMs, state: 'waiting', ...view.halt }]
}

function laneWork(view: CursorView, lane: Lane, own: StoredEvent): EventWork {
  const [first = own] = lane.rows
  const isFirst = isSameAggregateKey(keyOf(first), keyOf(own))
  const row = isFirst ? first : own
  const event = { event: eventIdOf(row), type: row.type, sinceMs: row.timeMs }
  if (isFirst) return { ...event, ...stateOf(view, lane) }
  // The other event's error is about another aggregate.
  return { ...event, state: 'waiting', cause: 'earlier-event', behind: eventIdOf(first), ...view.halt }
}

function listedWork(
  view: CursorView,
  listed: NonNullable<CursorView['listed']>,
  query: WorkQuery,
): EventWork {
  const { event, type, attempts, message } = listed
  const sinceMs = query.events.find(({ sequence }) => sequence === parseEventId(event)?.sequence)?.timeMs
  const reason = attempts > 0 || listed.state === 'parked' ? message : undefined
  const stored = { event, type, sinceMs, attempts, reason }
  if (listed.state === 'parked') return { ...stored, state: 'parked' }
  // The ordered cursor works off a released aggregate in a lane of its own.
  const lane = listed.lane ?? view.lanes().find(({ name }) => name === `!${event}`)
  if (lane === undefined) return { ...stored, state: 'waiting', ...view.halt }
  const live = stateOf(view, lane)
  // A new leader knows the last error only from the list.
  const isListed = listed.lane !== undefined && lane.attempts.count > 0
  return { ...stored, ...live, isListed, reason: live.reason ?? (live.attempts === 0 ? undefined : reason) }
}

function stateOf(
  { reaction, environment: { clock }, policy, halt }: CursorView,
  { state }: Lane,
): Omit<EventWork, 'event' | 'type'> {
  const { phase } = state
  const { count, postponed, failure, waitMessage } = state.attempts
  const attempts = count + postponed
  const failed = { attempts, reason: waitMessage ?? (failure && policy.reasonOf(failure)) }
  const cause = waitOf(state, reaction.limitReached?.() ?? 'concurrency')
  if (phase.type === 'parked') return { ...failed, state: 'parked' }
  if (cause === 'call') return { ...failed, cause, state: 'running' }
  if (halt !== undefined) return { ...failed, ...halt }
  if (cause === 'rate-limit' || cause === 'concurrency') return { ...failed, cause, state: 'limited' }
  const dueMs =
    phase.type === 'backing-off' ? clock.wallTime() + phase.untilMs - runningTime(clock) : undefined
  return { ...failed, cause, dueMs, state: attempts > 0 ? 'failing' : 'waiting' }
}

/** Returns what keeps all lanes of a cursor from starting. */
export function haltOf(
  { reaction, pausedBy }: { readonly reaction: Reaction; readonly pausedBy?: () => PausedBy | undefined },
  { isStopped, isPaused }: { readonly isStopped: boolean; readonly isPaused: boolean },
): CursorView['halt'] {
  if (isStopped) return { state: 'stopped' }
  if (reaction.isHeld?.() === true) return { state: 'waiting', cause: 'version' }
  return isPaused ? { state: 'paused', cause: 'paused', pausedBy: pausedBy?.() } : undefined
}
