// Runs an activity, or a handler with `concurrency`, in one partition. Each aggregate has a lane, and all lanes run at
// once. A checkpoint cannot pass an unfinished event, so a lane that is slow or failing is deferred: it moves from the
// read window to the list of parked events, and from then on reads its aggregate's events from the log.

import type { StoredEvent } from '../../../core/events/record.ts'
import { Alarm } from '../../../time/alarm.ts'
import type { ParkedListId } from '../../dead-letters/parked-events.ts'
import { listBacklogs } from '../backlogs/backlog-status.ts'
import { tenantOf } from '../backlogs/owner-shares.ts'
import type { RereadRow } from '../backlogs/tail.ts'
import { createCursorProgress } from '../cursor/cursor-progress.ts'
import { CursorReader } from '../cursor/cursor-reader.ts'
import { type Cursor, type CursorInit, type CursorStatus, laneOf } from '../cursor/cursor-types.ts'
import { createFailurePolicy } from '../lane/failure-policy.ts'
import { countWaits, mostFailures } from '../lane/lane.ts'
import { waitOf } from '../lane/lane-state.ts'
import type { AggregateLane } from './aggregate-lane.ts'
import { ConcurrentState } from './concurrent-state.ts'
import { createDeferredList, type DeferredEvent } from './deferred-list.ts'
import { laneRequests } from './lane-requests.ts'
import { createLaneRunner } from './lane-runner.ts'
import { LaneTable } from './lane-table.ts'
import { checkMs, watchSlowLanes } from './slow-lanes.ts'

/** The delay before a failed read is retried, and between checks of the space for tails. */
const retryMs = 1000

export interface ConcurrentCursorInit extends Omit<CursorInit, 'parked'> {
  readonly listId: ParkedListId
  readonly term: number
}

