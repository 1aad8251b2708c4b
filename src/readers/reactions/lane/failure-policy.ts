// Decides what follows a failed attempt, and reports it. Both cursors use this one policy.

import { reasonNotKept } from '../../../core/aggregate/outcome.ts'
import { runningTime } from '../../../core/clock.ts'
import { fullMessage } from '../../../core/errors.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { hints } from '../../../core/text/terminal-hints.ts'
import { createErrorMemory, type LastError, toError, toErrorText } from '../../../plugin/error-text.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import { retryDelayMs, type Verdict } from '../../blame.ts'
import { parkedCommand } from '../../dead-letters/parked-command.ts'
import { messageCharactersMax } from '../../dead-letters/parked-events.ts'
import { erasedReason } from '../../dead-letters/reasons.ts'
import { readerOfKey } from '../checkpoint/checkpoint-keys.ts'
import { Postponed } from '../concurrent/lane-turn.ts'
import type { Reaction, ReactionEnvironment } from '../reaction.ts'
import { adviceOf, type RetryAdvice } from './call-errors.ts'
import type { Lane } from './lane.ts'
import type { Attempts, LaneFailure } from './lane-state.ts'

/** A shorter delay of a `RetryAfterError` is not worth a write to the log. */
const storedDelayMsMin = 10_000

export interface Decision {
  readonly action: 'retry' | 'skip' | 'stop' | 'park'
  /** The backoff of a retry. It also applies if the event cannot be parked. */
  readonly delayMs: number
  /** True if the user's code has chosen the delay, and the next leader must keep to it too. */
  readonly isChosenDelay: boolean
}

export interface DecisionInput {
  /** They include this failure. */
  readonly attempts: Attempts
  readonly kind: Exclude<LaneFailure['kind'], 'planned'>
  readonly advice: RetryAdvice | undefined
  /** True if an operator has released the event from the list of parked events. */
  readonly isReleased: boolean
  /** The time until the reaction gives up on the event. */
  readonly leftMs: number
  /** The reaction's own rule, which implements `onError`. */
  readonly afterFailure: (attempts: number, isParkRequested: boolean) => Verdict
}

export function decideAfterFailure(input: DecisionInput): Decision {
  const { attempts, kind, advice, leftMs } = input
  const wantedMs = Math.max(
    retryDelayMs(1),
    advice?.afterMs ?? retryDelayMs(attempts.count + attempts.postponed),
  )
  return {
    action: actionAfter(input),
    // Giving up needs the cluster too, so a failure of the cluster keeps its backoff.
    delayMs: kind === 'postponed' ? wantedMs : Math.max(0, Math.min(wantedMs, leftMs)),
    isChosenDelay: (advice?.afterMs ?? 0) >= storedDelayMsMin,
  }
}

function actionAfter({
  attempts,
  kind,
  advice,
  isReleased,
  afterFailure,
}: DecisionInput): Decision['action'] {
  // An operator is already dealing with a released event, so it is not retried first.
  if (isReleased) return 'park'
  const isParkRequested = attempts.request === 'park'
  if (kind === 'postponed' && !isParkRequested) return 'retry'
  const count = advice?.never === undefined ? attempts.count : Number.POSITIVE_INFINITY
  const verdict = afterFailure(count, isParkRequested)
  return verdict === 'again' || verdict === 'singly' ? 'retry' : verdict
}

/** A decision about one failure. */
export interface Judgement extends Decision {
  /** The reason to store if the event is parked. */
  readonly message: string
  /** Logs the action that the cursor has taken. It is a retry if the event could not be parked. */
  report(action: Decision['action']): void
}

export interface FailedAttempt {
  readonly error: unknown
  readonly isReleased?: boolean
  /** A wall-clock time that ends any backoff. */
  readonly retryByMs?: number
}

export interface FailurePolicy {
  /** Records the failure in the running lane, and decides what follows. */
  judge(lane: Lane, row: StoredEvent, failed: FailedAttempt): Judgement
  lastError(): LastError | null
  /** Returns a lane's failure as operators may see it. Like a stored reason, it is erased with the data that it may quote. */
  shown(failure: LastError): LastError
  /** Like `shown`, as one line with the location in the application's code. */
  reasonOf(failure: LastError): string
  /** Records and logs a failure that is not the reaction's own, such as a failed read. */
  reportError(error: unknown): void
}

