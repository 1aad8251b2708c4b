// One reaction in one partition: reads on from its place, performs what is wanted, lane by lane, and knows how far everything is done. A lane
// whose event failed waits alone: the others go on, and what follows is read, within bounds.
import { fullMessage } from '../core/errors.ts'
import { eventIdOf, type StoredEvent } from '../core/record.ts'
import { createErrorMemory, type LastError, toErrorText } from '../plugin/error-text.ts'
import { charactersOf, firstEntries, mustGoOn } from '../store/event-page.ts'
import { seldom } from '../time/seldom.ts'
import { nextTurn, pause } from '../time/waiting.ts'
import type { Fill } from './missed.ts'
import { parkedCommand } from './parked-command.ts'
import {
  type FailingEvent,
  isSame,
  keyOf,
  type ParkedEvent,
  type ParkedEvents,
  type ParkedOwner,
  parkedMax,
  type StoredParkedEvent,
} from './parked-events.ts'
import { canPark, mayReactTo, type Reaction, type ReactionEnvironment, retryDelayMs } from './reaction.ts'
import type { Restores } from './restores.ts'

/** Rows read at a time … */
const pageRows = 200
/** … while fewer than this are read and not done, and not much more than so many characters: one entry is, where the first alone is larger. */
const openRowsMax = 1000
const openCharactersMax = 2 * 1024 * 1024
/** Events that are done before an earlier one is. After a crash they come again, which matters to handlers. */
const aheadMax = { handled: 200, repeatable: 5000 } as const
/** A store that cannot be read is tried again after this long. */
const readAgainMs = 1000

export interface CursorInit {
  readonly reaction: Reaction
  readonly partition: number
  readonly restores: Restores
  readonly environment: ReactionEnvironment
  /** Left out where no event is ever put aside. Then a lane is an aggregate, or a part of one. */
  readonly parked?: ParkedEvents
  /** The reaction has no place here yet. What an earlier version of it has put aside is handled again. */
  readonly isNew?: boolean
  /** Index that is done already. */
  readonly position: number
  /** Events up to this one that the reaction has missed: others are passed over there. */
  readonly fill?: Pick<Fill, 'through' | 'isMissed'> | undefined
  /** Of the partition: committed and durable here. */
  readonly commitIndex: () => number
  readonly signal: AbortSignal
  /** Everything through the position is done. `performed`: rows that the reaction had to do with since the last call. */
  readonly onProgress: (
    position: number,
    counts: { readonly performed: number; readonly passed: number },
  ) => void
  /** Waited for before the next row: the checkpoint has to keep up. */
  readonly whenRoom?: () => Promise<void> | undefined
}

export interface CursorStatus {
  readonly position: number
  readonly state: 'running' | 'retrying' | 'stopped'
  /** When the oldest event was made that is not done, in wall time; null when there is none, or it was not read yet. */
  readonly waitingSinceMs: number | null
  /** Events that were put aside. */
  readonly parked: number
  readonly lastError: LastError | null
}

export interface Cursor extends ParkedOwner {
  /** More may be committed. */
  advance(): void
  status(): CursorStatus
  /** Finishes what is under way and begins nothing more. Resolves when nothing is under way. */
  drain(): Promise<void>
}

/** Rows that are performed in order, one after the other. It is gone when it has none. */
interface Lane {
  readonly name: string
  readonly rows: StoredEvent[]
  /** Failures of the first row. */
  attempts: number
  /** The last of them. */
  failure?: LastError
  /** Ends the pause before the next attempt. */
  wake?: () => void
  /** Somebody wants its first row put aside. */
  isUrged?: true
  /** The rows are of an aggregate that was put aside, and somebody has them handled again. */
  readonly released?: StoredParkedEvent
}

