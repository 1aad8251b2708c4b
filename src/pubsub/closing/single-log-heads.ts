// With one partition there is nothing to merge, so every committed index is closed, and readers follow the log. Rounds run
// only until the first has closed the partition, because a node that does not know the head must still wait or fail.
import type { Clock } from '../../core/clock.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import { oncePerTurn } from '../../time/waiting.ts'
import type { Feed } from '../feed.ts'
import { Anticipation } from './anticipation.ts'
import type { ClosingRounds } from './closing-rounds.ts'

type Source = Omit<ClosingRounds, 'onAdvance' | 'leftOut' | 'stop'>

/** With several partitions, the result behaves like `rounds`. */
export function withSingleLogHeads(
  rounds: ClosingRounds,
  init: {
    readonly feed: Pick<Feed, 'heads' | 'readableThrough'>
    readonly engine: Pick<PartitionEngine, 'awaitCommit'>
    readonly clock: Clock
  },
): ClosingRounds {
  const { feed, engine } = init
  const listeners = new Set<() => void>()
  const anticipation = new Anticipation(init.clock)
  const notifySoon = oncePerTurn(init.clock, notify)
  let current: Source = rounds
  /** They advance only on request, so that a commit that no reader wants calls no listener. */
  let closed: ReadonlyMap<number, number> = new Map()
  /** The last append, unless its commit has been requested. */
  let unrequested: { readonly partition: number; readonly index: number } | undefined

  function notify(): void {
    for (const listener of [...listeners]) listener()
  }

  function requestCommit({ isAcknowledged }: { readonly isAcknowledged: boolean }): void {
    if (unrequested === undefined || unrequested.index <= feed.readableThrough(unrequested.partition)) return
    anticipation.use()
    engine.awaitCommit?.(unrequested, { needsFrame: isAcknowledged })
    unrequested = undefined
  }

  const following: Source = {
    heads: () => closed,
    request() {
      if (feed.heads() === closed) return
      closed = feed.heads()
      notifySoon()
    },
    anticipate: () => requestCommit({ isAcknowledged: true }),
    appended(partition, index) {
      unrequested = { partition, index }
      if (anticipation.isActive) requestCommit({ isAcknowledged: false })
    },
    proposed() {},
    feedAdvanced() {},
    review() {},
  }

  rounds.onAdvance(() => {
    const heads = rounds.heads()
    if (heads.size === 1 && rounds.leftOut().length === 0 && heads.values().every(head => head > 0)) {
      rounds.stop()
      closed = feed.heads()
      current = following
    }
    notify()
  })

  return {
    heads: () => current.heads(),
    request: () => current.request(),
    anticipate(forMs) {
      anticipation.renew(forMs)
      current.anticipate(forMs)
    },
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    leftOut: rounds.leftOut,
    appended: (partition, index) => current.appended(partition, index),
    proposed: stamp => current.proposed(stamp),
    feedAdvanced: () => current.feedAdvanced(),
    review: () => current.review(),
    stop() {
      rounds.stop()
      listeners.clear()
    },
  }
}
