// Backups and exports that are being made on this node. They read the history up to a place, and what is removed behind that place would leave a
// hole in them, and nothing to say why. So a deletion asks every member for its copies before it is written, and waits for them. A copy that begins
// just after that question waits for the deletion instead.
import type { Clock } from '../../core/clock.ts'
import type { EventFilter } from '../../core/event-filter.ts'
import type { Log } from '../../core/log.ts'
import type { Positions } from '../../core/position.ts'
import { answerOf, encodeJson, type Rpc } from '../../mesh/rpc.ts'
import { within } from '../../time/waiting.ts'

const method = 'removals.settled'
/** An attempt to delete is over by then: members and replicas have five seconds each to answer. */
const attemptMsMax = 15_000

export interface Copy {
  /** `a backup` */
  readonly name: string
  readonly filter: EventFilter
  readonly ends: Positions
}

/** One that begins now ends at these heads, or later. */
export const backupFrom = (heads: Positions): Copy => ({ name: 'a backup', filter: {}, ends: new Map(heads) })

export interface Copies {
  /** From now on it holds removals up. Resolves when the deletions that have not seen it are over, or their node does not answer. */
  begin(copy: Copy): Promise<void>
  end(copy: Copy): void
  /** `deleter`: the peer id of a member that deletes if none of them is in the way. */
  list(deleter?: string): readonly Copy[]
  /** On such a member: runs all from the question to the removal. */
  deleting<Result>(attempt: () => Promise<Result>): Promise<Result>
}

export function createCopies(init: {
  readonly self: string
  readonly rpc: Pick<Rpc, 'serve' | 'request'>
  readonly clock: Clock
  readonly log: Log
  /** Throws unless it is one. */
  readonly checkMember: (peerId: string) => void
}): Copies {
  const { self, rpc, clock } = init
  const copies = new Set<Copy>()
  /** By peer id: when each has asked last. */
  const deleters = new Map<string, number>()
  const attempts = new Set<Promise<unknown>>()

  rpc.serve(method, async from => {
    init.checkMember(from)
    await Promise.allSettled(attempts)
    return encodeJson(null)
  })

  /** Gives up without an error: a backup is needed most when a node is in trouble. */
  const waitFor = (peerId: string, timeoutMs: number): Promise<unknown> =>
    peerId === self
      ? within(clock, timeoutMs, Promise.allSettled(attempts))
      : answerOf(init, peerId, {
          method,
          timeoutMs,
          silence: 'a copy begins while a deletion may be under way',
        })

  return {
    async begin(copy) {
      copies.add(copy)
      const waits: Promise<unknown>[] = []
      for (const [peerId, askedMs] of deleters) {
        const leftMs = askedMs + attemptMsMax - clock.now()
        if (leftMs > 0) waits.push(waitFor(peerId, leftMs))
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
