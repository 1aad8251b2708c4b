// Pure functions for the progress and the schedule of an archive's monthly verification. The schedule follows the
// calendar rather than a node's uptime, so restarts and a change of the writer do not delay it.
import { compareIncrementRefs, firstIncrementRef } from '../format/archive-layout.ts'
import type { IncrementRef } from '../format/increment.ts'

const dayMs = 86_400_000
const roundMs = 28 * dayMs
const stepMs = { min: 60_000, max: dayMs }

/** Every member stores this record. Its times are wall-clock times. */
export interface VerificationProgress {
  readonly location: string
  /** The number of complete rounds. */
  readonly rounds: number
  /** When the last round was completed, or null before the first one. */
  readonly completedMs: number | null
  readonly startedMs: number
  /** When the verification was last on schedule. */
  readonly steppedMs: number
  /** The first increment that this round has not verified. */
  readonly next: IncrementRef
  /** The increments with unrepaired damage. A new writer examines them again. */
  readonly damaged: readonly IncrementRef[]
}

export const firstRound = (location: string, nowMs: number): VerificationProgress => ({
  location,
  rounds: 0,
  completedMs: null,
  startedMs: nowMs,
  steppedMs: nowMs,
  next: firstIncrementRef,
  damaged: [],
})

export const nextRound = (progress: VerificationProgress, nowMs: number): VerificationProgress => ({
  ...firstRound(progress.location, nowMs),
  rounds: progress.rounds + 1,
  completedMs: nowMs,
  damaged: progress.damaged,
})

export const compareProgress = (a: VerificationProgress, b: VerificationProgress): number =>
  a.rounds - b.rounds || compareIncrementRefs(a.next, b.next)

/** A clock that was once ahead must not postpone the end of the round. */
export const notInFuture = (progress: VerificationProgress, nowMs: number): VerificationProgress => ({
  ...progress,
  startedMs: Math.min(progress.startedMs, nowMs),
  steppedMs: Math.min(progress.steppedMs, nowMs),
})

/** How many of the `left` objects to verify now, so that the round ends in time. At least one. */
export function dueCount(
  { startedMs, steppedMs }: VerificationProgress,
  left: number,
  nowMs: number,
): number {
  const endMs = startedMs + roundMs
  if (nowMs >= endMs) return Number.POSITIVE_INFINITY
  return Math.max(1, Math.round((left * (nowMs - steppedMs)) / (endMs - steppedMs)))
}

/** The pause that spreads the `left` objects over the rest of the round. */
export const pauseMsOf = ({ startedMs }: VerificationProgress, left: number, nowMs: number): number =>
  Math.min(stepMs.max, Math.max(stepMs.min, (startedMs + roundMs - nowMs) / Math.max(1, left)))
