// Runs an activity, or a handler with `concurrency`, in one partition. Each aggregate has a lane, and all lanes run at
// once. A checkpoint cannot pass an unfinished event, so a lane that is slow or failing is deferred: it moves from the
// read window to the list of parked events, and from then on reads its aggregate's events from the log.
import { aggregateNameOfRow } from '../../core/aggregate-name.ts'
import { type Clock, runningTime } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { eventIdOf, isBefore, nextPartPosition, parseEventId, type StoredEvent } from '../../core/record.ts'
import { forgottenEventType } from '../../core/system-types.ts'
import { requireProgress } from '../../store/event-page.ts'
import { Alarm } from '../../time/alarm.ts'
import { nextTurn } from '../../time/waiting.ts'
import { parkedCommand } from '../dead-letters/parked-command.ts'
import {
  type FailingAction,
  type FailingEvent,
  keyOf,
  movedTo,
  type ParkedAction,
  type ParkedEvent,
  type ParkedListId,
  parkedMax,
} from '../dead-letters/parked-events.ts'
import { plainReasons, type Reasons } from '../dead-letters/reasons.ts'
import { AggregateLane } from './aggregate-lane.ts'
import { readerOfKey } from './checkpoint-keys.ts'
import type { Cursor, CursorInit, CursorStatus } from './cursor.ts'
import { createDeferredList, type DeferredEvent, type DeferredList } from './deferred-list.ts'
import { createLaneAttempts, type LaneAttempts } from './lane-attempts.ts'
import type { RoutedRange } from './partition-routes.ts'
import { canPark } from './reaction.ts'
import { ReadWindow } from './read-window.ts'

/** The delay before a failed read is retried, and between checks of the cluster's level. */
const retryMs = 1000
/** How often lanes are checked for whether to defer them. */
const checkMs = 250
/** An event that takes longer is deferred. The short time applies if it keeps free slots from being used. */
const slowMs = { blocking: 1000, any: 10_000 } as const
/** A lane with this many rows is deferred if it keeps free slots from being used. */
const backlogRows = 16
/** The number of rows that a deferred lane reads at a time. */
const refillRows = 32

export interface ConcurrentCursorInit extends Omit<CursorInit, 'parked'> {
  readonly listId: ParkedListId
  readonly term: number
}

export const createConcurrentCursor = (init: ConcurrentCursorInit): Cursor => new ConcurrentCursor(init)

class ConcurrentCursor implements Cursor {
  readonly #init: ConcurrentCursorInit
  readonly #clock: Clock
  readonly #reasons: Reasons
  readonly #window: ReadWindow
  readonly #list: DeferredList
  readonly #attempts: LaneAttempts
  /** The lanes whose rows are in the read window, and the deferred lanes, by aggregate. */
  readonly #open = new Map<string, AggregateLane>()
  readonly #deferred = new Map<string, AggregateLane>()
  readonly #runs = new Set<Promise<void>>()
  readonly #check: Alarm
  readonly #retry: Alarm
  /** Aborted while no call may start. A resume replaces it. */
  #halt = new AbortController()
  #loading: Promise<void> | undefined
  #isLoaded = false
  #isPumping = false
  #isDraining = false
  #isStopped = false
  /** The number of lanes that are being deferred. */
  #deferring = 0
  /** True if a lane had to be deferred at the last check, and the list had no space. */
  #isListFull = false