export function createCursor(init: CursorInit): Cursor {
  const { reaction, partition, restores, environment, signal, parked } = init
  const { clock, store, log } = environment
  /** Everything through it is done … */
  let position = init.position
  /** … and through this one read. */
  let readIndex = init.position
  /** Read and not done, in the order of the log. */
  const open = new Set<StoredEvent>()
  let openCharacters = 0
  const lanes = new Map<string, Lane>()
  /** Lanes that can go on as soon as fewer are at work. */
  const ready: Lane[] = []
  let running = 0
  /** Since the position moved. */
  let counts = { performed: 0, passed: 0 }
  let isPumping = false
  let isParkedOpen = parked === undefined
  let released: StoredParkedEvent | undefined
  /** Of events that are being put aside: a process lists them for people first. */
  const parking = new Set<Promise<void>>()
  let isDraining = false
  let isStopped = false
  const lastError = createErrorMemory(clock)
  let underWay = 0
  /** Fewer where events are large: what does not fit a page is read in vain. */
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
        // What was committed, or done, while the last page was ending.
        if (canRead() || canRelease()) clock.soon(advance)
      },
      (error: unknown) => {
        isPumping = false
        tellTrouble(error)
        clock.after(readAgainMs, advance)
      },
    )
  }

  function tellTrouble(error: unknown): void {
    lastError.remember(toErrorText(error))
    const text = `${reaction.key}: ${String(error)}; tried again`
    seldom(log, clock, text).error({ reaction: reaction.key, partition }, text)
  }

  async function pump(): Promise<void> {
    if (!isParkedOpen) {
      await parked?.open()
      // Before anything is read: who begins with the whole history finds it there.
      if (init.isNew === true) await parked?.handle('retry', () => true)
      isParkedOpen = true
    }
    while (!isOver()) {
      // Nothing is read meanwhile: what leaves the list there would be missed here.
      if (canRelease()) await release()
      if (isOver() || !canRead()) return
      const throughIndex = init.commitIndex()
      const read = store.readPartition(partition, { afterIndex: readIndex, throughIndex, limit })
      const page = read instanceof Promise ? await read : read
      if (isOver()) return
      const { events } = mustGoOn(page, { partition, afterIndex: readIndex })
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

  /** What is unclear, and what comes after it in its aggregate, has a lane of its own. */
  function laneOf(row: StoredEvent): string | null {
    const lane = reaction.laneOf(row)
    if (lane === null || (lane !== undefined && lanes.size === 0)) return lane
    const unclear = `?${row.aggregateType}/${row.aggregateId}`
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

  /** One at a time, they come in the order of the log. */
  function nextLane(): Lane | undefined {
    if (reaction.lanesMax > 1 || ready.length < 2) return ready.shift()
    const first = ready.reduce((best, lane) => (placeOf(lane) < placeOf(best) ? lane : best))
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
      delete lane.isUrged
      counts.performed += 1
      close(row)
      // What was held back lies before the position. It comes again, unless that is stored.
      settle(lane.released !== undefined)
      const room = init.whenRoom?.()
      if (room !== undefined) await room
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

  /** Entries whole: a position never lies within one. */
  function settle(isNews = false): void {
    const [first] = open
    const through = first === undefined ? readIndex : first.index - 1
    if (signal.aborted || (through <= position && !isNews)) return
    position = Math.max(position, through)
    const counted = counts
    counts = { performed: 0, passed: 0 }
    init.onProgress(position, counted)
  }

  /** True when it is done, or is left undone for good. Otherwise its lane goes on after a while, unless everything is over. */
  async function perform(lane: Lane, row: StoredEvent): Promise<boolean> {
    underWay += 1
    const context = {
      partition,
      signal,
      attempt: lane.attempts + 1,
      restore: restores.before(row.index),
      isUrged: lane.isUrged === true,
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
      underWay -= 1
      if (underWay === 0) for (const tell of drained.splice(0)) tell()
    }
  }

  async function fail(lane: Lane, row: StoredEvent, error: unknown): Promise<boolean> {
    lane.failure = lastError.remember(toErrorText(error))
    lane.attempts += 1
    const { attempts } = lane
    // Somebody looks after what is handled again: it is put aside at once.
    const isUrged = lane.isUrged === true
    const next =
      lane.released === undefined ? (reaction.afterFailure?.(attempts, row, isUrged) ?? 'again') : 'park'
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
      const [kind = '', name = ''] = reaction.key.split(/[/@]/)
      log.error(fields, `${what}; parked: ${parkedCommand(kind, name)}`)
      return true
    }
    const delayMs = retryDelayMs(attempts)
    const key = `${reaction.key}: ${fullMessage(error)}`
    seldom(log, clock, key).warn(fields, `${what}; tried again in ${delayMs} ms`)
    const goOn = (): void => {
      if (lane.wake !== goOn) return
      delete lane.wake
      ready.push(lane)
      startLanes()
    }
    lane.wake = goOn
    void pause(clock, delayMs, signal).then(goOn)
    return false
  }

  /** What comes later in its aggregate is held back with it. False where that is not possible now. */
  async function park(lane: Lane, row: StoredEvent, message: string): Promise<boolean> {
    if (parked === undefined || !canPark(environment)) return false
    const isAgain = lane.released?.event === eventIdOf(row)
    const attempts = isAgain ? lane.released.attempts + 1 : lane.attempts
    if (lane.released === undefined && parked.count >= parkedMax) {
      tellTrouble(new Error(`${parkedMax} events of partition ${partition} are parked, and no more can be`))
      return false
    }
    const { promise: over, resolve: end } = Promise.withResolvers<void>()
    parking.add(over)
    try {
      await reaction.onPark?.(row, { message, attempts }, { signal, restore: restores.before(row.index) })
      await parked.park(row, { message, attempts })
    } catch (error) {
      if (!signal.aborted) tellTrouble(error)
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

  /** Events of one aggregate that was put aside, a page at a time. */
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
        released === undefined || !isSame(aggregate, released.aggregate)
      const count = (await parked?.handle(action, one => isChosen(one) && isFree(one))) ?? 0
      advance()
      return count
    },
    failing: () => [...lanes.values()].flatMap(failingOf),
    async urge(action, isChosen) {
      const chosen = [...lanes.values()].filter(lane => failingOf(lane).some(isChosen))
      for (const lane of chosen) {
        if (action === 'park') lane.isUrged = true
        lane.wake?.()
      }
      return chosen.length
    },
    drain() {
      isDraining = true
      if (underWay === 0) return Promise.resolve()
      return new Promise(resolve => drained.push(resolve))
    },
  }
}

const placeOf = ({ rows }: Lane): number => rows[0]?.index ?? 0

const isFailing = ({ attempts }: Lane): boolean => attempts > 0

function failingOf({ name, rows: [row], attempts, failure }: Lane): readonly FailingEvent[] {
  if (row === undefined || attempts === 0 || failure === undefined) return []
  const { type, index } = row
  // All events share the lane without a name.
  const event = { aggregate: keyOf(row), event: eventIdOf(row), type, index, stopsAll: name === '' }
  return [{ ...event, attempts, ...failure }]
}
