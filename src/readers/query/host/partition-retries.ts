// Tracks the partitions in which a query fails: consecutive failures, the backoff, and when to park an entry.

import type { Cancel, Clock } from '../../../core/clock.ts'
import { unavailableWaitMs } from '../../../core/history/causal-order.ts'
import { type LastError, newestError } from '../../../plugin/error-text.ts'
import { type Backoff, backoffMs } from '../../../time/waiting.ts'
import { blame, verdictOf } from '../../blame.ts'

export interface PartitionRetriesInit extends Backoff {
  readonly clock: Clock
  /** The number of failures after which an entry is parked. Infinity if entries are never parked. */
  attemptsMax(): number
  retry(partition: number): void
  /** Called instead of `retry` when the attempts are used up. */
  park(partition: number, failure: PartitionFailure): void
}

export interface PartitionFailure {
  readonly message: string
  readonly stack: string | null
  /** ISO 8601. */
  readonly time: string
  /** Whether the handler failed on exactly one command. */
  readonly isAlone: boolean
  /** The entry that failed, if that command has several and the entry is known. */
  readonly entryIndex?: number | undefined
  /**
   * The last index of the failed batch. Entries up to it are handled one at a time. Null if the runner already knows
   * it.
   */
  readonly throughIndex: number | null
  /** The number of attempts, including earlier ones. */
  readonly attempts: number
}

export interface PartitionRetries {
  /** Records another failure, and calls `retry` or `park` after the backoff. */
  add(
    partition: number,
    failure: Omit<PartitionFailure, 'attempts'>,
    beganMs?: number,
  ): { readonly attempt: number; readonly delayMs: number; readonly isGivenUp: boolean }
  /** Resets the failure count, because the partition has advanced to `index`. */
  forget(partition: number, index: number): void
  /**
   * Resets the attempts, because the checkpoint differs from the expected one and another entry is next. The partition
   * is still retried after `resume`.
   */
  moved(partition: number): void
  /** Cancels the timers while there is no runner. The failure counts are kept. */
  pause(): void
  /** Restarts every backoff timer. */
  resume(): void
  partitions(): readonly number[]
  /**
   * The partitions whose retry the next thread awaits after a crash: the entry to blame is not known yet, or the others
   * have not waited their time for it.
   */
  unproven(): readonly number[]
  failing(): readonly (PartitionFailure & { readonly partition: number })[]
  /** Retries or parks now, without waiting for the backoff. Returns false if the failing entry is not known yet. */
  skipBackoff(partition: number, action: 'retry' | 'park'): boolean
  last(): LastError | null
  /** The last index of each batch that crashed the thread. Some entry in that batch is the cause. */
  suspects(): readonly (readonly [partition: number, throughIndex: number])[]
}

interface Failed {
  /** When the first of the failed calls began. */
  readonly sinceMs: number
  readonly attempt: number
  readonly delayMs: number
  readonly failure: PartitionFailure
  readonly cancel: Cancel
}

export function createPartitionRetries(init: PartitionRetriesInit): PartitionRetries {
  const failures = new Map<number, Failed>()
  const suspects = new Map<number, number>()

  const isGivenUp = ({ attempts }: PartitionFailure): boolean =>
    verdictOf({ onError: 'park', attemptsMax: init.attemptsMax(), attempts }) === 'park'

  const schedule = (partition: number, failed: Omit<Failed, 'cancel'>): void => {
    failures.get(partition)?.cancel()
    const cancel = init.clock.after(failed.delayMs, () => {
      if (isGivenUp(failed.failure)) init.park(partition, failed.failure)
      else init.retry(partition)
    })
    failures.set(partition, { ...failed, cancel })
  }

  return {
    add(partition, latest, beganMs = init.clock.now()) {
      const before = failures.get(partition)
      const attempt = (before?.attempt ?? 0) + 1
      const known = before?.failure
      const { next, attempts } = blame(latest.isAlone ? 1 : latest.throughIndex === null ? 0 : 2, {
        onError: 'park',
        attemptsMax: init.attemptsMax(),
        attempts: known?.attempts ?? 0,
      })
      // Keep the entry's own failure while something else, such as a full disk, prevents parking it.
      const failure =
        latest.isAlone || known === undefined || known.attempts === 0 ? { ...latest, attempts } : known
      const shouldPark = next === 'park'
      const delayMs = shouldPark ? 0 : backoffMs(attempt, init)
      if (latest.throughIndex !== null) suspects.set(partition, latest.throughIndex)
      schedule(partition, { sinceMs: before?.sinceMs ?? beganMs, attempt, delayMs, failure })
      return { attempt, delayMs, isGivenUp: shouldPark }
    },
    forget(partition, index) {
      failures.get(partition)?.cancel()
      failures.delete(partition)
      if (index >= (suspects.get(partition) ?? 0)) suspects.delete(partition)
    },
    moved(partition) {
      const failed = failures.get(partition)
      if (failed === undefined) return
      const { entryIndex: _, ...failure } = failed.failure
      failures.set(partition, { ...failed, failure: { ...failure, attempts: 0 } })
    },
    pause() {
      for (const { cancel } of failures.values()) cancel()
    },
    resume() {
      for (const [partition, failed] of failures) schedule(partition, failed)
    },
    partitions: () => [...failures.keys()],
    unproven: () =>
      [...failures].flatMap(([partition, { failure, sinceMs, delayMs }]) => {
        const isInTime = init.clock.now() + delayMs - sinceMs < unavailableWaitMs
        return failure.throughIndex !== null && (!failure.isAlone || isInTime) ? [partition] : []
      }),
    failing: () => [...failures].map(([partition, { failure }]) => ({ ...failure, partition })),
    skipBackoff(partition, action) {
      const failed = failures.get(partition)
      if (failed === undefined || (action === 'park' && !failed.failure.isAlone)) return false
      failed.cancel()
      if (action === 'park') init.park(partition, failed.failure)
      else init.retry(partition)
      return true
    },
    last: () => newestError([...failures.values()].map(({ failure }) => failure)),
    suspects: () => [...suspects],
  }
}
