// Runs one reaction in one partition. It reads from the reaction's position, performs the wanted events in lanes and
// tracks how far everything is done. A failed event blocks only its own lane. Other lanes and reading continue, within
// limits.

import { aggregateNameOfRow } from '../../core/aggregate-name.ts'
import { fullMessage } from '../../core/errors.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import { createErrorMemory, type LastError, toErrorText } from '../../plugin/error-text.ts'
import { charactersOf, firstEntries, requireProgress } from '../../store/event-page.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { nextTurn, pause } from '../../time/waiting.ts'
import { parkedCommand } from '../dead-letters/parked-command.ts'
import {
  type FailingEvent,
  isSameAggregateKey,
  keyOf,
  type ParkedEvent,
  type ParkedEvents,
  type ParkedOwner,
  parkedMax,
  type StoredParkedEvent,
} from '../dead-letters/parked-events.ts'
import { readerOfKey } from './checkpoint-keys.ts'
import type { BackfillRange } from './missed-events.ts'
import { canPark, mayReactTo, type Reaction, type ReactionEnvironment, retryDelayMs } from './reaction.ts'
import type { Restores } from './restores.ts'

/** The number of rows read at a time. */
const pageRows = 200
/** Reading pauses at this many unfinished rows or characters. A single larger entry is still read. */
const openRowsMax = 1000
const openCharactersMax = 2 * 1024 * 1024
/**
 * The limit on events finished ahead of an earlier one. They are redelivered after a crash, which matters for handlers.
 */
const aheadMax = { handled: 200, repeatable: 5000 } as const
/** The delay before a failed read is retried. */
const readRetryMs = 1000

export interface CursorInit {
  readonly reaction: Reaction
  readonly partition: number
  readonly restores: Restores
  readonly environment: ReactionEnvironment
  /** Omitted if events are never parked. If set, a lane holds the events of at most one aggregate. */
  readonly parked?: ParkedEvents
  /** True if the reaction has no position here yet. Events that an earlier version parked are then retried. */
  readonly isNew?: boolean
  /** The index up to which everything is done. */
  readonly position: number
  /** The backfill range. Within it, only missed events are performed. */
  readonly fill?: Pick<BackfillRange, 'through' | 'isMissed'> | undefined
  /** Returns the partition's locally durable commit index. */
  readonly commitIndex: () => number
  readonly signal: AbortSignal
  /** Reports that everything up to the position is done. `performed` counts the rows performed since the last call. */
  readonly onProgress: (
    position: number,
    counts: { readonly performed: number; readonly passed: number },
  ) => void
  /** Awaited before the next row, so that the checkpoint keeps up. */
  readonly whenRoom?: () => Promise<void> | undefined
}

export interface CursorStatus {
  readonly position: number
  readonly state: 'running' | 'retrying' | 'stopped'
  /** The wall-clock time of the oldest unfinished event, or null if there is none or it is unread. */
  readonly waitingSinceMs: number | null
  /** The number of parked events. */
  readonly parked: number
  readonly lastError: LastError | null
}

export interface Cursor extends ParkedOwner {
  /** Called when more entries may be committed. */
  advance(): void
  status(): CursorStatus
  /** Starts no new work, and resolves when the current work has finished. */
  drain(): Promise<void>
}

/** Rows that are performed sequentially. An empty lane is removed. */
interface Lane {
  readonly name: string
  readonly rows: StoredEvent[]
  /** The number of failed attempts at the first row. */
  attempts: number
  /** The last failure. */
  failure?: LastError
  /** Ends the backoff before the next attempt. */
  wake?: () => void
  /** Set if an operator wants the first row parked. */
  isParkRequested?: true
  /** Set if the rows belong to a parked aggregate that an operator has released. */
  readonly released?: StoredParkedEvent
}

