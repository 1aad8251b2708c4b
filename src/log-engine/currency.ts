// The cluster removes a silent node, and `forget` then no longer waits for it. The node cannot know that, so it stops
// answering from its own copies after half of that time.
import { GlynError } from '../core/errors.ts'
import { controllerPartition } from '../core/partitions/partition-of.ts'
import { formatDuration } from '../core/text/format.ts'
import type { EngineContext } from './engine-context.ts'
import type { ConfirmedView } from './log-store.ts'

export interface Currency {
  /** Takes the view of a heartbeat, and the time at which that was sent. */
  confirmed(view: ConfirmedView, sentAt: number): void
  isCurrent(): boolean
  /** Throws UNAVAILABLE if this node is not known to have been a member recently. */
  check(): void
}

export function createCurrency({ clock, timing, groups, health }: EngineContext): Currency {
  const ageMsMax = (timing.removedBeats * timing.heartbeatMs) / 2
  /** This node has applied everything that the controller had committed at this time. */
  let currentAt = Number.NEGATIVE_INFINITY
  /** A heartbeat counts only once the controller's entries in its view are applied, because they may remove this node. */
  let awaited: { readonly sentAt: number; readonly index: number } | null = null

  function review(): void {
    if (awaited === null || (groups.get(controllerPartition)?.cached.index ?? 0) < awaited.index) return
    currentAt = awaited.sentAt
    awaited = null
  }

  function isCurrent(): boolean {
    review()
    return clock.now() - currentAt < ageMsMax
  }

  return {
    isCurrent,
    confirmed(view, sentAt) {
      review()
      awaited ??= { sentAt, index: view.partitions[controllerPartition]?.end.index ?? 0 }
    },
    check() {
      if (isCurrent()) return
      const reason = health.read().problem?.message ?? 'it is catching up'
      throw new GlynError(
        'UNAVAILABLE',
        `this node has been out of touch with the database for more than ${formatDuration(ageMsMax)}, so its copies may hold data ` +
          `that was erased since. It answers again once it has caught up: ${reason}`,
      )
    },
  }
}
