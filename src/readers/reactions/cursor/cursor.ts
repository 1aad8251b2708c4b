// Runs one reaction in one partition. It reads from the reaction's position, performs the wanted events in lanes and
// tracks how far everything is done. A failed event blocks only its own lane. Other lanes and reading continue, within
// limits.

import type { StoredEvent } from '../../../core/events/record.ts'
import type { LastError } from '../../../plugin/error-text.ts'
import { Alarm } from '../../../time/alarm.ts'
import { skippingClock } from '../../../time/skipping-clock.ts'
import {
  isSameAggregateKey,
  type ParkedEvent,
  type ParkedEvents,
  type ParkedOwner,
} from '../../dead-letters/parked-events.ts'
import { listBacklogs } from '../backlogs/backlog-status.ts'
import type { RereadRow } from '../backlogs/tail.ts'
import type { LocalRows } from '../causal-order/lane-order.ts'
import { OrderedRows } from '../causal-order/ordered-rows.ts'
import type { PartitionCallStatus } from '../concurrent/call-status.ts'
import { createFailurePolicy } from '../lane/failure-policy.ts'
import { countWaits, mostFailures } from '../lane/lane.ts'
import { waitOf } from '../lane/lane-state.ts'
import { sumWaits } from '../lane/waits.ts'
import type { BackfillRange } from '../missed-events.ts'
import type { RoutedRange } from '../partition/partition-routes.ts'
import type { PausedBy } from '../pauses.ts'
import type { Restores } from '../restores.ts'
import { isHalted, refuseIfHalted } from '../write-stop.ts'
import { type CursorProgressInit, createCursorProgress } from './cursor-progress.ts'
import { CursorReader } from './cursor-reader.ts'
import { Lanes, type OrderedLane } from './lanes.ts'
import { type OwnerPositions, pageRows } from './read-window.ts'
import { createRowPerformer, type RowResult } from './row-performer.ts'

/** The delay before a failed read is retried, and between checks of the node's space for tails. */
const readRetryMs = 1000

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
const isKnown = (init: CursorInit, row: StoredEvent): boolean =>
  isLate(init, row) && init.fill?.isMissed(row) === false

export const laneOf = (init: CursorInit, row: StoredEvent): string | null | undefined =>
  isKnown(init, row) ? null : init.reaction.laneOf(row)

