// Runs an activity, or a handler with `concurrency`, in one partition. Each aggregate has a lane, and all lanes run at
// once. A checkpoint cannot pass an unfinished event, so a lane that is slow or failing is deferred: it moves from the
// read window to the list of parked events, and from then on reads its aggregate's events from the log.

import { aggregateNameOfRow } from '../../core/aggregate-name.ts'
import { InvariantError, invariant } from '../../core/assert.ts'
import { type Clock, runningTime } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { eventIdOf, isBefore, nextPartPosition, parseEventId, type StoredEvent } from '../../core/record.ts'
import { forgottenEventType } from '../../core/system-types.ts'
import { Alarm } from '../../time/alarm.ts'
import { skippingClock } from '../../time/skipping-clock.ts'
import { nextTurn, pause } from '../../time/waiting.ts'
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
import type { Reasons } from '../dead-letters/reasons.ts'
import { AggregateLane } from './aggregate-lane.ts'
import { readerOfKey } from './checkpoint-keys.ts'
import type { Cursor, CursorInit, CursorStatus } from './cursor.ts'
import { CursorReader } from './cursor-reader.ts'
import { createDeferredList, type DeferredEvent, type DeferredList } from './deferred-list.ts'
import { createFailurePolicy, type FailurePolicy } from './failure-policy.ts'
import { countWaits, mostFailures } from './lane.ts'
import { createLaneTurn, Halted } from './lane-turn.ts'
import type { RoutedRange } from './partition-routes.ts'
import { canPark } from './reaction.ts'
import { ReadWindow } from './read-window.ts'
import { sumWaits } from './waits.ts'

