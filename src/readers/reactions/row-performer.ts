import { fullMessage } from '../../core/errors.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import { createErrorMemory, type LastError, toErrorText } from '../../plugin/error-text.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { pause } from '../../time/waiting.ts'
import { parkedCommand } from '../dead-letters/parked-command.ts'
import { type ParkedEvents, parkedMax } from '../dead-letters/parked-events.ts'
import { adviceOf } from '../handler/call-errors.ts'
import { readerOfKey } from './checkpoint-keys.ts'
import type { Lane } from './lanes.ts'
import { canPark, type Reaction, type ReactionEnvironment, retryDelayMs } from './reaction.ts'
import type { Restores } from './restores.ts'

export interface RowPerformer {
  /**
   * Returns true if the row is done, skipped or parked. Otherwise its lane retries after a backoff, unless the reaction
   * has stopped.
   */
  perform(lane: Lane, row: StoredEvent): Promise<boolean>
  /** Whether a failure has stopped the reaction on this partition. */
  isStopped(): boolean
  lastError(): LastError | null
  /** Records and logs a failure that is not the reaction's own, such as a failed read. */
  reportError(error: unknown): void
  /** Resolves when the parking operations that are in progress have ended. */
  whenParked(): Promise<unknown>
  /** Resolves when no row is being performed. */
  whenIdle(): Promise<void>
}

export interface RowPerformerInit {
  readonly reaction: Reaction
  readonly partition: number
  readonly restores: Restores
  readonly environment: ReactionEnvironment
  readonly parked?: ParkedEvents
  readonly signal: AbortSignal
  /** Whether the row is being backfilled. */
  readonly isLate: (row: StoredEvent) => boolean
  /** Called for a row that leaves its lane, because an earlier event of its aggregate was parked. */
  readonly onHeldBack: (row: StoredEvent) => void
  /** Called when a paused lane may try again. */
  readonly onBackoffEnd: (lane: Lane) => void
}

export function createRowPerformer(init: RowPerformerInit): RowPerformer {
  const { reaction, partition, restores, environment, parked, signal, isLate } = init
  const { clock, log } = environment
  const lastError = createErrorMemory(clock)
  /** The parking operations in progress. A process manager first lists the event for operators. */
  const parking = new Set<Promise<void>>()
  const drained: (() => void)[] = []
  let inFlight = 0
  let isStopped = false

  function reportError(error: unknown): void {
    lastError.remember(toErrorText(error))
    const text = `${reaction.key}: ${String(error)}; retrying`
    throttledLog(log, clock, text).error({ reaction: reaction.key, partition }, text)
  }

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
    const advice = adviceOf(error)
    const counted = advice?.never === undefined ? attempts : Number.POSITIVE_INFINITY
    const next =
      lane.released === undefined
        ? (reaction.afterFailure?.(counted, row, isParkRequested) ?? 'again')
        : 'park'
    const what = `${reaction.key}: event ${eventIdOf(row)}: ${fullMessage(error)}`
    const fields = { reaction: reaction.key, partition, index: row.index, attempt: attempts }
    if (next === 'skip') {
      log.error(fields, `${what}; skipped because of onError`)
      return true
    }
    if (next === 'stop') {
      isStopped = true
      log.error(fields, `${what}; stopped on this partition because of onError`)
      return false
    }
    if (next === 'park' && (await park(lane, row, fullMessage(error)))) {
      const { kind, name } = readerOfKey(reaction.key)
      log.error(fields, `${what}; parked: ${parkedCommand(kind, name)}`)
      return true
    }
    const delayMs = Math.max(retryDelayMs(1), advice?.afterMs ?? retryDelayMs(attempts))
    const key = `${reaction.key}: ${fullMessage(error)}`
    throttledLog(log, clock, key).warn(fields, `${what}; retrying in ${delayMs} ms`)
    const resume = (): void => {
      if (lane.wake !== resume) return
      delete lane.wake
      init.onBackoffEnd(lane)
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
      reportError(new Error(`${parkedMax} events of partition ${partition} are parked, which is the limit`))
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
      if (parked.holds(one)) init.onHeldBack(one)
      else lane.rows.push(one)
    }
    return true
  }

  return {
    perform,
    reportError,
    isStopped: () => isStopped,
    lastError: () => lastError.last,
    whenParked: () => Promise.all(parking),
    whenIdle: () => (inFlight === 0 ? Promise.resolve() : new Promise(resolve => drained.push(resolve))),
  }
}