export function createFailurePolicy(init: {
  readonly reaction: Pick<Reaction, 'key' | 'afterFailure' | 'blockerOf'>
  readonly partition: number
  readonly environment: Pick<ReactionEnvironment, 'clock' | 'log' | 'derived' | 'reasons'>
}): FailurePolicy {
  const { reaction, partition } = init
  const { clock, log } = init.environment
  const errors = createErrorMemory(clock)
  /** The keys whose data a failure may quote, and all of its keys that were destroyed when it occurred. */
  const quoted = new WeakMap<
    LastError,
    { readonly keys: readonly string[]; readonly gone: readonly string[] }
  >()
  const isDestroyed = (key: string): boolean => init.environment.derived.isDestroyed(key)

  /** An attempt cannot quote what was already erased at the failure before it. */
  function noteKeys(failure: LastError, before: LastError | undefined, all: readonly string[]): void {
    const gone = (before && quoted.get(before)?.gone) ?? []
    quoted.set(failure, { keys: all.filter(key => !gone.includes(key)), gone: all.filter(isDestroyed) })
  }

  const shown = (failure: LastError): LastError =>
    quoted.get(failure)?.keys.some(isDestroyed) ? { ...failure, message: erasedReason, stack: null } : failure

  function report(row: StoredEvent, attempt: number, error: unknown, { action, delayMs }: Decision): void {
    const message = locatedMessage(error)
    const what = `${reaction.key}: event ${eventIdOf(row)}: ${message}`
    const { stack, fault } = toErrorText(error)
    const shown = hints({ stack, isComplete: true })
    const where = { reaction: reaction.key, partition, index: row.index, attempt, fault, ...shown }
    const fields = action === 'retry' ? where : { ...where, stack }
    if (action === 'skip') log.error(fields, `${what}; skipped because of onError`)
    else if (action === 'stop') log.error(fields, `${what}; stopped on this partition because of onError`)
    else if (action === 'park') {
      const { kind, name } = readerOfKey(reaction.key)
      log.error(fields, `${what}; parked: ${parkedCommand(kind, name)}`)
    } else
      throttledLog(log, clock, `${reaction.key}: ${message}`).warn(
        fields,
        `${what}; retrying in ${delayMs} ms`,
      )
  }

  return {
    judge(lane, row, { error, isReleased = false, retryByMs = Number.POSITIVE_INFINITY }) {
      const message = fullMessage(error)
      const nowMs = runningTime(clock)
      const isPostponed = error instanceof Postponed
      const blocker = isPostponed ? error.waitsFor : reaction.blockerOf?.(error)
      if (isPostponed && error.delayMs !== undefined) {
        lane.send({ type: 'fail', failure: { kind: 'planned', message, blocker }, nowMs })
        return { action: 'retry', delayMs: error.delayMs, isChosenDelay: false, message, report() {} }
      }
      const kind = isPostponed ? 'postponed' : 'call'
      const remembered = errors.remember(isPostponed ? { message, stack: null } : toErrorText(error))
      const before = lane.attempts.failure
      lane.send({ type: 'fail', failure: { kind, message, blocker, error: remembered }, nowMs })
      const ownKeys = row.key === undefined || row.isErased === true ? [] : [row.key]
      noteKeys(remembered, before, [...ownKeys, ...lane.failureKeys])
      const { attempts } = lane
      const decision = decideAfterFailure({
        attempts,
        kind,
        advice: adviceOf(error),
        isReleased,
        leftMs: retryByMs - clock.wallTime(),
        afterFailure: (count, isParkRequested) =>
          reaction.afterFailure?.(count, row, isParkRequested) ?? 'again',
      })
      // `status` must not show what the list of parked events withholds.
      if (decision.action === 'park' && !init.environment.reasons.canKeep(row, lane.failureKeys))
        errors.remember({ ...remembered, message: reasonNotKept, stack: null })
      return {
        ...decision,
        message: locatedMessage(error, messageCharactersMax),
        report: action => report(row, attempts.count, error, { ...decision, action }),
      }
    },
    lastError: () => errors.last && shown(errors.last),
    shown,
    reasonOf: failure => locatedMessage(toError(shown(failure)), messageCharactersMax),
    reportError(error) {
      errors.remember(toErrorText(error))
      const text = `${reaction.key}: ${fullMessage(error)}; retrying`
      throttledLog(log, clock, text).error({ reaction: reaction.key, partition }, text)
    },
  }
}