/** The delay before a failed read is retried, and between checks of the cluster's level. */
const retryMs = 1000
/** How often lanes are checked for whether to defer them. */
const checkMs = 250
/** An event that takes longer is deferred. The short time applies if it keeps free slots from being used. */
const slowMs = { blocking: 1000, any: 10_000 } as const
/** A lane with this many rows is deferred if it keeps free slots from being used. */
const backlogRows = 16
/** How long a request waits for a dropped event to finish, if the drop cannot be stored. */
const unstoredDropMs = 2000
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
  readonly #reader: CursorReader
  readonly #list: DeferredList
  readonly #policy: FailurePolicy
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
    this.#reasons = environment.reasons
    this.#window = new ReadWindow(init.position, init.reaction)
    this.#reader = new CursorReader(init, {
      window: this.#window,
      canRead: () => this.#canRead,
      take: rows => this.#takeAll(rows),
    })
    this.#policy = createFailurePolicy(init)
    this.#list = createDeferredList({ ...init, onError: this.#policy.reportError })
    this.#check = new Alarm(clock, () => this.#deferSlowLanes())
    this.#retry = new Alarm(clock, () => this.advance())
    const unregister = clock.skips?.register({
      isBusy: () => this.#deferring > 0,
      dueInMs: () => this.#slowInMs(),
      wake: () => {
        if (this.#open.size > 0 && !this.#isOver) this.#deferSlowLanes()
      },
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
        this.#policy.reportError(error)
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

  awaitedThrough(index: number): void {
    this.#reader.awaitedThrough(index)
  }

  pauseChanged(): void {
    if (this.#isPaused) this.#halt.abort()
    if (this.#isPaused || this.#isOver) return
    if (this.#halt.signal.aborted) this.#halt = new AbortController()
    for (const lane of this.#lanes()) this.#start(lane)
    this.advance()
  }

  status(): CursorStatus {
    const { reaction, pausedBy } = this.#init
    const lanes = this.#lanes()
    const active = lanes.filter(({ phase }) => phase !== 'parked')
    const parked = [...this.#deferred.values()].filter(({ phase }) => phase === 'parked').length
    const waiting = lanes.filter(isAtLimit).length
    const isFailing = active.some(({ attempts }) => attempts.failure !== undefined || attempts.count > 0)
    const blocker = active
      .map(({ attempts }) => attempts.blocker)
      .find(one => one === 'level' || one === 'refused-list')
    const haltedBy = this.#isPaused ? 'paused' : this.#isReady ? undefined : 'level'
    return {
      position: this.#window.position,
      state: this.#isStopped ? 'stopped' : isFailing ? 'retrying' : 'running',
      waitingSinceMs: this.#window.waitingSinceMs,
      parked,
      lastError: this.#policy.lastError(),
      pausedBy: pausedBy?.(),
      calls: { running: this.#runs.size - waiting, waiting, deferred: this.#deferred.size - parked },
      waitsFor: this.#isReady ? (blocker ?? (this.#isListFull ? 'retry-list' : undefined)) : 'level',
      waits: sumWaits([countWaits(lanes, reaction, haltedBy), this.#isListFull ? { 'retry-list': 0 } : {}]),
      failedAttempts: mostFailures(active),
      fanOuts: lanes.flatMap(({ attempts: { event, progress } }) => {
        if (event === undefined || progress === undefined) return []
        const { pages, commands, startedMs } = progress
        return { event, pages, commands, startedAt: new Date(startedMs).toISOString() }
      }),
    }
  }

  async parked(): Promise<readonly ParkedEvent[]> {
    await this.#load()
    return this.#lanes().flatMap(lane => this.#shown(lane))
  }

  async handleParked(
    action: ParkedAction,
    isChosen: (parked: ParkedEvent) => boolean,
    named?: string,
  ): Promise<number> {
    await this.#load()
    // An event that has not failed is listed only because it is slow. An operator must name it to stop its fan-out.
    const mayHandle = (lane: AggregateLane): boolean =>
      (lane.entry !== undefined && (lane.phase === 'parked' || lane.attempts.count > 0)) ||
      (action === 'drop' && named !== undefined && this.#mayBeFanOut(lane))
    // Any other event needs its own id. With the aggregate's id, a repeated request would drop the next event too.
    const mayDropAny = action === 'drop' && named !== undefined && this.#init.reaction.isActivity === true
    const chosen = this.#lanes().filter(
      lane =>
        (mayDropAny && lane.firstEvent === named) || (mayHandle(lane) && this.#shown(lane).some(isChosen)),
    )
    for (const lane of chosen) {
      if (action === 'drop') lane.send({ type: 'request', action, event: lane.firstEvent })
      lane.wake()
      this.#persist(lane)
    }
    await this.#whenStored(chosen)
    for (const lane of chosen) this.#start(lane)
    await this.#requireDurable(chosen)
    return chosen.length
  }

  /** Throws unless the next leader will know of the operator's request, or has nothing left to do for it. */
  async #requireDurable(lanes: readonly AggregateLane[]): Promise<void> {
    const { partition, signal } = this.#init
    // A lane that could not be deferred has its drop only in memory, until the event is finished.
    const isUnstored = (lane: AggregateLane): boolean => lane.entry === undefined && isDropped(lane)
    const untilMs = this.#clock.now() + unstoredDropMs
    while (lanes.some(isUnstored) && !this.#isOver && this.#clock.now() < untilMs)
      await pause(this.#clock, checkMs, signal)
    // With this code, the caller repeats the request on the next leader.
    if (signal.aborted || (this.#isDraining && lanes.some(isUnstored)))
      throw new GlynError('NOT_LEADER', `this node no longer leads partition ${partition}`)
    if (lanes.some(isUnstored))
      throw new GlynError(
        'UNAVAILABLE',
        `the drop could not be stored on the list of waiting retries of partition ${partition}, which may be full. It takes effect unless the leader changes first. Repeat the command to check`,
      )
  }

  failing(): readonly FailingEvent[] {
    return [...this.#open.values()].flatMap(failingOf)
  }

  /** `handleParked` retries the deferred lanes, so only a request to park applies to them here. */
  async urge(action: FailingAction, isChosen: (failing: FailingEvent) => boolean): Promise<number> {
    const lanes =
      action === 'retry' ? [...this.#open.values()] : this.#lanes().filter(({ phase }) => phase !== 'parked')
    const chosen = lanes.filter(lane => failingOf(lane).some(isChosen))
    for (const lane of chosen) {
      if (lane.phase === 'running') lane.send({ type: 'request', action })
      else if (action === 'park') {
        lane.send({ type: 'park' })
        this.#persist(lane)
      } else {
        lane.wake()
        this.#start(lane)
      }
    }
    await this.#whenStored(chosen)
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
    return environment.level() >= (reaction.level ?? 0)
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
    for (const lane of this.#lanes()) lane.cancelTimer()
  }

  /** Resumes the lanes that earlier leaders deferred. */
  async #load(): Promise<void> {
    if (this.#isLoaded) return
    this.#loading ??= this.#list
      .load()
      .then(entries => {
        for (const entry of entries) {
          const lane = new AggregateLane(entry.aggregate, entry)
          this.#deferred.set(lane.name, lane)
          if (this.#init.isNew === true) lane.wake()
          if (entry.dueMs !== undefined && lane.phase === 'ready')
            this.#backOff(lane, entry.dueMs - this.#clock.wallTime())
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
    await this.#load()
    while (this.#canRead) await this.#reader.readPage()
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

  /** A pause holds back only calls. A lane may still give up a dropped event, and then look for its next one. */
  #mayRun(lane: AggregateLane): boolean {
    const makesNoCall = isDropped(lane) || (lane.entry !== undefined && lane.firstEvent === undefined)
    return !this.#isOver && this.#isReady && (!this.#isPaused || makesNoCall)
  }

  /** A new leader learns of a fan-out only by running its lane, which a pause prevents. */
  #mayBeFanOut({ attempts, resumedEvent, phase }: AggregateLane): boolean {
    if (attempts.progress !== undefined) return true
    const isUnexamined = resumedEvent !== undefined && phase === 'ready' && attempts.event === resumedEvent
    return isUnexamined && this.#init.reaction.isActivity === true
  }

  #start(lane: AggregateLane): void {
    const isKnown = this.#open.get(lane.name) === lane || this.#deferred.get(lane.name) === lane
    if (lane.phase !== 'ready' || !isKnown || !this.#mayRun(lane)) return
    lane.send({ type: 'start' })
    if (lane.entry === undefined) this.#check.within(checkMs)
    const run: Promise<void> = this.#run(lane).then(() => {
      this.#runs.delete(run)
      this.advance()
    })
    this.#runs.add(run)
  }

  /** Each step returns false once it has taken the lane out of the phase `running`. Another run may then start at any time. */
  async #run(lane: AggregateLane): Promise<void> {
    try {
      for (;;) {
        if (lane.whenDeferred !== undefined) await lane.whenDeferred
        const [row] = lane.rows
        const isEmpty = row === undefined && lane.entry === undefined
        if (isEmpty) this.#open.delete(lane.name)
        if (isEmpty || !this.#mayRun(lane)) {
          // A deferred lane reads its events again after the pause, so that an erasure in between applies to them.
          if (lane.entry !== undefined) lane.rows = []
          return lane.send({ type: 'yield' })
        }
        if (!(await (row === undefined ? this.#refill(lane) : this.#perform(lane, row)))) return
      }
    } catch (error) {
      if (error instanceof InvariantError) throw error
      if (this.#isOver) return lane.send({ type: 'yield' })
      this.#policy.reportError(error)
      this.#backOff(lane, retryMs)
    }
  }

  async #perform(lane: AggregateLane, row: StoredEvent): Promise<boolean> {
    lane.begin(row)
    const wasDropped = isDropped(lane)
    const failed = await this.#attempt(lane, row)
    if (lane.whenDeferred !== undefined) await lane.whenDeferred
    if (failed?.error instanceof Halted || this.#init.signal.aborted) return true
    if (failed === undefined) return await this.#finish(lane, row)
    const { action, delayMs, isChosenDelay, report } = this.#policy.judge(lane, row, failed)
    // If the drop arrived during this attempt, the next attempt gives up at once.
    if (!wasDropped && isDropped(lane)) return true
    report(action)
    if (action === 'skip') return await this.#finish(lane, row)
    if (action === 'stop') {
      this.#isStopped = true
      this.#end()
      return true
    }
    if (action === 'park') lane.send({ type: 'park' })
    else this.#backOff(lane, delayMs)
    if (lane.entry !== undefined) {
      lane.entry = this.#entryAt(lane, row)
      // The event is read again for the next attempt, so that an erasure in between applies to it.
      lane.rows = []
    }
    // An ordinary backoff is not stored, because a long outage would fill the log.
    if (action === 'park' || isChosenDelay) this.#persist(lane)
    return false
  }

  /** Returns undefined if the reaction has performed the row. */
  async #attempt(
    lane: AggregateLane,
    row: StoredEvent,
  ): Promise<{ readonly error: unknown; readonly retryByMs: number } | undefined> {
    const { reaction, partition, restores, environment, signal } = this.#init
    const halt = this.#halt.signal
    let retryByMs = Number.POSITIVE_INFINITY
    const turn = createLaneTurn(lane, {
      clock: this.#clock,
      halt,
      lastRestore: restores.before(Number.POSITIVE_INFINITY),
      retryBy(wallTimeMs) {
        retryByMs = wallTimeMs
      },
    })
    try {
      const reached = environment.whenReached(row, signal)
      if (reached !== undefined) await lane.waitFor('global-order', reached)
      const restore = restores.before(row.index)
      const attempt = turn.attempt()
      await reaction.perform(row, {
        partition,
        signal,
        halt,
        attempt,
        restore,
        isLate: this.#isLate(row),
        turn,
      })
      return undefined
    } catch (error) {
      return { error, retryByMs }
    }
  }

  async #finish(lane: AggregateLane, row: StoredEvent): Promise<true> {
    lane.rows.shift()
    lane.send({ type: 'finish' })
    if (lane.entry !== undefined) {
      const [next] = lane.rows
      if (next !== undefined) lane.begin(next)
      lane.entry = next === undefined ? movedTo(lane.entry, nextPartPosition(row)) : this.#entryAt(lane, next)
      return true
    }
    this.#window.countPerformed()
    this.#window.close(row)
    this.#settle()
    this.advance()
    const backpressure = this.#init.whenRoom?.()
    if (backpressure !== undefined) await lane.waitFor('checkpoint', backpressure)
    return true
  }

  #entryAt(lane: AggregateLane, row: StoredEvent): DeferredEvent {
    return lane.entryAt(row, this.#reasons, this.#clock.wallTime())
  }

  /** Reads the next events of a deferred lane. Returns false if it has left the list or was parked. */
  async #refill(lane: AggregateLane): Promise<boolean> {
    const { environment, partition, reaction, fill } = this.#init
    const { entry, next, heldBack, isResumed } = lane
    invariant(entry !== undefined && next !== undefined, 'only a deferred lane reads its own events')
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
      if (lane.attempts.event === eventIdOf(first)) return true
      lane.begin(first)
      lane.entry = this.#entryAt(lane, first)
      void this.#save(lane)
    } else if (last !== undefined) {
      lane.entry = movedTo(entry, { sequence: last.sequence + 1 })
      await nextTurn(this.#clock)
    } else if (lane.heldBack === heldBack) {
      this.#deferred.delete(lane.name)
      void this.#list.save(lane.aggregate, null)
      lane.send({ type: 'yield' })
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
    if (isDropped(lane)) return false
    const message =
      'its subject was forgotten, so it cannot be retried, and the outcome of its calls is unknown'
    const { sealed: _, ...rest } = entry
    lane.entry = { ...rest, message }
    lane.send({ type: 'park' })
    void this.#save(lane)
    const { kind, name } = readerOfKey(reaction.key)
    environment.log.error(
      { reaction: reaction.key, partition, index: row.index },
      `${reaction.key}: event ${entry.event}: ${message}; parked: ${parkedCommand(kind, name)}`,
    )
    return true
  }

  #backOff(lane: AggregateLane, delayMs: number): void {
    lane.backOff(skippingClock(this.#clock), delayMs, () => this.#start(lane))
    if (this.#isOver) lane.cancelTimer()
  }

  /** The time until the next lane in the read window counts as slow. A test clock must not skip that moment. */
  #slowInMs(): number {
    const nowMs = runningTime(this.#clock)
    const waits = [...this.#open.values()].flatMap(({ attempts: { startedMs } }) =>
      startedMs === undefined ? [] : Object.values(slowMs).map(limitMs => startedMs + limitMs - nowMs),
    )
    return Math.min(...waits.filter(ms => ms > 0))
  }

  #deferSlowLanes(): void {
    const nowMs = runningTime(this.#clock)
    const lanes = [...this.#open.values()]
    // While lanes wait for a limit, there is enough work for every slot.
    const isBlocking = this.#isBehind && !this.#window.hasRoom && !lanes.some(isAtLimit)
    const limitMs = isBlocking ? slowMs.blocking : slowMs.any
    this.#isListFull = false
    for (const lane of lanes) {
      const { startedMs, progress } = lane.attempts
      // The next leader would not notice a paused fan-out that is not on the list.
      const isPausedFanOut = progress !== undefined && this.#isPaused
      const isSlow = isPausedFanOut || (startedMs !== undefined && nowMs - startedMs >= limitMs)
      const hasBacklog = lane.rows.length >= backlogRows && lane.phase === 'running' && isBlocking
      if (lane.phase === 'parked' || isSlow || hasBacklog) this.#defer(lane)
    }
    if (lanes.some(({ phase, attempts }) => phase !== 'ready' || attempts.startedMs !== undefined))
      this.#check.within(this.#isListFull ? retryMs : checkMs)
    this.advance()
  }

  /** Stores the lane's state, and defers the lane first if necessary. */
  #persist(lane: AggregateLane): void {
    if (lane.entry === undefined) this.#defer(lane)
    else void this.#save(lane)
  }

  /** Resolves when the state of these lanes is durable, or the leadership has ended. */
  async #whenStored(lanes: readonly AggregateLane[]): Promise<void> {
    await Promise.all(lanes.map(({ whenDeferred }) => whenDeferred))
    await this.#list.whenSaved()
  }

  /** The rows stay in the read window until the entry is durable. The lane's call continues meanwhile. */
  #defer(lane: AggregateLane): void {
    const { environment, signal } = this.#init
    const [row] = lane.rows
    if (row === undefined || lane.state.storage !== 'window' || this.#isOver) return
    this.#check.within(retryMs)
    // A redelivered or backfilled event may precede the one on the list, which holds one entry per aggregate.
    if (this.#deferred.has(lane.name) || !canPark(environment)) return
    if (this.#deferred.size + this.#deferring >= parkedMax) {
      this.#isListFull = true
      return
    }
    lane.send({ type: 'defer', event: eventIdOf(row) })
    const entry = this.#entryAt(lane, row)
    const written = lane.stored(entry, this.#clock)
    this.#deferring += 1
    lane.whenDeferred = this.#list.save(lane.aggregate, written).then(() => {
      this.#deferring -= 1
      lane.whenDeferred = undefined
      if (signal.aborted) return
      lane.send({ type: 'deferred' })
      this.#open.delete(lane.name)
      this.#deferred.set(lane.name, lane)
      for (const one of lane.rows) this.#window.close(one)
      lane.entry = entry
      lane.rows = lane.phase === 'running' ? [row] : []
      // An operator may have parked, released or dropped the event during the write.
      const now = lane.stored(entry, this.#clock)
      if (now.state !== written.state || now.isDropped !== written.isDropped) void this.#save(lane)
      this.#settle()
      this.advance()
    })
  }

  #save(lane: AggregateLane): Promise<void> {
    return this.#list.save(
      lane.aggregate,
      lane.entry === undefined ? null : lane.stored(lane.entry, this.#clock),
    )
  }

  /** A fan-out is listed from its first page on, so that an operator can stop it. */
  #shown(lane: AggregateLane): readonly ParkedEvent[] {
    const [row] = lane.rows
    const isFanOut = row !== undefined && lane.attempts.progress !== undefined
    const entry = lane.entry ?? (isFanOut ? this.#entryAt(lane, row) : undefined)
    if (entry === undefined) return []
    const { aggregate, event, type, sequence, attempts, time } = entry
    const message = this.#reasons.read(entry, { aggregate, sequence: parseEventId(event)?.sequence ?? 0 })
    const state = lane.phase === 'parked' ? 'parked' : 'retrying'
    return [{ aggregate, event, type, sequence, attempts, message, time, state }]
  }
}

const isDropped = ({ attempts }: AggregateLane): boolean => attempts.request === 'drop'

const isAtLimit = ({ state: { phase } }: AggregateLane): boolean =>
  phase.type === 'running' && phase.step === 'limit'

function failingOf({ aggregate, attempts, entry, rows: [row] }: AggregateLane): readonly FailingEvent[] {
  const { type, index = 0 } = row ?? entry ?? {}
  const { event, count, postponed, failure } = attempts
  if (event === undefined || failure === undefined || type === undefined) return []
  return [{ aggregate, event, type, index, stopsAll: false, attempts: count + postponed, ...failure }]
}
