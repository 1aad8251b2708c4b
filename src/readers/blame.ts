// Attributes a failure to an event and decides whether and when it is tried again. Queries, handlers, process managers
// and consumers take events in batches, and a crashed thread or an expired lease does not identify the faulty event. A
// failed batch is therefore redelivered one event at a time, and only the failure of a single event counts as an attempt.
//
// | in flight | attempts  | `onError`      | next                                                           |
// | --------- | --------- | -------------- | -------------------------------------------------------------- |
// | none      | any       | any            | `again`: a disk or a database failed and is expected to return |
// | several   | any       | any            | `singly`, up to the last of them; no attempt is counted        |
// | one       | any       | `stop`         | `stop`                                                         |
// | one       | any       | `retry`        | `again`, indefinitely                                          |
// | one       | remaining | `park`, `skip` | `again`                                                        |
// | one       | exhausted | `park`, `skip` | `park`, `skip`                                                 |

import { backoffMs } from '../time/waiting.ts'

export type Verdict = 'again' | 'singly' | 'park' | 'skip' | 'stop'

export interface FailurePolicy {
  readonly onError: 'retry' | 'park' | 'skip' | 'stop'
  /** The number of attempts before an event is parked or skipped. */
  readonly attemptsMax: number
  /** The number of attempts that have already failed for this event. */
  readonly attempts: number
}

const retryIndefinitely: FailurePolicy = {
  onError: 'retry',
  attemptsMax: Number.POSITIVE_INFINITY,
  attempts: 0,
}

/**
 * `inFlight` is the number of events that may have caused the failure, or 1 if the error identifies the event. The
 * returned `attempts` includes this failure if it counts.
 */
export function blame(
  inFlight: number,
  policy: FailurePolicy = retryIndefinitely,
): { readonly next: Verdict; readonly attempts: number } {
  if (inFlight !== 1) return { next: inFlight === 0 ? 'again' : 'singly', attempts: policy.attempts }
  const attempts = policy.attempts + 1
  return { next: verdictOf({ ...policy, attempts }), attempts }
}

/** Decides about an event whose `attempts` already include its last failure. */
export function verdictOf({ onError, attemptsMax, attempts }: FailurePolicy): Verdict {
  if (onError === 'retry') return 'again'
  return onError === 'stop' || attempts >= attemptsMax ? onError : 'again'
}

/** Returns the backoff after the given failed attempt, counted from 1. A query has the backoff of its thread instead. */
export const retryDelayMs = (attempt: number): number =>
  backoffMs(attempt, { backoffMsMin: 100, backoffMsMax: 30_000 })
