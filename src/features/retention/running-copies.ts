// Tracks the backups and exports in progress on this node. They read the history up to a fixed position, and a deletion
// beyond that position would leave an unexplained hole in them. So a deletion first asks every member for its copies
// and waits for them. A copy that starts just after that request waits for the deletion instead.

import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { Clock } from '../../core/clock.ts'
import { fullMessage, GlynError } from '../../core/errors.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { Positions } from '../../core/history/position.ts'
import type { Log } from '../../core/log.ts'
import { withHardDeadline } from '../../time/waiting.ts'

/** The longest duration of a deletion attempt: members and replicas get five seconds each to answer. */
const attemptMsMax = 15_000

export interface RunningCopy {
  /** The name in messages, such as `a backup`. */
  readonly name: string
  readonly filter: EventFilter
  readonly ends: Positions
}

/** Describes a backup that starts now, and so ends at these heads or later. */
export const backupFrom = (heads: Positions): RunningCopy => ({
  name: 'a backup',
  filter: {},
  ends: new Map(heads),
})

export interface RunningCopies {
  /**
   * Registers a copy, which blocks removals from now on. Resolves when the deletions that missed it have finished,
   * their nodes time out, or the signal is aborted.
   */
  begin(copy: RunningCopy, signal?: AbortSignal): Promise<void>
  end(copy: RunningCopy): void
  /** `deleter` is the peer id of a member that will delete if no copy blocks it. */
  list(deleter?: string): readonly RunningCopy[]
  /** Runs a deletion attempt on the deleting member, from asking for the copies to the removal. */
  deleting<Result>(attempt: () => Promise<Result>): Promise<Result>
}

export function createRunningCopies(needs: {
  readonly members: MemberCalls
  readonly clock: Clock
  readonly log: Log
}): RunningCopies {
  const { members, clock, log } = needs
  const copies = new Set<RunningCopy>()
  /** When each deleting member last asked, by peer id. */
  const deleters = new Map<string, number>()
  const attempts = new Set<Promise<unknown>>()

  /** Answers when the deletion attempts that were running on the member have finished. */
  const settled = members.method<undefined, void>('removals.settled', 'open-in-outage', async () => {
    await Promise.allSettled(attempts)
  })

  /** Gives up without an error, because a backup is needed most when a node is in trouble. `deletion-overlap.ts` catches what slips through. */
  async function waitFor(
    peerId: string,
    { name, timeoutMs, outer }: { name: string; timeoutMs: number; outer: AbortSignal | undefined },
  ): Promise<void> {
    const ask = (signal: AbortSignal): Promise<void> => settled.on(peerId, undefined, { timeoutMs, signal })
    const late = (): GlynError => new GlynError('TIMEOUT', `no answer within ${Math.ceil(timeoutMs)} ms`)
    try {
      await withHardDeadline(clock, timeoutMs, ask, { late, outer })
    } catch (error) {
      if (outer?.aborted === true) return
      log.warn(
        { peer: peerId, error: fullMessage(error), fault: faultOf(error) },
        `${name} is starting, but a node has not confirmed that its deletions have finished. It fails if a deletion leaves it with only some events of an aggregate`,
      )
    }
  }

  return {
    async begin(copy, outer) {
      copies.add(copy)
      const waits: Promise<void>[] = []
      for (const [peerId, askedMs] of deleters) {
        const leftMs = askedMs + attemptMsMax - clock.now()
        if (leftMs > 0) waits.push(waitFor(peerId, { name: copy.name, timeoutMs: leftMs, outer }))
        else deleters.delete(peerId)
      }
      await Promise.all(waits)
    },
    end: copy => void copies.delete(copy),
    list(deleter) {
      if (deleter !== undefined) deleters.set(deleter, clock.now())
      return [...copies]
    },
    async deleting(attempt) {
      const running = attempt()
      attempts.add(running)
      try {
        return await running
      } finally {
        attempts.delete(running)
      }
    },
  }
}
