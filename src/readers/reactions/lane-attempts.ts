// Makes one attempt at the first event of a lane in the concurrent cursor, and decides what follows a failure.
import { runningTime } from '../../core/clock.ts'
import { fullMessage } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/record.ts'
import { createErrorMemory, type LastError, toErrorText } from '../../plugin/error-text.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { parkedCommand } from '../dead-letters/parked-command.ts'
import { adviceOf } from '../handler/call-errors.ts'
import type { AggregateLane, Attempts } from './aggregate-lane.ts'
import { readerOfKey } from './checkpoint-keys.ts'
import type { CursorInit } from './cursor.ts'
import { Halted, type LaneTurn, Postponed } from './lane-turn.ts'
import { retryDelayMs } from './reaction.ts'

/** A shorter delay of a `RetryAfterError` is not worth a write to the log. */
const storedDelayMsMin = 10_000

export type AttemptVerdict =
  | { readonly type: 'done' }
  | { readonly type: 'halted' }
  | { readonly type: 'stop' }
  | { readonly type: 'park' }
  /** `isChosenDelay` means that the next leader must keep to the delay too. */
  | { readonly type: 'again'; readonly delayMs: number; readonly isChosenDelay: boolean }

export interface LaneAttempts {
  /** Never rejects. */
  attempt(lane: AggregateLane, row: StoredEvent): Promise<AttemptVerdict>
  lastError(): LastError | null
  /** Records and logs a failure that is not the reaction's own, such as a failed read. */
  reportError(error: unknown): void
}

export function createLaneAttempts(
  init: Pick<CursorInit, 'reaction' | 'partition' | 'restores' | 'environment' | 'signal'> & {
    /** Returns a signal that is aborted while no call may start. */
    readonly halt: () => AbortSignal
    readonly isLate: (row: StoredEvent) => boolean
  },
): LaneAttempts {
  const { reaction, partition, restores, environment, signal } = init
  const { clock, log } = environment
  const errors = createErrorMemory(clock)

  function turnOf(lane: AggregateLane, attempts: Attempts, retryBy: LaneTurn['retryBy']): LaneTurn {
    const halt = init.halt()
    const throwIfHalted = (): void => {
      if (halt.aborted) throw new Halted()
    }
    return {
      progress: attempts.progress,
      lastMessage: attempts.callMessage,
      lastRestore: restores.before(Number.POSITIVE_INFINITY),
      attempt: () => attempts.count + 1,
      isDropped: () => attempts.isDropped === true,
      retryBy,
      throwIfHalted,
      async enter(gate, isExpired) {
        lane.isAtGate = true
        const release = await gate.enter(halt, isExpired)
        lane.isAtGate = false
        if (halt.aborted) release?.()
        throwIfHalted()
        lane.startedMs ??= runningTime(clock)
        return release
      },
      report(progress) {
        if (progress.pages > (attempts.progress?.pages ?? progress.pages)) {
          Object.assign(attempts, { count: 0, postponed: 0, waitsFor: undefined })
          delete attempts.failure
        }
        attempts.progress = progress
        lane.startedMs ??= runningTime(clock)
      },
    }
  }

  function afterFailure(
    attempts: Attempts,
    row: StoredEvent,
    error: unknown,
    retryByMs: number,
  ): AttemptVerdict {
    const isPostponed = error instanceof Postponed
    attempts.waitsFor = isPostponed ? error.waitsFor : undefined
    if (isPostponed && error.delayMs !== undefined)
      return { type: 'again', delayMs: error.delayMs, isChosenDelay: false }
    const message = fullMessage(error)
    attempts.failure = errors.remember(isPostponed ? { message, stack: null } : toErrorText(error))
    if (isPostponed) attempts.postponed += 1
    else Object.assign(attempts, { count: attempts.count + 1, callMessage: message })
    const advice = adviceOf(error)
    const isParkRequested = attempts.isParkRequested === true
    const count = advice?.never === undefined ? attempts.count : Number.POSITIVE_INFINITY
    const next =
      isPostponed && !isParkRequested
        ? 'again'
        : (reaction.afterFailure?.(count, row, isParkRequested) ?? 'again')
    const what = `${reaction.key}: event ${attempts.event}: ${message}`
    const fields = { reaction: reaction.key, partition, index: row.index, attempt: attempts.count }
    if (next === 'skip') {
      log.error(fields, `${what}; skipped because of onError`)
      return { type: 'done' }
    }
    if (next === 'stop') {
      log.error(fields, `${what}; stopped on this partition because of onError`)
      return { type: 'stop' }
    }
    if (next === 'park') {
      const { kind, name } = readerOfKey(reaction.key)
      log.error(fields, `${what}; parked: ${parkedCommand(kind, name)}`)
      Object.assign(attempts, { isDropped: false, isParkRequested: false })
      return { type: 'park' }
    }
    const wantedMs = Math.max(
      retryDelayMs(1),
      advice?.afterMs ?? retryDelayMs(attempts.count + attempts.postponed),
    )
    const leftMs = retryByMs - clock.wallTime()
    const delayMs = isPostponed ? wantedMs : Math.max(0, Math.min(wantedMs, leftMs))
    throttledLog(log, clock, `${reaction.key}: ${message}`).warn(fields, `${what}; retrying in ${delayMs} ms`)
    return { type: 'again', delayMs, isChosenDelay: (advice?.afterMs ?? 0) >= storedDelayMsMin }
  }

  return {
    lastError: () => errors.last,
    reportError(error) {
      errors.remember(toErrorText(error))
      const text = `${reaction.key}: ${String(error)}; retrying`
      throttledLog(log, clock, text).error({ reaction: reaction.key, partition }, text)
    },
    async attempt(lane, row) {
      const attempts = lane.attemptsAt(row)
      let retryByMs = Number.POSITIVE_INFINITY
      const turn = turnOf(lane, attempts, wallTimeMs => {
        retryByMs = wallTimeMs
      })
      try {
        const reached = environment.whenReached?.(row, signal)
        if (reached !== undefined) await reached
        const restore = restores.before(row.index)
        const attempt = turn.attempt()
        await reaction.perform(row, { partition, signal, attempt, restore, isLate: init.isLate(row), turn })
        return { type: 'done' }
      } catch (error) {
        if (error instanceof Halted || signal.aborted) return { type: 'halted' }
        lane.startedMs ??= runningTime(clock)
        return afterFailure(attempts, row, error, retryByMs)
      }
    },
  }
}