export function createCursor(init: CursorInit): Cursor {
  const { reaction, partition, restores, environment, signal, parked } = init
  const { clock, store, log } = environment
  /** Everything up to this index is done. */
  let position = init.position
  /** Everything up to this index is read. */
  let readIndex = init.position
  /** The rows that are read but unfinished, in log order. */
  const open = new Set<StoredEvent>()
  let openCharacters = 0
  const lanes = new Map<string, Lane>()
  /** The lanes that wait for a free slot. */
  const ready: Lane[] = []
  let running = 0
  /** The counts since the position last advanced. */
  let counts = { performed: 0, passed: 0 }
  let isPumping = false
  let isParkedOpen = parked === undefined
  let released: StoredParkedEvent | undefined
  /** The parking operations in progress. A process manager first lists the event for operators. */
  const parking = new Set<Promise<void>>()
  let isDraining = false
  let isStopped = false
  const lastError = createErrorMemory(clock)
  let inFlight = 0
  /** The page shrinks for large events, because rows beyond the size limit are read in vain. */
  let limit = pageRows
  const drained: (() => void)[] = []

  const isOver = (): boolean => signal.aborted || isStopped || isDraining
  const canRead = (): boolean =>
    readIndex < init.commitIndex() &&
    open.size < openRowsMax &&
    openCharacters < openCharactersMax &&
    counts.performed < (reaction.isRepeatable === true ? aheadMax.repeatable : aheadMax.handled)
  const canRelease = (): boolean => released === undefined && parked?.hasReleased === true

  function advance(): void {
    if (isPumping || isOver() || !(canRead() || canRelease() || !isParkedOpen)) return
    isPumping = true
    pump().then(
      () => {
        isPumping = false
        // Entries may have been committed or finished while the last page ended.
        if (canRead() || canRelease()) clock.soon(advance)
      },
      (error: unknown) => {
        isPumping = false
        reportError(error)
        clock.after(readRetryMs, advance)
      },
    )
  }

  function reportError(error: unknown): void {
    lastError.remember(toErrorText(error))
    const text = `${reaction.key}: ${String(error)}; tried again`
    throttledLog(log, clock, text).error({ reaction: reaction.key, partition }, text)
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
      if (isOver() || !canRead()) return
      const throughIndex = init.commitIndex()
      const read = store.readPartition(partition, { afterIndex: readIndex, throughIndex, limit })
      const page = read instanceof Promise ? await read : read
      if (isOver()) return
      const { events } = requireProgress(page, { partition, afterIndex: readIndex })
      const rows = firstEntries(events, { charactersMax: openCharactersMax })
      const isCut = rows.length < events.length
      limit = isCut ? rows.length : Math.min(pageRows, limit * 2)
      readIndex = isCut ? (rows.at(-1)?.index ?? readIndex) : page.throughIndex
      for (const row of rows) take(row)
      settle()
      startLanes()
      if (canRead()) await nextTurn(clock)
    }
  }

  function take(row: StoredEvent): void {
    const name = isLate(row) && init.fill?.isMissed(row) === false ? null : laneOf(row)
    if (name === null || parked?.holds(row) === true) {
      counts.passed += 1
      return
    }
    open.add(row)
    openCharacters += charactersOf(row)
    const lane = lanes.get(name)
    if (lane === undefined) addLane({ name, rows: [row], attempts: 0 })
    else lane.rows.push(row)
  }

  const isLate = ({ index }: StoredEvent): boolean => init.fill !== undefined && index <= init.fill.through

  /** An event whose lane is unknown gets a separate lane, together with the later events of its aggregate. */
  function laneOf(row: StoredEvent): string | null {
    const lane = reaction.laneOf(row)
    if (lane === null || (lane !== undefined && lanes.size === 0)) return lane
    const unclear = `?${aggregateNameOfRow(row)}`
    return lane === undefined || lanes.has(unclear) ? unclear : lane
  }

  function addLane(lane: Lane): void {
    lanes.set(lane.name, lane)
    ready.push(lane)
  }

  function startLanes(): void {
    while (running < reaction.lanesMax && !isOver()) {
      const lane = nextLane()
      if (lane === undefined) return
      running += 1
      void run(lane)
    }
  }

  /** With only one lane at a time, rows run in log order. */
  function nextLane(): Lane | undefined {
    if (reaction.lanesMax > 1 || ready.length < 2) return ready.shift()
    const first = ready.reduce((best, lane) => (firstIndexOf(lane) < firstIndexOf(best) ? lane : best))
    ready.splice(ready.indexOf(first), 1)
    return first
  }

  async function run(lane: Lane): Promise<void> {
    let isPaused = false
    for (let row = lane.rows[0]; row !== undefined && !isOver(); row = lane.rows[0]) {
      const reached = mayReactTo(row) ? environment.whenReached?.(row, signal) : undefined
      if (reached !== undefined) {
        await reached
        if (isOver()) break
      }
      isPaused = !(await perform(lane, row))
      if (isPaused) break
      lane.rows.shift()
      lane.attempts = 0
      delete lane.isParkRequested
      counts.performed += 1
      close(row)
      // Held-back events lie before the position, and are redelivered unless the position is stored.
      settle(lane.released !== undefined)
      const backpressure = init.whenRoom?.()
      if (backpressure !== undefined) await backpressure
      if (reaction.lanesMax === 1 && ready.length > 0) break
    }
    running -= 1
    if (lane.rows.length === 0) {
      lanes.delete(lane.name)
      if (lane.released !== undefined) released = undefined
    } else if (!isPaused) ready.push(lane)
    startLanes()
    advance()
  }

  function close(row: StoredEvent): void {
    if (open.delete(row)) openCharacters -= charactersOf(row)
  }

  /** Advances the position by whole entries, never into the middle of one. */
  function settle(forceReport = false): void {
    const [first] = open
    const through = first === undefined ? readIndex : first.index - 1
    if (signal.aborted || (through <= position && !forceReport)) return
    position = Math.max(position, through)
    const counted = counts
    counts = { performed: 0, passed: 0 }
    init.onProgress(position, counted)
  }

  /**
   * Returns true if the row is done, skipped or parked. Otherwise its lane retries after a backoff, unless the cursor
   * has stopped.
   */
  async function perform(lane: Lane, row: StoredEvent): Promise<boolean> {
    inFlight += 1
    const context = {
      partition,
      signal,
      attempt: lane.attempts + 1,
      restore: restores.before(row.index),
      isParkRequested: lane.isParkRequested === true,
      isLate: isLate(row),
    }
    try {
      const performing = reaction.perform(row, context)
      if (performing !== undefined) await performing
      if (lane.released !== undefined) {
        const { event, attempts } = lane.released
        if (event === eventIdOf(row)) await reaction.onReleased?.(row, attempts, context)
        await parked?.done(lane.released, row)
      }
      return !signal.aborted
    } catch (error) {
      return !signal.aborted && (await fail(lane, row, error))
    } finally {
      inFlight -= 1
      if (inFlight === 0) for (const notifyDrained of drained.splice(0)) notifyDrained()
    }
  }

  async function fail(lane: Lane, row: StoredEvent, error: unknown): Promise<boolean> {
    lane.failure = lastError.remember(toErrorText(error))
    lane.attempts += 1
    const { attempts } = lane
    // A released event that fails again is parked at once, because an operator is already dealing with it.
    const isParkRequested = lane.isParkRequested === true
    const next =
      lane.released === undefined
        ? (reaction.afterFailure?.(attempts, row, isParkRequested) ?? 'again')
        : 'park'
    const what = `${reaction.key}: event ${eventIdOf(row)}: ${fullMessage(error)}`
    const fields = { reaction: reaction.key, partition, index: row.index, attempt: attempts }
    if (next === 'skip') {
      log.error(fields, `${what}; it is skipped, as onError says`)
      return true
    }
    if (next === 'stop') {
      isStopped = true
      log.error(fields, `${what}; stopped on this partition, as onError says`)
      return false
    }
    if (next === 'park' && (await park(lane, row, fullMessage(error)))) {
      const { kind, name } = readerOfKey(reaction.key)
      log.error(fields, `${what}; parked: ${parkedCommand(kind, name)}`)
      return true
    }
    const delayMs = retryDelayMs(attempts)
    const key = `${reaction.key}: ${fullMessage(error)}`
    throttledLog(log, clock, key).warn(fields, `${what}; tried again in ${delayMs} ms`)
    const resume = (): void => {
      if (lane.wake !== resume) return
      delete lane.wake
      ready.push(lane)
      startLanes()
    }
    lane.wake = resume
    void pause(clock, delayMs, signal).then(resume)
    return false
  }

  /** Parks the row and holds back the later events of its aggregate. Returns false if parking is not possible now. */
  async function park(lane: Lane, row: StoredEvent, message: string): Promise<boolean> {
    if (parked === undefined || !canPark(environment)) return false
    const isAgain = lane.released?.event === eventIdOf(row)
    const attempts = isAgain ? lane.released.attempts + 1 : lane.attempts
    if (lane.released === undefined && parked.count >= parkedMax) {
      reportError(new Error(`${parkedMax} events of partition ${partition} are parked, and no more can be`))
      return false
    }
    const { promise: over, resolve: end } = Promise.withResolvers<void>()
    parking.add(over)
    try {
      await reaction.onPark?.(row, { message, attempts }, { signal, restore: restores.before(row.index) })
      await parked.park(row, { message, attempts })
    } catch (error) {
      if (!signal.aborted) reportError(error)
      return false
    } finally {
      parking.delete(over)
      end()
    }
    const later = lane.rows.splice(1)
    for (const one of later) {
      if (parked.holds(one)) close(one)
      else lane.rows.push(one)
    }
    return true
  }

  /** Queues the next page of a released aggregate's events. */
  async function release(): Promise<void> {
    const found = await parked?.released(readIndex, {
      limitOf: () => pageRows,
      passes: row => reaction.laneOf(row) !== null,
    })
    if (found === undefined) return
    released = found.from
    addLane({ name: `!${found.from.event}`, rows: [...found.rows], attempts: 0, released })
    startLanes()
  }

  return {
    advance,
    status: () => ({
      position,
      state: isStopped ? 'stopped' : [...lanes.values()].some(isFailing) ? 'retrying' : 'running',
      waitingSinceMs: open.values().next().value?.timeMs ?? null,
      parked: parked?.count ?? 0,
      lastError: lastError.last,
    }),
    async parked() {
      await parked?.open()
      return parked?.list() ?? []
    },
    async handleParked(action, isChosen) {
      await parked?.open()
      await Promise.all(parking)
      const isFree = ({ aggregate }: ParkedEvent): boolean =>
        released === undefined || !isSameAggregateKey(aggregate, released.aggregate)
      const count = (await parked?.handle(action, one => isChosen(one) && isFree(one))) ?? 0
      advance()
      return count
    },
    failing: () => [...lanes.values()].flatMap(failingOf),
    async urge(action, isChosen) {
      const chosen = [...lanes.values()].filter(lane => failingOf(lane).some(isChosen))
      for (const lane of chosen) {
        if (action === 'park') lane.isParkRequested = true
        lane.wake?.()
      }
      return chosen.length
    },
    drain() {
      isDraining = true
      if (inFlight === 0) return Promise.resolve()
      return new Promise(resolve => drained.push(resolve))
    },
  }
}

const firstIndexOf = ({ rows }: Lane): number => rows[0]?.index ?? 0

const isFailing = ({ attempts }: Lane): boolean => attempts > 0

function failingOf({ name, rows: [row], attempts, failure }: Lane): readonly FailingEvent[] {
  if (row === undefined || attempts === 0 || failure === undefined) return []
  const { type, index } = row
  // The unnamed lane is shared by all events.
  const event = { aggregate: keyOf(row), event: eventIdOf(row), type, index, stopsAll: name === '' }
  return [{ ...event, attempts, ...failure }]
}
