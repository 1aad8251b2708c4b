// Replaces the serving version of a query with the version that was built alongside it.
import type { Clock } from '../../../core/clock.ts'
import { within } from '../../../time/waiting.ts'
import type { QueryLimits } from '../query-limits.ts'
import type { QuerySupervisor } from './supervisor-types.ts'

/** The failure reason for a question that the old version started but did not answer in time. */
const replaced = 'a new version has replaced it; retry the call'

export interface VersionSwapInit {
  readonly clock: Clock
  readonly limits: Pick<QueryLimits, 'swapMsMax' | 'closeMsMax'>
  /** Whether the query is closing. */
  isClosed(): boolean
}

export interface VersionSwap {
  /**
   * Swaps the versions so that an answer is never older than an earlier one:
   * 1. The old version stops processing events until the new one has reached its positions.
   * 2. New questions wait for the new version, while the old one finishes those that it has started.
   * 3. The new read model replaces the old one.
   *
   * Returns whether the swap happened. If it did not, the old version resumes.
   */
  swap(
    versions: { readonly old: QuerySupervisor; readonly next: QuerySupervisor },
    options: {
      /** Called once the old version is held. Returns whether the swap is still wanted. */
      isWanted(): boolean
      /** Makes the new version the serving one. */
      exchange(): void
    },
  ): Promise<boolean>
  /**
   * Lets new code continue with the read model of the old version. Questions wait while the new thread starts.
   * `exchange` creates the new serving version, without starting it.
   */
  replaceCode(old: QuerySupervisor, exchange: () => QuerySupervisor): Promise<void>
  /** Rechecks a waiting swap. Call it when a version has advanced or the query is closing. */
  recheck(): void
}

export function createVersionSwap({ clock, limits, isClosed }: VersionSwapInit): VersionSwap {
  let onMove: (() => void) | undefined

  /** Waits up to `swapMsMax` for `next` to reach the positions of `old`, and returns whether it has. */
  const waitForCatchUp = async (next: QuerySupervisor, old: QuerySupervisor): Promise<boolean> => {
    // The new version can never reach events that the old one processed and the store then lost.
    const hasCaughtUp = (): boolean => next.isCaughtUp() && (old.isTruncated || next.hasReached(old))
    const moved = new Promise<void>(resolve => {
      onMove = () => {
        if (hasCaughtUp() || isClosed() || !next.isCaughtUp()) resolve()
      }
      onMove()
    })
    await within(clock, limits.swapMsMax, moved)
    onMove = undefined
    return hasCaughtUp() && !isClosed()
  }

  const handOver = async (old: QuerySupervisor, next: QuerySupervisor): Promise<void> => {
    old.handOver(next)
    await within(clock, limits.closeMsMax, old.whenAnswered())
    await old.close(replaced)
  }

  return {
    async swap({ old, next }, { isWanted, exchange }) {
      await old.hold('swap')
      if (!isWanted() || !(await waitForCatchUp(next, old))) {
        old.release('swap')
        return false
      }
      exchange()
      next.serve()
      // The new version has every event of the old one, so it is complete if that one is.
      if (!old.completion.isBuilding && !old.isTruncated) next.completion.complete()
      await handOver(old, next)
      await next.takeOver()
      return true
    },
    async replaceCode(old, exchange) {
      await old.hold('swap')
      if (isClosed()) return
      const next = exchange()
      await handOver(old, next)
      if (!isClosed()) await next.start()
    },
    recheck: () => onMove?.(),
  }
}
