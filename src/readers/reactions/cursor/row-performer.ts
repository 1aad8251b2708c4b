// Makes the attempts of the ordered cursor, and moves an event that the failure policy parks to the list of parked events.

import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { type ParkedEvents, parkedMax } from '../../dead-letters/parked-events.ts'
import { Halted } from '../concurrent/lane-turn.ts'
import type { FailurePolicy } from '../lane/failure-policy.ts'
import type { RunStep } from '../lane/lane-state.ts'
import type { Reaction } from '../reaction.ts'
import type { Restores } from '../restores.ts'
import type { OrderedLane } from './lanes.ts'

/** `done` also covers a row that was skipped or parked. A `halted` row was not attempted to its end, and stays in its lane. */
export type RowResult =
  { readonly type: 'done' | 'halted' | 'stop' } | { readonly type: 'retry'; readonly delayMs: number }

export interface RowPerformer {
  perform(lane: OrderedLane, row: StoredEvent): Promise<RowResult>
  /** Resolves when the parking operations that are in progress have ended. */
  whenParked(): Promise<unknown>
  /** Resolves when no row is being performed. */
  whenIdle(): Promise<void>
}

export interface RowPerformerInit {
  readonly reaction: Reaction
  readonly partition: number
  readonly restores: Restores
  readonly parked?: ParkedEvents
  readonly signal: AbortSignal
  /** Whether the row is being backfilled. */
  readonly isLate: (row: StoredEvent) => boolean
  /** Called for a row that leaves its lane, because an earlier event of its aggregate was parked. */
  readonly onHeldBack: (row: StoredEvent) => void
  readonly policy: FailurePolicy
  /** Returns a signal that is aborted while no call may start. */
  readonly halt: () => AbortSignal
  /** While it is true, a failure does not count and has no backoff, because the cursor starts nothing. */
  readonly isWaitingForWrites: () => boolean
  readonly isWindowFull: () => boolean
  readonly lendSlot: <Result>(waiting: Promise<Result>) => Promise<Result>
}

export function createRowPerformer(init: RowPerformerInit): RowPerformer {
  const { reaction, partition, restores, parked, signal, isLate, policy } = init
  /** The parking operations in progress. A process manager first lists the event for operators. */
  const parking = new Set<Promise<void>>()
  const drained: (() => void)[] = []
  let inFlight = 0

  async function perform(lane: OrderedLane, row: StoredEvent): Promise<RowResult> {
    inFlight += 1
    const context = {
      partition,
      signal,
      halt: init.halt(),
      attempt: lane.attempts.count + 1,
      restore: restores.before(row.index),
      isParkRequested: lane.attempts.request === 'park',
      isLate: isLate(row),
      isWindowFull: init.isWindowFull,
      markPersonal: (keys: readonly string[]) => lane.markPersonal(keys),
      withoutSlot: <Result>(step: RunStep, waiting: Promise<Result>) =>
        lane.waitFor(step, init.lendSlot(waiting)),
    }
    try {
      const performing = reaction.perform(row, context)
      if (performing !== undefined) await performing
      if (lane.released !== undefined) {
        const { event, attempts } = lane.released
        if (event === eventIdOf(row)) await reaction.onReleased?.(row, attempts, context)
        await parked?.done(lane.released, row)
      }
      return { type: signal.aborted ? 'halted' : 'done' }
    } catch (error) {
      const isExcused = signal.aborted || error instanceof Halted || init.isWaitingForWrites()
      return isExcused ? { type: 'halted' } : await fail(lane, row, error)
    } finally {
      inFlight -= 1
      if (inFlight === 0) for (const notifyDrained of drained.splice(0)) notifyDrained()
    }
  }

  async function fail(lane: OrderedLane, row: StoredEvent, error: unknown): Promise<RowResult> {
    const judgement = policy.judge(lane, row, { error, isReleased: lane.released !== undefined })
    const isUnparked = judgement.action === 'park' && !(await park(lane, row, judgement.message))
    const action = isUnparked ? 'retry' : judgement.action
    judgement.report(action)
    if (action === 'retry') return { type: 'retry', delayMs: judgement.delayMs }
    return { type: action === 'stop' ? 'stop' : 'done' }
  }

  /** Parks the row and holds back the later events of its aggregate. Returns false if parking is not possible now. */
  async function park(lane: OrderedLane, row: StoredEvent, message: string): Promise<boolean> {
    if (parked === undefined) return false
    const isAgain = lane.released?.event === eventIdOf(row)
    const attempts = isAgain ? lane.released.attempts + 1 : lane.attempts.count
    if (lane.released === undefined && parked.count >= parkedMax) {
      policy.reportError(
        new Error(`${parkedMax} events of partition ${partition} are parked, which is the limit`),
      )
      return false
    }
    const { promise: over, resolve: end } = Promise.withResolvers<void>()
    parking.add(over)
    try {
      await reaction.onPark?.(row, { message, attempts }, { signal, restore: restores.before(row.index) })
      await parked.park(row, { message, attempts }, lane.failureKeys)
    } catch (error) {
      if (!signal.aborted) policy.reportError(error)
      return false
    } finally {
      parking.delete(over)
      end()
    }
    const later = lane.rows.splice(1)
    for (const one of later) {
      if (parked.holds(one)) init.onHeldBack(one)
      else lane.rows.push(one)
    }
    return true
  }

  return {
    perform,
    whenParked: () => Promise.all(parking),
    whenIdle: () => (inFlight === 0 ? Promise.resolve() : new Promise(resolve => drained.push(resolve))),
  }
}
