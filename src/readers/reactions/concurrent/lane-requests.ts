// Answers an operator's requests to list, retry, park or drop the events of the concurrent cursor.

import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import { GlynError } from '../../../core/errors.ts'
import { parseEventId } from '../../../core/events/record.ts'
import { pause } from '../../../time/waiting.ts'
import type { FailingEvent, ParkedEvent, ParkedOwner } from '../../dead-letters/parked-events.ts'
import type { Cursor, CursorInit } from '../cursor/cursor-types.ts'
import { findEventWork, haltOf } from '../lane/event-work.ts'
import type { FailurePolicy } from '../lane/failure-policy.ts'
import { refuseIfHalted } from '../write-stop.ts'
import type { AggregateLane } from './aggregate-lane.ts'
import type { DeferredEvent } from './deferred-list.ts'
import type { LaneRunner, RunnerParts } from './lane-runner.ts'

/** How long a request waits for a dropped event to finish if the drop cannot be stored, and how often it checks. */
const unstoredDrop = { timeoutMs: 2000, pollMs: 250 } as const

interface RequestParts extends Pick<RunnerParts, 'state' | 'window' | 'lanes' | 'policy'> {
  readonly runner: LaneRunner
  readonly load: () => Promise<void>
  /** Lets a cursor continue that `onError: 'stop'` has stopped. */
  readonly endStop: () => void
}

export function laneRequests(init: CursorInit, parts: RequestParts): ParkedOwner & Pick<Cursor, 'workOn'> {
  const { state, window, lanes, policy, runner, load, endStop } = parts
  const { reaction, partition, signal } = init
  const { clock, reasons } = init.environment

  /** A fan-out is listed from its first page on, so that an operator can stop it. */
  function listedOf(lane: AggregateLane): readonly DeferredEvent[] {
    const [row] = lane.rows
    const isFanOut = row !== undefined && lane.attempts.progress !== undefined
    const entry = lane.entry ?? (isFanOut ? lane.entryAt(row) : undefined)
    return entry === undefined ? [] : [lane.stored(entry)]
  }

  /** While an event is retried, its reason is that of `status`, even if it cannot be stored. */
  function shown(lane: AggregateLane, listed: DeferredEvent, hasReason: boolean): ParkedEvent {
    const { aggregate, event, type, sequence, attempts, time, state } = listed
    const about = { aggregate, sequence: parseEventId(event)?.sequence ?? 0 }
    const failure = state === 'parked' ? undefined : lane.attempts.failure
    const read = (): string =>
      failure === undefined ? reasons.read(listed, about) : policy.reasonOf(failure)
    const message = hasReason ? read() : ''
    return { aggregate, event, type, sequence, attempts, message, time, state }
  }

  /** A new leader learns of a fan-out only by running its lane, which a pause prevents. */
  function mayBeFanOut({ attempts, resumedEvent, phase }: AggregateLane): boolean {
    const isUnexamined = resumedEvent !== undefined && phase === 'ready' && attempts.event === resumedEvent
    return attempts.progress !== undefined || (isUnexamined && reaction.isActivity === true)
  }

  /** Throws unless the next leader will know of the operator's request, or has nothing left to do for it. */
  async function requireDurable(chosen: readonly AggregateLane[]): Promise<void> {
    // A lane that could not be deferred has its drop only in memory, until the event is finished.
    const isUnstored = (): boolean => chosen.some(lane => lane.entry === undefined && lane.isDropped)
    const untilMs = clock.now() + unstoredDrop.timeoutMs
    while (isUnstored() && !state.isOver && clock.now() < untilMs)
      await pause(clock, unstoredDrop.pollMs, signal)
    // With this code, the caller repeats the request on the next leader.
    if (signal.aborted || (state.phase === 'draining' && isUnstored()))
      throw new GlynError('NOT_LEADER', `this node no longer leads partition ${partition}`)
    if (isUnstored())
      throw new GlynError(
        'UNAVAILABLE',
        `the drop could not be stored on the list of waiting retries of partition ${partition}, which may be full. It takes effect unless the leader changes first. Repeat the command to check`,
      )
  }

  return {
    async parked(reasonsMax = Number.POSITIVE_INFINITY) {
      await load()
      const all = lanes.all.flatMap(lane => listedOf(lane).map(listed => ({ lane, listed })))
      return all.map(({ lane, listed }, at) => shown(lane, listed, at < reasonsMax))
    },
    workOn(query) {
      const own = lanes.of(aggregateName(query.aggregate))
      const [lane] = own
      const listed = lane?.entry && { ...shown(lane, lane.stored(lane.entry), true), lane }
      const halt = haltOf(init, { isStopped: state.hasStopped, isPaused: state.isPaused })
      return findEventWork({ ...init, policy, window, listed, lanes: () => own, halt }, query)
    },
    async handleParked(action, isChosen, named) {
      await load()
      refuseIfHalted(init)
      const isNamedDrop = action === 'drop' && named !== undefined
      // An event that has not failed is listed only because it is slow. An operator must name it to stop its fan-out.
      const mayHandle = (lane: AggregateLane): boolean =>
        (lane.entry !== undefined && (lane.phase === 'parked' || lane.attempts.count > 0)) ||
        (isNamedDrop && mayBeFanOut(lane))
      // Any other event needs its own id. With the aggregate's id, a repeated request would drop the next event too.
      const mayDropAny = isNamedDrop && reaction.isActivity === true
      const chosen = lanes.all.filter(
        lane =>
          (mayDropAny && lane.firstEvent === named) || (mayHandle(lane) && listedOf(lane).some(isChosen)),
      )
      for (const lane of chosen) {
        if (action === 'drop') lane.drop()
        lane.wake()
        lanes.store(lane)
      }
      await lanes.whenStored(chosen)
      if (chosen.length > 0) endStop()
      for (const lane of chosen) runner.start(lane)
      await requireDurable(chosen)
      return chosen.length
    },
    failing: () => lanes.inWindow.flatMap(lane => failingOf(lane, policy)),
    async urge(action, isChosen) {
      refuseIfHalted(init)
      // `handleParked` retries the deferred lanes, so only a request to park applies to them here.
      const eligible = action === 'retry' ? lanes.inWindow : lanes.all.filter(one => one.phase !== 'parked')
      const chosen = eligible.filter(lane => failingOf(lane, policy).some(isChosen))
      for (const lane of chosen) {
        if (lane.phase === 'running') lane.send({ type: 'request', action })
        else if (action === 'park') {
          lane.send({ type: 'park' })
          lanes.store(lane)
        } else {
          lane.wake()
          runner.start(lane)
        }
      }
      if (chosen.length > 0) endStop()
      await lanes.whenStored(chosen)
      return chosen.length
    },
  }
}

function failingOf(
  { aggregate, attempts, entry, rows: [row] }: AggregateLane,
  policy: FailurePolicy,
): readonly FailingEvent[] {
  const { type, index = 0 } = row ?? entry ?? {}
  const { event, count, postponed, failure } = attempts
  if (event === undefined || failure === undefined || type === undefined) return []
  return [
    { aggregate, event, type, index, stopsAll: false, attempts: count + postponed, ...policy.shown(failure) },
  ]
}
