// The ordered cursor runs one reaction in one partition.
//
// The problem: events must be performed in order, but one event that keeps failing must not block unrelated ones, and
// the progress must still fit into one number, from which the next leader continues.
//
// So each wanted event (a row) joins a lane, such as that of its process instance. A lane performs its rows one at a
// time, and a failure delays only that lane. The read window has the rows that are read and not finished. The position
// lies just before the first of them, so a crash may repeat a row, but never skips one. The window is bounded: while it
// is full, reading waits.
//
//   log → `cursor-intake.ts` → `lanes.ts` → `run`, below → `row-performer.ts` → `cursor-progress.ts` → checkpoint
//
// Three states are independent of each other:
// - the mode of the cursor, which says whether it may read and call (`cursor-gate.ts`);
// - the phase of its intake, which allows one read at a time (`cursor-intake.ts`);
// - the phase of each lane (`../lane/lane-state.ts`).
//
// The mode may change during any wait, so a lane asks the gate again before each call.

import type { StoredEvent } from '../../../core/events/record.ts'
import { skippingClock } from '../../../time/skipping-clock.ts'
import { isSameAggregateKey, type ParkedEvent } from '../../dead-letters/parked-events.ts'
import { listBacklogs } from '../backlogs/backlog-status.ts'
import { OrderedRows } from '../causal-order/ordered-rows.ts'
import { findEventWork, haltOf } from '../lane/event-work.ts'
import { createFailurePolicy } from '../lane/failure-policy.ts'
import { countWaits, mostFailures } from '../lane/lane.ts'
import { waitOf } from '../lane/lane-state.ts'
import { sumWaits } from '../lane/waits.ts'
import { refuseIfHalted } from '../write-stop.ts'
import { CursorGate } from './cursor-gate.ts'
import { createCursorIntake } from './cursor-intake.ts'
import { createCursorProgress } from './cursor-progress.ts'
import { type Cursor, type CursorInit, type CursorStatus, isLate } from './cursor-types.ts'
import { Lanes, type OrderedLane } from './lanes.ts'
import { createRowPerformer, type RowResult } from './row-performer.ts'

const isCalling = ({ state: { phase } }: OrderedLane): boolean =>
  phase.type === 'running' && phase.step === 'call'

