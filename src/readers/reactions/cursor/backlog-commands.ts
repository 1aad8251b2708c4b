// Limits the commands that process managers have in flight while they work off a backlog. With all lanes of all
// partitions running, a client's command would queue behind a thousand of them.

import { isSystemType, ownIdPrefix, userIdPrefix } from '../../../core/aggregate/system-types.ts'
import type { Clock } from '../../../core/clock.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import type { EventRouter, Route } from '../../../pubsub/event-router.ts'
import { type Urgency, UrgencyQueue } from '../../../time/urgency-queue.ts'
import { oncePerTurn } from '../../../time/waiting.ts'

/** The number of rows that a node performs at once, depending on whether clients are writing to the cluster. */
const rowsMax = { besideClients: 8, alone: 256 } as const
/** A row stops counting after this time, so that one that waits for a peer or a key does not block the others. */
const countedMsMax = 50
/** Clients count as writing for this long after their last event, and for the short time after the watch begins. */
const writingMs = { afterEvent: 2000, atFirst: 100 } as const

export interface BacklogCommands {
  /** Resolves when one row may be performed. Call the result when the row is done. Never rejects. */
  admit(urgency: Urgency): Promise<() => void>
}

export function createBacklogCommands(clock: Clock, router: Pick<EventRouter, 'subscribe'>): BacklogCommands {
  const queue = new UrgencyQueue()
  const areClientsWriting = watchClients(clock, router)
  let running = 0
  // Rows that finish without waiting would otherwise all run in one turn.
  const resumeSoon = oncePerTurn(clock, () => {
    if (queue.isEmpty) return
    const limit = areClientsWriting() ? rowsMax.besideClients : rowsMax.alone
    while (running < limit && queue.resumeNext()) running += 1
  })

  return {
    async admit(urgency) {
      resumeSoon()
      await queue.wait(urgency)
      let isCounted = true
      const release = (): void => {
        if (!isCounted) return
        isCounted = false
        cancel()
        running -= 1
        resumeSoon()
      }
      const cancel = clock.after(countedMsMax, release)
      return release
    },
  }
}

const isFromClient = ({ commandId }: StoredEvent): boolean =>
  !commandId.startsWith(ownIdPrefix) || commandId.startsWith(userIdPrefix)

/** Follows the events of all partitions, because the commands go to all leaders. It stops when it is no longer asked. */
function watchClients(clock: Clock, router: Pick<EventRouter, 'subscribe'>): () => boolean {
  let route: Route | undefined
  let askedMs = 0
  let writingUntilMs = 0
  return () => {
    askedMs = clock.now()
    if (route === undefined) writingUntilMs = askedMs + writingMs.atFirst
    route ??= router.subscribe({
      wants: ({ aggregateType }) => !isSystemType(aggregateType),
      deliver({ events }) {
        if (events.some(isFromClient)) writingUntilMs = clock.now() + writingMs.afterEvent
        if (clock.now() - askedMs < writingMs.afterEvent) return
        route?.close()
        route = undefined
      },
    })
    return askedMs < writingUntilMs
  }
}