export function createCursor(init: CursorInit): Cursor {
  const { reaction, environment, signal, parked } = init
  const { clock } = environment
  const progress = createCursorProgress(init)
  const { window } = progress
  const backoffClock = clock.skips?.hasExactRetries === true ? skippingClock(clock) : clock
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
      halt: () => halt.signal,
    })
  const close = (row: StoredEvent): void => {
    window.close(row)
    ordered?.close(row)
  }
  const policy = createFailurePolicy(init)
  const performer = createRowPerformer({
    ...init,
    isLate: row => isLate(init, row),
    onHeldBack: close,
    policy,
    halt: () => halt.signal,
    isWaitingForWrites: () => isWaitingForWrites(),
    isWindowFull: () => isFull(),
    lendSlot(waiting) {
      const lent = lanes.lendSlot(waiting)
      startLanes()
      return lent
    },
  })
  const retry = new Alarm(clock, advance)
  /** Aborted while no call may start. A resume replaces it. */
  let halt = new AbortController()
  let isPumping = false
  let isParkedOpen = parked === undefined
  let isDraining = false
  /** True from a failure that stops the reaction on this partition, until an operator retries or parks the event. */
  let isStopped = false
  signal.addEventListener('abort', endWaits)

  const isOver = (): boolean => signal.aborted || isStopped || isDraining
  /** A held cursor does not even read, because the code that selects its events may still be rolled back. */
  const isHeld = (): boolean => reaction.isHeld?.() === true
  const isActive = (): boolean => !isOver() && init.pausedBy?.() === undefined && !isHeld()
  /** A stop of writes holds the reactions that an operator could pause. The others write nothing. */
  const isWaitingForWrites = (): boolean => init.pausedBy !== undefined && isHalted(init)
  const isHandler = reaction.isRepeatable !== true
  /** The lanes whose call has failed during the current stop of writes. */
  const failedInStop = new Set<OrderedLane>()
  /** During a stop, a handler finishes the entry that it has begun, or its first events would be repeated. */
  const endsEntry = (lane: OrderedLane): boolean =>
    isHandler &&
    lane.isInEntry &&
    lane.released === undefined &&
    lane.attempts.count === 0 &&
    !failedInStop.has(lane) &&
    environment.writeStageOf?.(init.partition) === 'halted'
  const mayPerform = (lane?: OrderedLane): boolean =>
    isActive() && (!isWaitingForWrites() || (lane !== undefined && endsEntry(lane)))
  /** Without the causal order, new rows of its aggregate would keep a separate lane alive, at a commit for each. */
  const mayRead = (): boolean =>
    !isHeld() && !(ordered === undefined && reaction.owners?.kind === 'instance' && lanes.isEmptying)
  const canRead = (): boolean => window.readIndex < init.commitIndex() && window.hasRoom && mayRead()
  const isFull = (): boolean => window.readIndex < init.commitIndex() && !window.hasRoom
  const canRefill = (): boolean => window.canRefill && !isHeld()
  /** Marks cover the events behind a parked one, so its aggregate stays on the list until the cursor has passed them. */
  const isPastMarks = (): boolean => window.readIndex >= (init.marks?.known?.all.through ?? 0)
  const canRelease = (): boolean =>
    lanes.released === undefined && parked?.hasReleased === true && !isHeld() && isPastMarks()
  const hasWork = (): boolean => !isOver() && (canRead() || canRefill() || canRelease())
  // Rows that are read during a pause must not start to wait for their turns.
  if (ordered !== undefined && !mayPerform()) halt.abort()
  const reader = new CursorReader(init, {
    window,
    canRead: () => !isOver() && canRead(),
    take: takeAll,
    canRefill: () => !isOver() && canRefill(),
    retake,
  })

  function advance(): void {
    if (isPumping || isOver()) return
    if (window.lacksSpace) retry.within(readRetryMs)
    if (isParkedOpen && !hasWork()) return
    isPumping = true
    pump().then(
      () => {
        isPumping = false
        // Entries may have been committed or finished while the last page ended.
        if (hasWork() || window.lacksSpace) clock.soon(advance)
      },
      (error: unknown) => {
        isPumping = false
        if (isOver()) return
        policy.reportError(error)
        retry.within(readRetryMs)
      },
    )
  }

  async function pump(): Promise<void> {
    if (!isParkedOpen) {
      await parked?.open()
      // This precedes any read, because a reaction that starts from the beginning finds those events in the log.
      if (init.isNew === true) await parked?.handle('retry', () => true)
      isParkedOpen = true
    }
    while (!isOver()) {
      // Nothing is read meanwhile, or events of an aggregate that leaves the parked list would be missed.
      if (canRelease()) await release()
      if (isOver() || !(canRead() || canRefill())) return
      if (canRead()) await reader.readPage()
      if (canRefill()) await reader.refill()
    }
  }

  function receive(range: RoutedRange): void {
    // A read or a release that is in progress relies on the read index.
    if (isParkedOpen && !isPumping && !isOver() && mayRead() && window.canReceive(range))
      takeAll(window.receive(range))
    else reader.declined(range.events.length)
    advance()
  }

  function takeAll(rows: readonly StoredEvent[]): void {
    reaction.prepare?.(rows.filter(row => !isKnown(init, row)))
    for (const row of rows) take(row)
    progress.report()
    startLanes()
  }

  function take(row: StoredEvent): void {
    const name = laneOf(init, row)
    ordered?.rows.read(row)
    if (name === null || parked?.holds(row) === true) {
      window.countPassed()
      return
    }
    const lane = lanes.nameOf(row, name, ordered !== undefined)
    const owner = reaction.owners?.kind === 'instance' && lane === name ? name : undefined
    const rank = name === undefined ? undefined : ordered?.rows.rank(row, name)
    if (window.leave(row, owner, rank)) return
    window.open(row, owner)
    if (name !== undefined && rank !== undefined) ordered?.open(row, name, rank)
    lanes.add(row, lane, name === undefined)
  }

  /** A row stays in its lane even if `correlate` has changed, like one that was in memory all the time. */
  function retake(lane: string, rows: readonly RereadRow[]): void {
    window.refill(lane, rows, one => {
      const { row } = one
      if (row !== undefined && laneOf(init, row) !== null && parked?.holds(row) !== true) {
        window.open(row, lane)
        ordered?.open(row, lane, one)
        lanes.add(row, lane)
      }
      ordered?.rows.leftTail(lane, one)
    })
    progress.report()
    startLanes()
  }

  /** Queues the next page of a released aggregate's events. */
  async function release(): Promise<void> {
    const found = await parked?.released(window.readIndex, {
      limitOf: () => pageRows,
      passes: row => reaction.laneOf(row) !== null,
    })
    if (found === undefined) return
    lanes.addReleased(found.from, found.rows)
    startLanes()
  }

  function startLanes(): void {
    while (isActive()) {
      const lane = isWaitingForWrites() ? lanes.startChosen(endsEntry) : lanes.start(ordered && awaitTurn)
      if (lane === undefined) return
      void run(lane)
    }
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
    for (let row = lane.rows[0]; row !== undefined && mayPerform(lane); row = lane.rows[0]) {
      lane.begin(row)
      const allowed = mayPerform(lane)
        ? reaction.whenAllowed?.(halt.signal, lane.attempts.count > 0)
        : undefined
      if (allowed !== undefined) await lane.waitFor('limit', allowed)
      const admitted = reader.admit(row)
      const leave = admitted && (await admitted)
      if (!mayPerform(lane)) {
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
      if (lanes.mustYield || (mayPerform() && ordered?.isDue(lane.rows) === false)) break
    }
    lanes.end(lane)
    startLanes()
    advance()
  }

  function interrupt(lane: OrderedLane, result: RowResult): void {
    if (result.type === 'stop') isStopped = true
    if (isWaitingForWrites()) failedInStop.add(lane)
    if (result.type !== 'retry' || isOver()) return
    lane.backOff(backoffClock, result.delayMs, () => {
      lanes.requeue(lane)
      startLanes()
    })
  }

  function endWaits(): void {
    halt.abort()
    retry.cancel()
    progress.end()
    for (const lane of lanes.all) lane.cancelTimer()
  }

  const isPaused = (): boolean => init.pausedBy?.() !== undefined || isWaitingForWrites()
  const isCalling = ({ state: { phase } }: OrderedLane): boolean =>
    phase.type === 'running' && phase.step === 'call'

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
    receive,
    position: () => window.position,
    waitingSinceMs: () => window.waitingSinceMs,
    isPaused,
    localRows: () => ({ rows: ordered?.rows, readIndex: window.readIndex }),
    instancePositions: () => (mayPerform() && window.hasRoom ? window.ownerPositions() : undefined),
    mark: progress.mark,
    isWorking: () => lanes.all.some(lane => isCalling(lane) || (isActive() && endsEntry(lane))),
    async logAll() {
      const repeated = lanes.all.filter(lane => isCalling(lane) || (lane.isInEntry && !lane.released))
      const events = isHandler ? repeated.flatMap(lane => lane.repeatedEvents) : []
      await progress.markAll()
      return events
    },
    awaitedThrough: index => reader.awaitedThrough(index),
    pauseChanged() {
      if (!isWaitingForWrites()) failedInStop.clear()
      // The rest of a handler's entry must still keep to the rate limit.
      if (!(isHandler ? isActive() : mayPerform())) halt.abort()
      else if (halt.signal.aborted) halt = new AbortController()
      startLanes()
    },
    status: () => ({
      position: window.position,
      state: isStopped ? 'stopped' : mostFailures(lanes.all) > 0 ? 'retrying' : 'running',
      waitingSinceMs: window.waitingSinceMs,
      parked: parked?.count ?? 0,
      lastError: policy.lastError(),
      pausedBy: init.pausedBy?.(),
      waits: sumWaits([
        countWaits(lanes.all, reaction, isHeld() ? 'version' : isPaused() ? 'paused' : undefined),
        mayPerform() ? ordered?.waits : undefined,
      ]),
      failedAttempts: mostFailures(lanes.all),
      backlogs: mayPerform() ? backlogs() : undefined,
    }),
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
    failing: () => lanes.failing(),
    async urge(action, isChosen) {
      refuseIfHalted(init)
      const count = lanes.urge(action, isChosen)
      if (count > 0) isStopped = false
      startLanes()
      advance()
      return count
    },
    async drain() {
      isDraining = true
      signal.removeEventListener('abort', endWaits)
      endWaits()
      // A call may outlast the time for the drain, so the work that is already finished is marked first.
      await Promise.all([progress.mark(), performer.whenIdle()])
      await progress.mark()
    },
  }
}