export function createCursor(init: CursorInit): Cursor {
  const { reaction, environment, signal, parked } = init
  const { clock } = environment
  const progress = createCursorProgress(init)
  const { window } = progress
  const backoffClock = clock.skips?.hasExactRetries === true ? skippingClock(clock) : clock
  const gate = new CursorGate(init)
  const lanes = new Lanes(reaction.lanesMax)
  const [order, laneOrder] = [reaction.order, environment.laneOrder]
  const ordered =
    order &&
    laneOrder &&
    new OrderedRows({
      order,
      laneOrder,
      partition: init.partition,
      tails: window.tails,
      restores: init.restores,
      laneOf: row => reaction.laneOf(row),
      isLate: row => isLate(init, row),
      halt: () => gate.halt,
    })
  const close = (row: StoredEvent): void => {
    window.close(row)
    ordered?.close(row)
  }
  const isFull = (): boolean => window.readIndex < init.commitIndex() && !window.hasRoom
  const policy = createFailurePolicy(init)
  const performer = createRowPerformer({
    ...init,
    isLate: row => isLate(init, row),
    onHeldBack: close,
    policy,
    halt: () => gate.halt,
    isWaitingForWrites: () => gate.isWaitingForWrites,
    isWindowFull: isFull,
    lendSlot(waiting) {
      const lent = lanes.lendSlot(waiting)
      startLanes()
      return lent
    },
  })
  const intake = createCursorIntake(init, {
    gate,
    window,
    lanes,
    ordered,
    reportProgress: () => progress.report(),
    reportError: policy.reportError,
    startLanes,
  })
  const { reader, advance } = intake
  signal.addEventListener('abort', endWaits)
  // Rows that are read during a pause must not start to wait for their turns.
  if (ordered !== undefined && gate.mode !== 'running') gate.endWaits()

  function startLanes(): void {
    for (let lane = nextLane(); lane !== undefined; lane = nextLane()) void run(lane)
  }

  function nextLane(): OrderedLane | undefined {
    const { mode } = gate
    if (mode === 'write-stop') return lanes.startChosen(lane => gate.endsEntry(lane))
    return mode === 'running' ? lanes.start(ordered && awaitTurn) : undefined
  }

  /** Returns false if the lane need not wait for the causal order. */
  function awaitTurn(lane: OrderedLane): boolean {
    if (ordered === undefined || ordered.isDue(lane.rows)) return false
    void ordered.whenDue(lane.rows[0] as StoredEvent).then(() => {
      lanes.requeue(lane)
      startLanes()
    })
    return true
  }

  async function run(lane: OrderedLane): Promise<void> {
    for (let row = lane.rows[0]; row !== undefined && gate.mayPerform(lane); row = lane.rows[0]) {
      lane.begin(row)
      const allowed = gate.mayPerform(lane)
        ? reaction.whenAllowed?.(gate.halt, lane.attempts.count > 0)
        : undefined
      if (allowed !== undefined) await lane.waitFor('limit', allowed)
      const admitted = reader.admit(row)
      const leave = admitted && (await admitted)
      if (!gate.mayPerform(lane)) {
        leave?.()
        break
      }
      const result = await performer.perform(lane, row)
      leave?.()
      if (result.type !== 'done') {
        interrupt(lane, result)
        break
      }
      lane.rows.shift()
      lane.send({ type: 'finish' })
      window.countPerformed()
      close(row)
      // Held-back events lie before the position, and are redelivered unless the position is stored.
      progress.report(lane.released !== undefined)
      if (window.tails.has(lane.name)) advance()
      const backpressure = init.whenRoom?.()
      if (backpressure !== undefined) await lane.waitFor('checkpoint', backpressure)
      if (lanes.mustYield || (gate.mode === 'running' && ordered?.isDue(lane.rows) === false)) break
    }
    lanes.end(lane)
    startLanes()
    advance()
  }

  function interrupt(lane: OrderedLane, result: RowResult): void {
    if (result.type === 'stop') gate.isStopped = true
    gate.interrupted(lane)
    if (result.type !== 'retry' || gate.isOver) return
    lane.backOff(backoffClock, result.delayMs, () => {
      lanes.requeue(lane)
      startLanes()
    })
  }

  function endWaits(): void {
    gate.endWaits()
    intake.cancelRetry()
    progress.end()
    for (const lane of lanes.all) lane.cancelTimer()
  }

  const isPaused = (): boolean => init.pausedBy?.() !== undefined || gate.isWaitingForWrites

  function status(): CursorStatus {
    const isRunning = gate.mode === 'running'
    const failedAttempts = mostFailures(lanes.all)
    const blocker = reaction.isHeld?.() === true ? 'version' : isPaused() ? 'paused' : undefined
    return {
      position: window.position,
      state: gate.isStopped ? 'stopped' : failedAttempts > 0 ? 'retrying' : 'running',
      waitingSinceMs: window.waitingSinceMs,
      parked: parked?.count ?? 0,
      lastError: policy.lastError(),
      pausedBy: init.pausedBy?.(),
      waits: sumWaits([countWaits(lanes.all, reaction, blocker), isRunning ? ordered?.waits : undefined]),
      failedAttempts,
      backlogs: isRunning ? backlogs() : undefined,
    }
  }

  const backlogs = (): CursorStatus['backlogs'] =>
    listBacklogs({
      window,
      lanes: lanes.all,
      kind: 'instance',
      isFull: isFull(),
      waitOf: ({ state, rows }) => waitOf(state, 'rate-limit') ?? ordered?.waitOf(rows[0]),
    })

  return {
    advance,
    receive: intake.receive,
    position: () => window.position,
    waitingSinceMs: () => window.waitingSinceMs,
    isPaused,
    pausedBy: () => init.pausedBy?.(),
    workOn(query) {
      const halt = haltOf(init, { isStopped: gate.isStopped, isPaused: isPaused() })
      const listed = parked?.of(query.aggregate)
      return findEventWork({ ...init, policy, window, listed, lanes: () => lanes.all, halt }, query)
    },
    localRows: () => ({ rows: ordered?.rows, readIndex: window.readIndex }),
    instancePositions: () =>
      gate.mode === 'running' && window.hasRoom ? window.ownerPositions() : undefined,
    mark: progress.mark,
    isWorking: () => lanes.all.some(lane => isCalling(lane) || gate.endsEntry(lane)),
    async logAll() {
      const repeated = lanes.all.filter(lane => isCalling(lane) || (lane.isInEntry && !lane.released))
      const events = gate.isHandler ? repeated.flatMap(lane => lane.repeatedEvents) : []
      await progress.markAll()
      return events
    },
    awaitedThrough: index => reader.awaitedThrough(index),
    pauseChanged() {
      gate.review()
      startLanes()
    },
    status,
    async parked(reasonsMax) {
      await parked?.open()
      return parked?.list(reasonsMax) ?? []
    },
    async handleParked(action, isChosen) {
      await parked?.open()
      await performer.whenParked()
      const isFree = ({ aggregate }: ParkedEvent): boolean =>
        lanes.released === undefined || !isSameAggregateKey(aggregate, lanes.released.aggregate)
      const count = (await parked?.handle(action, one => isChosen(one) && isFree(one))) ?? 0
      advance()
      return count
    },
    failing: () => lanes.failing(policy.shown),
    async urge(action, isChosen) {
      refuseIfHalted(init)
      const count = lanes.urge(action, isChosen)
      if (count > 0) gate.isStopped = false
      startLanes()
      advance()
      return count
    },
    async drain() {
      gate.isDraining = true
      signal.removeEventListener('abort', endWaits)
      endWaits()
      // A call may outlast the time for the drain, so the work that is already finished is marked first.
      await Promise.all([progress.mark(), performer.whenIdle()])
      await progress.mark()
    },
  }
}
