// Tracks the pending disk writes of all Raft groups: who owns them and how long they take.
import type { Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import type { LocalStore, StoreBatch } from '../store/store.ts'
import { pause } from '../time/waiting.ts'

const stopMsMax = 10_000
/** An overloaded store has not failed, so the batch is retried after this delay. */
const retryDelayMs = 20

/** `Writer` identifies an owner of a batch. */
export interface RaftWrites<Writer> {
  write(batch: StoreBatch, writers: readonly Writer[]): void
  /** Returns the number of pending writes. */
  count(): number
  /** Returns the age of the oldest pending write at `now`, or 0 if there is none. */
  waitedMs(now: number): number
  /** Resolves when no write is pending, or after `stopMsMax` if the disk hangs. */
  ended(): Promise<void>
}

export function createRaftWrites<Writer>(init: {
  readonly store: Pick<LocalStore, 'write'>
  readonly clock: Clock
  readonly log: Log
  readonly onDurable: (writers: readonly Writer[]) => void
  readonly onFailed: (error: unknown) => void
}): RaftWrites<Writer> {
  const { store, clock, log, onDurable, onFailed } = init
  /** The start times of pending writes, oldest first. Writes finish in order. */
  const starts: number[] = []
  let whenEnded: (() => void) | undefined

  return {
    write(batch, writers) {
      starts.push(clock.now())
      retryWhenOverloaded({ store, clock }, batch).then(
        () => {
          starts.shift()
          onDurable(writers)
          if (starts.length === 0) whenEnded?.()
        },
        (error: unknown) => {
          starts.shift()
          onFailed(error)
          if (starts.length === 0) whenEnded?.()
        },
      )
    },
    count: () => starts.length,
    waitedMs(now) {
      const [oldest] = starts
      return oldest === undefined ? 0 : now - oldest
    },
    async ended() {
      if (starts.length === 0) return
      const { promise, resolve } = Promise.withResolvers<void>()
      whenEnded = resolve
      const cancel = clock.after(stopMsMax, () => {
        log.error(
          { writesUnderWay: starts.length },
          'raft: writes did not finish in time; their entries were not acknowledged',
        )
        resolve()
      })
      await promise
      cancel()
    },
  }
}

/**
 * Like `LocalStore.write`, but retries on OVERLOADED. Later batches may overtake this one, so they must not touch its
 * partitions.
 */
export async function retryWhenOverloaded(
  { store, clock }: { readonly store: Pick<LocalStore, 'write'>; readonly clock: Clock },
  batch: StoreBatch,
): Promise<void> {
  for (;;) {
    try {
      await store.write(batch)
      return
    } catch (error) {
      if (!hasCode(error, 'OVERLOADED')) throw error
    }
    await pause(clock, retryDelayMs)
  }
}
