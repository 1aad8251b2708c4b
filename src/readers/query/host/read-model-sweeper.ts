// Deletes the read models of queries whose files are gone, after a grace period.
import type { Cancel, Clock } from '../../../core/clock.ts'
import { messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import { listReadModels, readModelPaths, removeReadModels } from '../thread/read-model/read-model-files.ts'
import type { QueryNotes } from './query-notes.ts'

/** The interval between sweeps while a read model is overdue, for example because some file has not loaded. */
const sweepRetryMs = 60_000

/** Read models are named by the original name of their query. */
export interface ReadModelSweeper {
  /** Starts the grace period of a read model. */
  retire(name: string): void
  /** Ends the grace period, because a query uses the read model again. */
  unretire(name: string): void
  /** Sweeps now, and schedules the next sweep. */
  sweep(): void
  /** Schedules a sweep for the end of the next grace period, or after `overdueMs` if one has ended already. */
  schedule(overdueMs: number): void
  close(): void
}

export function createReadModelSweeper(init: {
  /** Null if the read models have no files. */
  readonly folder: string | null
  readonly notes: QueryNotes
  readonly clock: Clock
  readonly log: Log
  readonly graceMs: number
  /** Returns the names of the read models that are in use. */
  readonly claimed: () => ReadonlySet<string>
  /** Returns false while some query's file has not loaded. */
  readonly isEveryNameKnown: () => boolean
}): ReadModelSweeper {
  const { folder, notes, clock, log, graceMs } = init
  let cancelSweep: Cancel = () => {}
  let isClosed = false

  /**
   * Logs a failed cleanup instead of throwing. A full or read-only disk must not stop anything, and a later sweep
   * retries.
   */
  const tryCleanup = (action: () => void): void => {
    try {
      action()
    } catch (error) {
      const why = messageOf(error)
      log.warn({}, `unused read models cannot be removed: ${why}; retrying later`)
    }
  }

  /**
   * Deletes unclaimed read models after the grace period. Nothing is deleted while a file fails to load, because any
   * read model could belong to it.
   */
  const removeExpired = (): void => {
    if (folder === null) return
    const claimed = init.claimed()
    const isEveryNameKnown = init.isEveryNameKnown()
    for (const name of listReadModels(folder)) {
      if (!claimed.has(name) && isEveryNameKnown && !notes.retired().has(name))
        tryCleanup(() => notes.retire(name, clock.wallTime()))
    }
    for (const [name, timeMs] of [...notes.retired()]) {
      if (claimed.has(name) || clock.wallTime() - timeMs < graceMs || !isEveryNameKnown) continue
      tryCleanup(() => {
        removeReadModels(readModelPaths(folder, name))
        log.info(
          { query: name },
          `query ${name}: removed its read model, because its file was deleted and the grace period is over`,
        )
        notes.unretire(name)
        notes.setPaused(name, false)
        notes.setOrigin(name, { owner: undefined, rebuiltBy: undefined })
      })
    }
  }

  const schedule = (overdueMs = sweepRetryMs): void => {
    cancelSweep()
    if (folder === null || isClosed) return
    const remainingMs = [...notes.retired().values()].map(timeMs => timeMs + graceMs - clock.wallTime())
    if (remainingMs.length === 0) return
    const nextMs = Math.min(...remainingMs)
    // An overdue read model either could not be deleted yet, or may belong to a file that has not loaded.
    const waitMs = nextMs > 0 ? nextMs : overdueMs
    cancelSweep = clock.after(waitMs, sweep)
  }

  function sweep(): void {
    removeExpired()
    schedule()
  }

  return {
    sweep,
    schedule,
    retire(name) {
      tryCleanup(() => notes.retire(name, clock.wallTime()))
      schedule()
    },
    unretire: name => tryCleanup(() => notes.unretire(name)),
    close() {
      isClosed = true
      cancelSweep()
    },
  }
}
