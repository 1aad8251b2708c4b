// Runs the lanes of the concurrent cursor: it makes their attempts, and acts on each outcome.

import { InvariantError } from '../../../core/assert.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { skippingClock } from '../../../time/skipping-clock.ts'
import { tenantOf } from '../backlogs/owner-shares.ts'
import { type CursorInit, isLate } from '../cursor/cursor-types.ts'
import type { ReadWindow } from '../cursor/read-window.ts'
import type { FailedAttempt, FailurePolicy } from '../lane/failure-policy.ts'
import { isHalted } from '../write-stop.ts'
import type { AggregateLane } from './aggregate-lane.ts'
import type { ConcurrentState } from './concurrent-state.ts'
import type { LaneTable } from './lane-table.ts'
import { createLaneTurn, Halted } from './lane-turn.ts'
import { refillLane } from './refill-lane.ts'

/** The delay before a deferred lane retries a failed read. */
const refillRetryMs = 1000

export interface RunnerParts {
  readonly state: ConcurrentState
  readonly window: ReadWindow
  readonly lanes: LaneTable
  readonly policy: FailurePolicy
  /** Returns a signal that is aborted while no call may start. */
  readonly halt: () => AbortSignal
  readonly advance: () => void
  /** Asks for a check for slow lanes. */
  readonly checkSoon: () => void
  /** Called when a row has left the read window. */
  readonly onClosed: () => void
  readonly onStopped: () => void
}

export interface LaneRunner {
  readonly runs: ReadonlySet<Promise<void>>
  /** Does nothing unless the lane is ready and may run. */
  start(lane: AggregateLane): void
  backOff(lane: AggregateLane, delayMs: number): void
}

export function createLaneRunner(init: CursorInit, parts: RunnerParts): LaneRunner {
  const { reaction, partition, restores, environment, signal } = init
  const { state, window, lanes, policy } = parts
  const { clock } = environment
  const runs = new Set<Promise<void>>()

  /** A pause holds back only calls. A lane may still give up a dropped event, and then look for its next one. */
  function mayRun(lane: AggregateLane): boolean {
    const makesNoCall =
      (lane.isDropped && !isHalted(init)) || (lane.entry !== undefined && lane.firstEvent === undefined)
    return !state.isOver && (!state.isPaused || makesNoCall)
  }

  function start(lane: AggregateLane): void {
    if (lane.phase !== 'ready' || !lanes.has(lane) || !mayRun(lane)) return
    lane.send({ type: 'start' })
    if (lane.entry === undefined) parts.checkSoon()
    const running: Promise<void> = run(lane).then(() => {
      runs.delete(running)
      parts.advance()
    })
    runs.add(running)
  }

  function backOff(lane: AggregateLane, delayMs: number): void {
    lane.backOff(skippingClock(clock), delayMs, () => start(lane))
    if (state.isOver) lane.cancelTimer()
  }

  /** Each step returns false once it has taken the lane out of the phase `running`. Another run may then start at any time. */
  async function run(lane: AggregateLane): Promise<void> {
    try {
      for (;;) {
        if (lane.storage.type === 'deferring') await lane.storage.written
        const [row] = lane.rows
        if (row === undefined && lane.entry === undefined) return lanes.remove(lane)
        if (!mayRun(lane)) {
          // A deferred lane reads its events again after the pause, so that an erasure in between applies to them.
          if (lane.entry !== undefined) lane.rows = []
          return lane.send({ type: 'yield' })
        }
        // A deferred lane must not read into its tenant's tail, whose rows would then be performed twice.
        const readIndex = window.readIndexOf(tenantOf(lane.aggregate.id))
        const step = row === undefined ? refillLane(init, lanes, lane, readIndex) : perform(lane, row)
        if (!(await step)) return
      }
    } catch (error) {
      if (error instanceof InvariantError) throw error
      if (state.isOver) return lane.send({ type: 'yield' })
      policy.reportError(error)
      backOff(lane, refillRetryMs)
    }
  }

  async function perform(lane: AggregateLane, row: StoredEvent): Promise<boolean> {
    lane.begin(row)
    const wasDropped = lane.isDropped
    const failed = await attemptRow(lane, row)
    if (lane.storage.type === 'deferring') await lane.storage.written
    if (failed?.error instanceof Halted || signal.aborted) return true
    if (failed === undefined) return await finish(lane, row)
    if (isHalted(init)) return true
    const { action, delayMs, isChosenDelay, report } = policy.judge(lane, row, failed)
    // If the drop arrived during this attempt, the next attempt gives up at once.
    if (!wasDropped && lane.isDropped) return true
    report(action)
    if (action === 'skip') return await finish(lane, row)
    if (action === 'stop') {
      state.stop()
      parts.onStopped()
      return true
    }
    if (action === 'park') lane.send({ type: 'park' })
    else backOff(lane, delayMs)
    if (lane.entry !== undefined) {
      lane.setEntry(lane.entryAt(row))
      // The event is read again for the next attempt, so that an erasure in between applies to it.
      lane.rows = []
    }
    // An ordinary backoff is not stored, because a long outage would fill the log.
    if (action === 'park' || isChosenDelay) lanes.store(lane)
    return false
  }

  /** Returns undefined if the reaction has performed the row. */
  async function attemptRow(lane: AggregateLane, row: StoredEvent): Promise<FailedAttempt | undefined> {
    const halt = parts.halt()
    const lastRestore = restores.before(Number.POSITIVE_INFINITY)
    let retryByMs = Number.POSITIVE_INFINITY
    const retryBy = (wallTimeMs: number): void => {
      retryByMs = wallTimeMs
    }
    const turn = createLaneTurn(lane, {
      clock,
      halt,
      lastRestore,
      retryBy,
      tenant: tenantOf(row.aggregateId),
    })
    try {
      const restore = restores.before(row.index)
      const attempt = turn.attempt()
      const markPersonal = (keys: readonly string[]): void => lane.markPersonal(keys)
      const context = {
        partition,
        signal,
        halt,
        attempt,
        restore,
        isLate: isLate(init, row),
        turn,
        markPersonal,
      }
      await reaction.perform(row, context)
      return undefined
    } catch (error) {
      return { error, retryByMs }
    }
  }

  async function finish(lane: AggregateLane, row: StoredEvent): Promise<true> {
    lane.finish(row)
    if (lane.entry !== undefined) return true
    window.countPerformed()
    window.close(row)
    parts.onClosed()
    const backpressure = init.whenRoom?.()
    if (backpressure !== undefined) await lane.waitFor('checkpoint', backpressure)
    return true
  }

  return { runs, start, backOff }
}