export function createConcurrentCursor(init: ConcurrentCursorInit): Cursor {
  const { reaction, environment, listId, term, signal } = init
  const { clock } = environment
  /** Aborted while no call may start. A resume replaces it. */
  let halt = new AbortController()
  const state = new ConcurrentState(init)
  const progress = createCursorProgress(init)
  const { window } = progress
  /** With tails, the lanes that find no space on the list wait in the window, so they stop only their own tenant. */
  const hasRoom = (): boolean => window.hasRoom && (state.list.type !== 'full' || window.mayHaveTails)
  const canRead = (): boolean => window.readIndex < init.commitIndex() && hasRoom() && !state.isOver
  const canRefill = (): boolean => window.canRefill && !state.isOver
  const reader = new CursorReader(init, { window, canRead, take, canRefill, retake })
  const retry = new Alarm(clock, advance)
  const policy = createFailurePolicy(init)
  const list = createDeferredList({ environment, listId, term, signal, onError: policy.reportError })
  const checkLater = (): void => slowCheck.within(checkMs.stalled)
  const lanes = new LaneTable(init, { state, window, list, onClosed, checkLater })
  const slowCheck = watchSlowLanes(init, { state, window, lanes, advance })
  const runner = createLaneRunner(init, {
    state,
    window,
    lanes,
    policy,
    advance,
    onClosed,
    onStopped: cancelWaits,
    halt: () => halt.signal,
    checkSoon: () => slowCheck.within(checkMs.usual),
  })
  signal.addEventListener('abort', endWaits)

  function advance(): void {
    if (state.phase === 'reading' || state.isOver) return
    if (window.lacksSpace) retry.within(retryMs)
    if (state.isListLoaded && !canRead() && !canRefill()) return
    state.beginReading()
    read().then(
      () => {
        state.endReading()
        if (canRead() || canRefill() || window.lacksSpace) clock.soon(advance)
      },
      (error: unknown) => {
        state.endReading()
        if (state.isOver) return
        policy.reportError(error)
        retry.within(retryMs)
      },
    )
  }

  async function read(): Promise<void> {
    await load()
    while (canRead() || canRefill()) {
      if (canRead()) await reader.readPage()
      if (canRefill()) await reader.refill()
    }
  }

  async function load(): Promise<void> {
    const resetIfFailed = (): void => {
      if (state.list.type === 'loading') state.moveList({ type: 'unloaded' })
    }
    if (state.list.type === 'unloaded')
      state.moveList({ type: 'loading', loaded: list.load().then(resume).finally(resetIfFailed) })
    if (state.list.type === 'loading') await state.list.loaded
  }

  /** Resumes the lanes that earlier leaders deferred. */
  function resume(entries: readonly DeferredEvent[]): void {
    for (const entry of entries) {
      const lane = lanes.resume(entry)
      if (init.isNew === true) lane.wake()
      if (entry.dueMs !== undefined && lane.phase === 'ready')
        runner.backOff(lane, entry.dueMs - clock.wallTime())
    }
    state.moveList({ type: 'open' })
    for (const lane of lanes.all) runner.start(lane)
  }

  function take(rows: readonly StoredEvent[]): void {
    const wanted = rows.filter(row => laneOf(init, row) !== null)
    const taken = wanted.flatMap(row => {
      if (window.leave(row, tenantOf(row.aggregateId))) return []
      const lane = lanes.add(row)
      if (lane === undefined) window.handOver(row)
      return lane ?? []
    })
    window.countPassed(rows.length - taken.length)
    for (const lane of taken) runner.start(lane)
    progress.report()
  }

  function retake(tenant: string, rows: readonly RereadRow[]): void {
    const taken: AggregateLane[] = []
    window.refill(tenant, rows, ({ row }) => {
      const lane = row === undefined || laneOf(init, row) === null ? undefined : lanes.add(row)
      if (lane !== undefined) taken.push(lane)
    })
    for (const lane of taken) runner.start(lane)
    progress.report()
  }

  function onClosed(): void {
    progress.report()
    advance()
  }

  function cancelWaits(): void {
    halt.abort()
    slowCheck.cancel()
    retry.cancel()
    for (const lane of lanes.all) lane.cancelTimer()
  }

  function endWaits(): void {
    cancelWaits()
    progress.end()
  }

  function startLanes(): void {
    if (state.isPaused || state.isOver) return
    if (halt.signal.aborted) halt = new AbortController()
    for (const lane of lanes.all) runner.start(lane)
    advance()
  }

  function endStop(): void {
    if (!state.hasStopped) return
    state.endStop()
    // The stop has cancelled their timers.
    for (const lane of lanes.all) if (lane.phase === 'backing-off') lane.wake()
    startLanes()
  }

  function status(): CursorStatus {
    const { all } = lanes
    const active = all.filter(({ phase }) => phase !== 'parked')
    const listed = all.filter(({ entry }) => entry !== undefined)
    const parked = listed.filter(({ phase }) => phase === 'parked').length
    const waiting = all.filter(({ isAtLimit }) => isAtLimit).length
    const isFailing = active.some(({ attempts }) => attempts.failure !== undefined || attempts.count > 0)
    const blockers = active.map(({ attempts }) => attempts.blocker)
    const blocker = blockers.find(one => one === 'refused-list')
    const haltedBy = state.isPaused ? 'paused' : undefined
    const isListFull = state.list.type === 'full' && !hasRoom()
    const limit = reaction.limitReached?.() ?? 'concurrency'
    return {
      position: window.position,
      state: state.hasStopped ? 'stopped' : isFailing ? 'retrying' : 'running',
      waitingSinceMs: window.waitingSinceMs,
      parked,
      lastError: policy.lastError(),
      pausedBy: init.pausedBy?.(),
      calls: { running: runner.runs.size - waiting, waiting, deferred: listed.length - parked },
      waitsFor: blocker ?? (isListFull ? 'retry-list' : undefined),
      waits: { ...countWaits(all, reaction, haltedBy), ...(isListFull && { 'retry-list': 0 }) },
      failedAttempts: mostFailures(active),
      backlogs:
        haltedBy === undefined
          ? listBacklogs({
              window,
              lanes: lanes.inWindow,
              kind: 'tenant',
              isFull: window.readIndex < init.commitIndex() && !hasRoom(),
              slotHolder: reaction.slotHolder?.(),
              waitOf: lane => waitOf(lane.state, limit),
            })
          : undefined,
      fanOuts: all.flatMap(({ attempts: { event, progress } }) => {
        if (event === undefined || progress === undefined) return []
        const { pages, commands, startedMs } = progress
        return { event, pages, commands, startedAt: new Date(startedMs).toISOString() }
      }),
    }
  }

  return {
    ...laneRequests(init, { state, window, lanes, policy, runner, load, endStop }),
    advance,
    status,
    receive(range) {
      // A read that is in progress relies on the read index.
      const isReceptive = state.phase === 'idle' && state.isListLoaded && hasRoom()
      if (isReceptive && !state.isOver && window.canReceive(range)) take(window.receive(range))
      advance()
    },
    position: () => window.position,
    waitingSinceMs: () => window.waitingSinceMs,
    isPaused: () => state.isPaused,
    pausedBy: () => init.pausedBy?.(),
    mark: progress.mark,
    isWorking: () => runner.runs.size > 0,
    async logAll() {
      const calling = lanes.all.filter(({ phase, rows }) => phase === 'running' && rows.length > 0)
      const events = calling.flatMap(({ firstEvent }) => firstEvent ?? [])
      // A deferred lane advances in memory, and only its entry on the list can point into a log entry.
      for (const lane of lanes.all) if (lane.entry !== undefined || lane.isInEntry) lanes.store(lane)
      await lanes.whenStored(lanes.all)
      const unlisted = lanes.inWindow.filter(lane => lane.isInEntry && !calling.includes(lane))
      await progress.markAll()
      return [...events, ...unlisted.flatMap(({ firstEvent }) => firstEvent ?? [])]
    },
    awaitedThrough: index => reader.awaitedThrough(index),
    pauseChanged() {
      if (state.isPaused) halt.abort()
      startLanes()
    },
    async drain() {
      state.drain()
      endWaits()
      // A call may outlast the time for the drain, so the work that is already finished is marked first.
      await Promise.all([progress.mark(), ...runner.runs])
      await list.whenSaved()
      await progress.mark()
    },
  }
}
