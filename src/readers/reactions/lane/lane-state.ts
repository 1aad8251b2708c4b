// The state of one lane, as a pure state machine. A lane performs its events one at a time, in log order. Both cursors
// drive it: they read the log, make the calls and set the timers, and report each step here.
import { invariant } from '../../../core/assert.ts'
import type { LastError } from '../../../plugin/error-text.ts'
import type { WaitReason } from './waits.ts'

/** What a running lane waits for. `limit` is the rate limit or the concurrency, whichever applies at the moment. */
export type RunStep = 'call' | 'limit' | 'checkpoint' | 'other-partitions' | 'earlier-event'

export type LanePhase =
  /** It runs as soon as its cursor allows that. */
  | { readonly type: 'ready' }
  | { readonly type: 'running'; readonly step: RunStep }
  /** `untilMs` is a `runningTime`. */
  | { readonly type: 'backing-off'; readonly untilMs: number }
  /** Only an operator can continue it. */
  | { readonly type: 'parked' }

/** The pages of a fan-out whose commands all have outcomes. */
export interface PageProgress {
  readonly pages: number
  readonly commands: number
  /** The wall-clock time at which this node began or resumed the fan-out. */
  readonly startedMs: number
  /** The cursor for the next page. */
  readonly cursor?: string
}

/** Why a lane backs off, if a further attempt is not what it waits for. */
export type Blocker = Extract<
  WaitReason,
  'refused-list' | 'version' | 'giving-up' | 'earlier-event' | 'parked-event'
>

/** The attempts at the lane's first event. */
export interface Attempts {
  /** Undefined between two events. */
  readonly event?: string
  /** The number of failed calls for the current page. */
  readonly count: number
  /** The number of other failures, which only determines the backoff. */
  readonly postponed: number
  readonly failure?: LastError | undefined
  /** The message of the last failed call. */
  readonly callMessage?: string
  readonly blocker?: Blocker | undefined
  /** Describes the parked event, if that is the blocker. */
  readonly waitMessage?: string | undefined
  readonly progress?: PageProgress
  /** The `runningTime` at which the work on this event started. */
  readonly startedMs?: number
  /** An operator wants the event parked after its next failure, or given up. */
  readonly request?: 'park' | 'drop' | undefined
}

export interface LaneState {
  readonly phase: LanePhase
  readonly attempts: Attempts
  /** The log index of the last event that the lane has begun. */
  readonly index: number
}

export interface LaneFailure {
  /** Only a failed `call` uses up an attempt. A `planned` wait is no error at all. */
  readonly kind: 'call' | 'postponed' | 'planned'
  readonly message: string
  /** Undefined for a planned wait. */
  readonly error?: LastError
  readonly blocker?: Blocker | undefined
}

export type LaneInput =
  | { readonly type: 'start' }
  /** The lane turns to this event. The attempts are kept if they are at the same event. */
  | { readonly type: 'begin'; readonly event: string; readonly index: number }
  /** Like `begin`, but in any phase. An entry or a request may name an event that the lane has not begun. */
  | { readonly type: 'select'; readonly event: string }
  | { readonly type: 'wait'; readonly step: RunStep }
  /** The limits have admitted a call. */
  | { readonly type: 'admitted'; readonly nowMs: number }
  | { readonly type: 'progress'; readonly progress: PageProgress; readonly nowMs: number }
  | { readonly type: 'fail'; readonly failure: LaneFailure; readonly nowMs: number }
  /** The first event is done, skipped, or has moved to the list of parked events. */
  | { readonly type: 'finish' }
  /** The lane stops running, because it is empty or its cursor does not let it continue. */
  | { readonly type: 'yield' }
  | { readonly type: 'back-off'; readonly untilMs: number }
  | { readonly type: 'park' }
  /** The backoff is over, or an operator ends it or releases the parked lane. */
  | { readonly type: 'wake' }
  /** `retry` withdraws a request to park. */
  | { readonly type: 'request'; readonly action: 'park' | 'drop' | 'retry' }

const ready: LanePhase = { type: 'ready' }
const calling: LanePhase = { type: 'running', step: 'call' }
const noAttempts: Attempts = { count: 0, postponed: 0 }