  constructor(init: ConcurrentCursorInit) {
    const { environment, signal } = init
    const { clock } = environment
    this.#init = init
    this.#clock = clock
    this.#reasons = environment.reasons ?? plainReasons
    this.#window = new ReadWindow(init.position, init.reaction)
    this.#attempts = createLaneAttempts({
      ...init,
      halt: () => this.#halt.signal,
      isLate: row => this.#isLate(row),
    })
    this.#list = createDeferredList({ ...init, onError: this.#attempts.reportError })
    this.#check = new Alarm(clock, () => this.#deferSlowLanes())
    this.#retry = new Alarm(clock, () => this.advance())
    const unregister = clock.skips?.register({
      isBusy: () => this.#runs.size > 0 || this.#backoffsMs().some(ms => ms <= 0),
      dueInMs: () => Math.min(...this.#backoffsMs().filter(ms => ms > 0)),
      wake: () => this.#wakeDue(),
    })
    signal.addEventListener('abort', () => {
      unregister?.()
      this.#end()
    })
  }

  advance(): void {
    if (this.#isPumping || this.#isOver || (this.#isLoaded && !this.#canRead)) return
    if (!this.#isReady) {
      this.#retry.within(retryMs)
      return
    }
    this.#isPumping = true
    this.#pump().then(
      () => {
        this.#isPumping = false
        if (this.#canRead) this.#clock.soon(() => this.advance())
      },
      (error: unknown) => {
        this.#isPumping = false
        if (this.#isOver) return
        this.#attempts.reportError(error)
        this.#retry.within(retryMs)
      },
    )
  }

  receive(range: RoutedRange): void {
    // A read that is in progress relies on the read index.
    const isReceptive = this.#isLoaded && this.#isReady && !this.#isPumping && !this.#isListFull
    if (isReceptive && !this.#isOver && this.#window.canReceive(range))
      this.#takeAll(this.#window.receive(range))
    this.advance()
  }

  position(): number {
    return this.#window.position
  }

  pauseChanged(): void {
    if (this.#isPaused) this.#halt.abort()
    if (this.#isPaused || this.#isOver) return
    if (this.#halt.signal.aborted) this.#halt = new AbortController()
    for (const lane of this.#lanes()) this.#start(lane)
    this.advance()
  }

  status(): CursorStatus {
    const lanes = this.#lanes()
    const active = lanes.filter(({ isParked }) => !isParked)
    const parked = [...this.#deferred.values()].filter(({ isParked }) => isParked).length
    const waiting = lanes.filter(({ isAtGate }) => isAtGate).length
    const isFailing = active.some(
      ({ attempts }) => attempts?.failure !== undefined || (attempts?.count ?? 0) > 0,
    )
    const ofLanes = active.find(({ attempts }) => attempts?.waitsFor !== undefined)?.attempts?.waitsFor
    return {
      position: this.#window.position,
      state: this.#isStopped ? 'stopped' : isFailing ? 'retrying' : 'running',
      waitingSinceMs: this.#window.waitingSinceMs,
      parked,
      lastError: this.#attempts.lastError(),
      pausedBy: this.#init.pausedBy?.(),
      calls: { running: this.#runs.size - waiting, waiting, deferred: this.#deferred.size - parked },
      waitsFor: this.#isReady ? (ofLanes ?? (this.#isListFull ? 'retry-list' : undefined)) : 'level',
      fanOuts: lanes.flatMap(({ attempts }) => {
        if (attempts?.progress === undefined) return []
        const { pages, commands, startedMs } = attempts.progress
        return { event: attempts.event, pages, commands, startedAt: new Date(startedMs).toISOString() }
      }),
    }
  }

  async parked(): Promise<readonly ParkedEvent[]> {
    await this.#load()
    return [...this.#deferred.values()].flatMap(lane => this.#shown(lane))
  }

  async handleParked(action: ParkedAction, isChosen: (parked: ParkedEvent) => boolean): Promise<number> {
    await this.#load()
    // An event that has not failed is neither retried nor dropped. It is on the list only because it is slow.
    const chosen = [...this.#deferred.values()].filter(
      lane => (lane.isParked || (lane.attempts?.count ?? 0) > 0) && this.#shown(lane).some(isChosen),
    )
    for (const lane of chosen) {
      if (lane.attempts !== undefined && action === 'drop') lane.attempts.isDropped = true
      lane.isParked = false
      lane.endBackoff()
      void this.#save(lane)
    }
    await this.#list.whenSaved()
    // The change may not be stored. With this code, the caller repeats the request on the next leader.
    if (this.#init.signal.aborted)
      throw new GlynError('NOT_LEADER', `this node no longer leads partition ${this.#init.partition}`)
    for (const lane of chosen) this.#start(lane)
    return chosen.length
  }

  failing(): readonly FailingEvent[] {
    return [...this.#open.values()].flatMap(failingOf)
  }

  /** `handleParked` retries the deferred lanes, so only a request to park applies to them here. */
  async urge(action: FailingAction, isChosen: (failing: FailingEvent) => boolean): Promise<number> {
    const lanes = action === 'retry' ? [...this.#open.values()] : this.#lanes().filter(one => !one.isParked)
    const chosen = lanes.filter(lane => failingOf(lane).some(isChosen))
    for (const lane of chosen) {
      lane.endBackoff()
      lane.isParked = action === 'park' && !lane.isRunning
      if (lane.attempts !== undefined) lane.attempts.isParkRequested = action === 'park' && lane.isRunning
      if (lane.isParked) this.#persist(lane)
      else this.#start(lane)
    }
    await Promise.all([this.#list.whenSaved(), ...chosen.map(({ deferring }) => deferring)])
    return chosen.length
  }

  async drain(): Promise<void> {
    this.#isDraining = true
    this.#end()
    await Promise.all(this.#runs)
    await this.#list.whenSaved()
  }

  get #isOver(): boolean {
    return this.#init.signal.aborted || this.#isDraining || this.#isStopped
  }

  get #isPaused(): boolean {
    return this.#init.pausedBy?.() !== undefined
  }

  get #isReady(): boolean {
    const { environment, reaction } = this.#init
    return (environment.level?.() ?? Number.POSITIVE_INFINITY) >= (reaction.level ?? 0)
  }

  get #isBehind(): boolean {
    return this.#window.readIndex < this.#init.commitIndex()
  }

  get #canRead(): boolean {
    return this.#isBehind && this.#window.hasRoom && !this.#isListFull && !this.#isOver
  }

  #lanes(): readonly AggregateLane[] {
    return [...this.#deferred.values(), ...this.#open.values()]
  }

  #isLate({ index }: StoredEvent): boolean {
    return this.#init.fill !== undefined && index <= this.#init.fill.through
  }

  #isWanted(row: StoredEvent): boolean {
    if (this.#isLate(row) && this.#init.fill?.isMissed(row) === false) return false
    return this.#init.reaction.laneOf(row) !== null
  }

  #end(): void {
    this.#halt.abort()
    this.#check.cancel()
    this.#retry.cancel()
    for (const { backoff } of this.#lanes()) backoff?.cancel()
  }

  /** Resumes the lanes that earlier leaders deferred. */
  async #load(): Promise<void> {
    if (this.#isLoaded) return
    this.#loading ??= this.#list
      .load()
      .then(entries => {
        for (const entry of entries) {
          const lane = AggregateLane.of(entry)
          this.#deferred.set(lane.name, lane)
          if (this.#init.isNew === true) lane.isParked = false
          if (entry.dueMs !== undefined) this.#backOff(lane, entry.dueMs - this.#clock.wallTime())
        }
        this.#isLoaded = true
        for (const lane of this.#lanes()) this.#start(lane)
      })
      .finally(() => {
        this.#loading = undefined
      })
    await this.#loading
  }

  async #pump(): Promise<void> {
    const { environment, partition, commitIndex } = this.#init
    await this.#load()
    while (this.#canRead) {
      const { readIndex: afterIndex, limit } = this.#window
      const read = environment.store.readPartition(partition, {
        afterIndex,
        throughIndex: commitIndex(),
        limit,
      })
      const page = read instanceof Promise ? await read : read
      if (this.#isOver) return
      this.#takeAll(this.#window.accept(requireProgress(page, { partition, afterIndex })))
      if (this.#canRead) await nextTurn(this.#clock)
    }
  }

  #takeAll(rows: readonly StoredEvent[]): void {
    for (const lane of rows.flatMap(row => this.#take(row) ?? [])) this.#start(lane)
    this.#settle()
  }

  /** Returns the lane to which the row was added, if any. */
  #take(row: StoredEvent): AggregateLane | undefined {
    if (!this.#isWanted(row)) return void this.#window.countPassed()
    const name = aggregateNameOfRow(row)
    const deferred = this.#deferred.get(name)
    const next = deferred?.next
    if (deferred !== undefined && next !== undefined && !isBefore(row, next)) {
      deferred.heldBack += 1
      return void this.#window.countPassed()
    }
    const lane = this.#open.get(name) ?? new AggregateLane(keyOf(row))
    this.#open.set(name, lane)
    lane.rows.push(row)
    this.#window.open(row)
    return lane
  }

  #settle(): void {
    const counts = this.#init.signal.aborted ? undefined : this.#window.advance(false)
    if (counts !== undefined) this.#init.onProgress(this.#window.position, counts)
  }

  /** A pause does not hold back an event that an operator has dropped, because that makes no call. */
  #mayRun(lane: AggregateLane): boolean {
    if (this.#isOver || lane.isParked || lane.backoff !== undefined || !this.#isReady) return false
    return !this.#isPaused || lane.attempts?.isDropped === true
  }

  #start(lane: AggregateLane): void {
    const isKnown = this.#open.get(lane.name) === lane || this.#deferred.get(lane.name) === lane
    if (lane.isRunning || !isKnown || !this.#mayRun(lane)) return
    lane.isRunning = true
    if (lane.entry === undefined) this.#check.within(checkMs)
    const run: Promise<void> = this.#run(lane).then(() => {
      this.#runs.delete(run)
      this.advance()
    })
    this.#runs.add(run)
  }

  async #run(lane: AggregateLane): Promise<void> {
    try {
      for (;;) {
        if (lane.deferring !== undefined) await lane.deferring
        if (lane.rows.length === 0 && lane.entry === undefined) return void this.#open.delete(lane.name)
        if (!this.#mayRun(lane)) return
        const [row] = lane.rows
        if (row !== undefined) await this.#perform(lane, row)
        else if (!(await this.#refill(lane))) return
      }
    } catch (error) {
      if (this.#isOver) return
      this.#attempts.reportError(error)
      this.#backOff(lane, retryMs)
    } finally {
      lane.isRunning = false
    }
  }

  async #perform(lane: AggregateLane, row: StoredEvent): Promise<void> {
    const verdict = await this.#attempts.attempt(lane, row)
    if (lane.deferring !== undefined) await lane.deferring
    if (verdict.type === 'halted' || this.#init.signal.aborted) return
    if (verdict.type === 'done') return await this.#finish(lane, row)
    if (verdict.type === 'stop') {
      this.#isStopped = true
      return this.#end()
    }
    if (verdict.type === 'park') lane.isParked = true
    else this.#backOff(lane, verdict.delayMs)
    if (lane.entry !== undefined) {
      lane.entry = lane.entryAt(row, this.#reasons, this.#clock.wallTime())
      // The event is read again for the next attempt, so that an erasure in between applies to it.
      lane.rows = []
    }
    // An ordinary backoff is not stored, because a long outage would fill the log.
    if (verdict.type === 'park' || verdict.isChosenDelay) this.#persist(lane)
  }

  async #finish(lane: AggregateLane, row: StoredEvent): Promise<void> {
    lane.rows.shift()
    lane.attempts = undefined
    lane.startedMs = undefined
    if (lane.entry !== undefined) {
      const [next] = lane.rows
      lane.entry =
        next === undefined
          ? movedTo(lane.entry, nextPartPosition(row))
          : lane.entryAt(next, this.#reasons, this.#clock.wallTime())
      return
    }
    this.#window.countPerformed()
    this.#window.close(row)
    this.#settle()
    this.advance()
    await this.#init.whenRoom?.()
  }

  /** Reads the next events of a deferred lane. Returns false if it has left the list or was parked. */
  async #refill(lane: AggregateLane): Promise<boolean> {
    const { environment, partition, reaction, fill } = this.#init
    const { entry, next, heldBack, isResumed } = lane
    if (entry === undefined || next === undefined) return false
    // After a leader change, the reader may not have reached the event yet. A backfill skips the events that the
    // checkpoint has passed, so a resumed lane must find all of those in the log.
    const passedIndex = isResumed ? (fill?.through ?? 0) : 0
    const throughIndex = Math.max(this.#window.readIndex, entry.index ?? 0, passedIndex)
    const range = { partition, fromSequence: next.sequence, throughIndex, limit: refillRows }
    const found = await environment.store.readAggregate(lane.aggregate, range)
    const rows = found.filter(({ index }) => index <= throughIndex)
    if (this.#parkIfForgotten(lane, entry, rows[0])) return false
    const isWanted = (row: StoredEvent): boolean =>
      isResumed ? reaction.laneOf(row) !== null : this.#isWanted(row)
    lane.rows = rows.filter(row => !isBefore(row, next) && isWanted(row))
    const [first] = lane.rows
    const last = rows.at(-1)
    if (first !== undefined) {
      if (lane.attempts?.event === eventIdOf(first)) return true
      lane.entry = lane.entryAt(first, this.#reasons, this.#clock.wallTime())
      void this.#save(lane)
    } else if (last !== undefined) {
      lane.entry = movedTo(entry, { sequence: last.sequence + 1 })
      await nextTurn(this.#clock)
    } else if (lane.heldBack === heldBack) {
      this.#deferred.delete(lane.name)
      void this.#list.save(lane.aggregate, null)
      return false
    }
    return true
  }

  /** An erased event no longer passes the filter. An activity may have called for it, so an operator must decide. */
  #parkIfForgotten(lane: AggregateLane, entry: DeferredEvent, row: StoredEvent | undefined): boolean {
    const { environment, partition, reaction } = this.#init
    const isForgotten =
      row?.type === forgottenEventType && row.sequence === parseEventId(entry.event)?.sequence
    if (!isForgotten || reaction.isActivity !== true || reaction.laneOf(row) !== null) return false
    if (lane.attempts?.isDropped === true) return false
    const message =
      'its subject was forgotten, so it cannot be retried, and the outcome of its calls is unknown'
    const { sealed: _, ...rest } = entry
    lane.entry = { ...rest, message }
    lane.isParked = true
    void this.#save(lane)
    const { kind, name } = readerOfKey(reaction.key)
    environment.log.error(
      { reaction: reaction.key, partition, index: row.index },
      `${reaction.key}: event ${entry.event}: ${message}; parked: ${parkedCommand(kind, name)}`,
    )
    return true
  }

  #backOff(lane: AggregateLane, delayMs: number): void {
    lane.endBackoff()
    const wake = (): void => {
      lane.backoff = undefined
      this.#start(lane)
    }
    const cancel = this.#isOver ? () => {} : this.#clock.after(Math.max(0, delayMs), wake)
    lane.backoff = { untilMs: runningTime(this.#clock) + delayMs, cancel }
  }

  #backoffsMs(): readonly number[] {
    const nowMs = runningTime(this.#clock)
    return this.#isOver
      ? []
      : this.#lanes().flatMap(({ backoff }) => (backoff ? backoff.untilMs - nowMs : []))
  }

  /** A test clock skips time without firing timers. */
  #wakeDue(): void {
    const nowMs = runningTime(this.#clock)
    for (const lane of this.#lanes())
      if (lane.backoff !== undefined) this.#backOff(lane, lane.backoff.untilMs - nowMs)
  }

  #deferSlowLanes(): void {
    const nowMs = runningTime(this.#clock)
    const lanes = [...this.#open.values()]
    // While lanes wait at the gate, there is enough work for every slot.
    const isBlocking = this.#isBehind && !this.#window.hasRoom && !lanes.some(({ isAtGate }) => isAtGate)
    const limitMs = isBlocking ? slowMs.blocking : slowMs.any
    this.#isListFull = false
    for (const lane of lanes) {
      const isSlow = lane.startedMs !== undefined && nowMs - lane.startedMs >= limitMs
      const hasBacklog = lane.rows.length >= backlogRows && lane.isRunning && isBlocking
      if (lane.isParked || isSlow || hasBacklog) this.#defer(lane)
    }
    if (lanes.some(lane => lane.isRunning || lane.isParked || lane.startedMs !== undefined))
      this.#check.within(this.#isListFull ? retryMs : checkMs)
    this.advance()
  }

  /** Stores the lane's state, and defers the lane first if necessary. */
  #persist(lane: AggregateLane): void {
    if (lane.entry === undefined) this.#defer(lane)
    else void this.#save(lane)
  }

  /** The rows stay in the read window until the entry is durable. The lane's call continues meanwhile. */
  #defer(lane: AggregateLane): void {
    const { environment, signal } = this.#init
    const [row] = lane.rows
    if (row === undefined || lane.deferring !== undefined || this.#isOver) return
    this.#check.within(retryMs)
    // A redelivered or backfilled event may precede the one on the list, which holds one entry per aggregate.
    if (this.#deferred.has(lane.name) || !canPark(environment)) return
    if (this.#deferred.size + this.#deferring >= parkedMax) {
      this.#isListFull = true
      return
    }
    const entry = lane.entryAt(row, this.#reasons, this.#clock.wallTime())
    const wasParked = lane.isParked
    this.#deferring += 1
    lane.deferring = this.#list.save(lane.aggregate, lane.stored(entry, this.#now())).then(() => {
      this.#deferring -= 1
      lane.deferring = undefined
      if (signal.aborted) return
      this.#open.delete(lane.name)
      this.#deferred.set(lane.name, lane)
      for (const one of lane.rows) this.#window.close(one)
      lane.entry = entry
      lane.rows = lane.isRunning && !lane.isParked && lane.backoff === undefined ? [row] : []
      if (lane.isParked !== wasParked) void this.#save(lane)
      this.#settle()
      this.advance()
    })
  }

  #save(lane: AggregateLane): Promise<void> {
    return this.#list.save(
      lane.aggregate,
      lane.entry === undefined ? null : lane.stored(lane.entry, this.#now()),
    )
  }

  #now(): { readonly wallTimeMs: number; readonly runningMs: number } {
    return { wallTimeMs: this.#clock.wallTime(), runningMs: runningTime(this.#clock) }
  }

  #shown({ entry, isParked }: AggregateLane): readonly ParkedEvent[] {
    if (entry === undefined) return []
    const { aggregate, event, type, sequence, attempts, time } = entry
    const message = this.#reasons.read(entry, { aggregate, sequence: parseEventId(event)?.sequence ?? 0 })
    return [
      { aggregate, event, type, sequence, attempts, message, time, state: isParked ? 'parked' : 'retrying' },
    ]
  }
}

function failingOf({ aggregate, attempts, entry, rows: [row] }: AggregateLane): readonly FailingEvent[] {
  const { type, index = 0 } = row ?? entry ?? {}
  if (attempts?.failure === undefined || type === undefined) return []
  const { event, count, postponed, failure } = attempts
  return [{ aggregate, event, type, index, stopsAll: false, attempts: count + postponed, ...failure }]
}
