// Tells the live queries of this node when a copy on another node has changed. The watches themselves stay on this node, and
// send their questions to the copy. One long poll per watched query replaces the notifications of a local read model.
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { Clock } from '../../core/clock.ts'
import { messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { pause } from '../../time/waiting.ts'

/** A poll returns after this time even if nothing has changed. A node that hangs is noticed a second later. */
const pollMsMax = 3000
const replyMs = 1000
/** The minimum interval between two polls. A watched question runs at most every 100 ms anyway. */
const pollGapMs = 50

export interface CopyRevisionsNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly members: MemberCalls
}

/** The revision of the copy on one node. */
interface Observed {
  readonly peerId: string
  readonly revision: string
}

interface Followed {
  /** Undefined before the first answer, and after the node has failed. */
  observed: Observed | undefined
  revision: symbol
  /** Defined while a poll is in flight or scheduled. */
  poll: AbortController | undefined
  polledAtMs: number
}

/** Queries are named by their original names. */
export interface CopyRevisions {
  /** The revision of this node's copy, in a form that can be sent. */
  ownRevision(query: string): string
  /** Call this when a copy on this node may have changed. */
  ownChanged(): void
  /** Records the revision that came with a forwarded answer, so that no watch starts with an older one. */
  observe(query: string, observed: Observed): void
  /** Returns a value that changes with the copy that answered last, and calls `notify` once more within seconds. */
  follow(query: string): symbol
}

export function createCopyRevisions(
  { clock, log, members }: CopyRevisionsNeeds,
  {
    host,
    notify,
    closed,
  }: {
    readonly host: Pick<QueryHost, 'copies' | 'revisionOf'>
    readonly notify: () => void
    readonly closed: AbortSignal
  },
): CopyRevisions {
  const numbered = new Map<string, { readonly revision: symbol; readonly number: number }>()
  // A restarted node must not repeat the numbers of its previous run.
  let lastNumber = Math.round(clock.wallTime()) * 1000
  const waiting = new Set<{ readonly query: string; readonly revision: string; end(): void }>()
  const followed = new Map<string, Followed>()
  let scheduledPolls = 0

  function ownRevision(query: string): string {
    const state = host.copies.stateOf(query)
    if (state === 'none') return state
    const revision = host.revisionOf(query)
    if (numbered.get(query)?.revision !== revision) {
      lastNumber += 1
      numbered.set(query, { revision, number: lastNumber })
    }
    return `${state} ${numbered.get(query)?.number}`
  }

  const awaitChange = members.method<{ readonly query: string; readonly revision: string }, string>(
    'queries.await-change',
    'closed-in-outage',
    async ({ query, revision }) => {
      if (ownRevision(query) === revision && !closed.aborted)
        await new Promise<void>(resolve => {
          const cancel = clock.after(pollMsMax, () => waiter.end())
          const waiter = {
            query,
            revision,
            end() {
              cancel()
              waiting.delete(waiter)
              resolve()
            },
          }
          waiting.add(waiter)
        })
      return ownRevision(query)
    },
  )

  // The clock of a test cluster must keep running until the watches have their updates.
  const unregister = clock.skips?.register({
    isBusy: () => scheduledPolls > 0,
    dueInMs: () => Number.POSITIVE_INFINITY,
    wake() {},
  })
  closed.addEventListener('abort', () => {
    unregister?.()
    for (const waiter of waiting) waiter.end()
    for (const { poll } of followed.values()) poll?.abort()
  })

  function followedOf(query: string): Followed {
    return followed.getOrInsertComputed(query, () => ({
      observed: undefined,
      revision: Symbol(),
      poll: undefined,
      polledAtMs: Number.NEGATIVE_INFINITY,
    }))
  }

  function change(one: Followed, observed: Observed | undefined): void {
    one.observed = observed
    one.revision = Symbol()
    notify()
  }

  async function poll(query: string, one: Followed, { peerId, revision }: Observed): Promise<void> {
    const controller = new AbortController()
    const { signal } = controller
    one.poll = controller
    const waitMs = Math.ceil(one.polledAtMs + pollGapMs - clock.now())
    scheduledPolls += 1
    if (waitMs > 0) await pause(clock, waitMs, signal)
    scheduledPolls -= 1
    one.polledAtMs = clock.now()
    const current = await awaitChange
      .on(peerId, { query, revision }, { timeoutMs: pollMsMax + replyMs, signal })
      .catch((error: unknown) => {
        // The next run of the watches finds another copy, or reports the failure.
        log.debug({ query, peer: peerId, error: messageOf(error) }, 'queries: a watched copy did not answer')
        return undefined
      })
    if (signal.aborted) return
    one.poll = undefined
    // While the copy is not ready, each poll causes a run, which moves the watches to a better copy if there is one.
    if (current === one.observed?.revision && current?.startsWith('ready') === true) notify()
    else change(one, current === undefined ? undefined : { peerId, revision: current })
  }

  return {
    ownRevision,
    ownChanged() {
      for (const waiter of waiting) if (ownRevision(waiter.query) !== waiter.revision) waiter.end()
    },
    observe(query, observed) {
      const one = followedOf(query)
      if (observed.peerId !== one.observed?.peerId) {
        one.poll?.abort()
        one.poll = undefined
      } else if (observed.revision === one.observed.revision) return
      change(one, observed)
    },
    follow(query) {
      const one = followedOf(query)
      if (one.poll === undefined && one.observed !== undefined && !closed.aborted)
        void poll(query, one, one.observed)
      return one.revision
    },
  }
}