export const newLane: LaneState = { phase: ready, attempts: noAttempts, index: 0 }

/** The phases in which each input may arrive. An input that is not listed may arrive in any phase. */
const allowedPhases: Readonly<Partial<Record<LaneInput['type'], readonly LanePhase['type'][]>>> = {
  start: ['ready'],
  begin: ['running'],
  wait: ['running'],
  admitted: ['running'],
  progress: ['running'],
  fail: ['running'],
  finish: ['running'],
  yield: ['running'],
  'back-off': ['ready', 'running', 'backing-off'],
  wake: ['backing-off', 'parked'],
}

/** Throws an InvariantError for an input that the state does not allow. */
export function nextLaneState(state: LaneState, input: LaneInput): LaneState {
  const { phase, attempts } = state
  invariant(
    allowedPhases[input.type]?.includes(phase.type) !== false,
    () => `a lane that is ${phase.type} got the input ${input.type}`,
  )
  switch (input.type) {
    case 'start':
      return { ...state, phase: calling }
    case 'begin':
      invariant(input.index >= state.index, 'a lane performs its events in log order')
      return { ...state, index: input.index, attempts: attemptsAt(state, input.event) }
    case 'select':
      return { ...state, attempts: attemptsAt(state, input.event) }
    case 'wait':
      return { ...state, phase: { type: 'running', step: input.step } }
    case 'admitted':
      return { ...state, phase: calling, attempts: started(attempts, input.nowMs) }
    case 'progress':
      return { ...state, attempts: withProgress(started(attempts, input.nowMs), input.progress) }
    case 'fail':
      invariant(attempts.event !== undefined, 'only an event that the lane has begun can fail')
      return { ...state, attempts: withFailure(started(attempts, input.nowMs), input.failure) }
    case 'finish':
      invariant(attempts.event !== undefined, 'only an event that the lane has begun can finish')
      return { ...state, attempts: noAttempts }
    case 'yield':
    case 'wake':
      return { ...state, phase: ready }
    case 'back-off':
      return { ...state, phase: { type: 'backing-off', untilMs: input.untilMs } }
    case 'park':
      return { ...state, phase: { type: 'parked' }, attempts: { ...attempts, request: undefined } }
    case 'request':
      return { ...state, attempts: { ...attempts, request: requestAfter(attempts.request, input.action) } }
  }
}

const attemptsAt = ({ attempts }: LaneState, event: string): Attempts =>
  attempts.event === event ? attempts : { ...noAttempts, event }

const started = (attempts: Attempts, nowMs: number): Attempts =>
  attempts.startedMs === undefined ? { ...attempts, startedMs: nowMs } : attempts

/** Each page of a fan-out has attempts of its own. */
function withProgress(attempts: Attempts, progress: PageProgress): Attempts {
  const isNextPage = progress.pages > (attempts.progress?.pages ?? progress.pages)
  return isNextPage
    ? { ...attempts, ...noAttempts, progress, failure: undefined, blocker: undefined }
    : { ...attempts, progress }
}

function withFailure(attempts: Attempts, { kind, message, error, blocker }: LaneFailure): Attempts {
  const { waitMessage: _, ...rest } = attempts
  if (kind === 'planned')
    return { ...rest, blocker, ...(blocker === 'parked-event' && { waitMessage: message }) }
  const failed = { ...rest, blocker, failure: error }
  return kind === 'call'
    ? { ...failed, count: attempts.count + 1, callMessage: message }
    : { ...failed, postponed: attempts.postponed + 1 }
}

/** A drop is final, because the reaction may already be giving up. */
function requestAfter(before: Attempts['request'], action: 'park' | 'drop' | 'retry'): Attempts['request'] {
  if (before === 'drop') return before
  return action === 'retry' ? undefined : action
}

/**
 * Returns why the lane waits, or undefined if it is parked or only waits for its turn. `limit` is the limit that holds
 * calls back at the moment.
 */
export function waitOf({ phase, attempts }: LaneState, limit: WaitReason): WaitReason | undefined {
  if (phase.type === 'backing-off') return attempts.blocker ?? 'backoff'
  if (phase.type !== 'running') return undefined
  return phase.step === 'limit' ? limit : phase.step
}
