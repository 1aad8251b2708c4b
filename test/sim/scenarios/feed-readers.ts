// Further readers of the feed, which follow the global order, and reads of the feed that overtake each other.

import type { EventEnvelope } from '../../../src/core/events/event.ts'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import type { Positions } from '../../../src/core/history/position.ts'
import { formatToken } from '../../../src/core/history/token.ts'
import type { Feed } from '../../../src/pubsub/feed.ts'
import type { CommitOracle } from '../../../src/testing/simulator/checks/commit-oracle.ts'
import { expectedIndexOf, FeedReader } from '../../../src/testing/simulator/checks/event-watch.ts'
import { followOrder } from '../../../src/testing/simulator/checks/order-watch.ts'
import type { Scenario } from '../../../src/testing/simulator/scenario.ts'
import type { Simulation } from '../../../src/testing/simulator/simulation.ts'
import type { Dice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { pause } from '../../../src/time/waiting.ts'

/** The number of entries that each partition needs before a reader starts in the middle. */
const entriesMin = 5

/** Follows the global order, either from the start or from arbitrary positions. */
export class OrderReader extends FeedReader {
  override readonly options = { order: 'cluster' } as const
  readonly #oracle: CommitOracle
  #due: () => readonly StoredEvent[]
  #taken = 0

  constructor({ run: { violated }, checks: { oracle } }: Simulation, from: 'start' | 'middle') {
    super(`a reader of the order${from === 'middle' ? ' from the middle' : ''}`, { oracle, violated })
    this.#oracle = oracle
    this.#due = followOrder(oracle, events => events)
    if (from === 'middle') this.checkpoint = null
  }

  /** Chooses start positions at which some partitions lag far behind others, unless the logs are still too short. */
  override begin(heads: Positions, dice: Dice): void {
    if (heads.values().some(head => head < entriesMin)) return
    const positions = new Map(
      [...heads].map(([id, head]) => [id, dice.chance(0.5) ? head : dice.integer(0, head)]),
    )
    const isAfter = ({ partition, index }: StoredEvent): boolean => index > (positions.get(partition) ?? 0)
    for (const partition of positions.keys())
      this.counts.set(partition, this.#oracle.events(partition).filter(event => !isAfter(event)).length)
    this.#due = followOrder(this.#oracle, events => events.filter(isAfter))
    this.checkpoint = positions.size === 0 ? 'start' : formatToken(positions)
  }

  protected override takeDue(event: EventEnvelope): StoredEvent | undefined {
    const due = this.#due()
    const index = expectedIndexOf(this.#oracle, due, this.#taken, event)
    this.#taken = index + 1
    return due[index]
  }
}

/** Delays the results of some reads for the rest of a node's run, as a slow replica or an archive would. */
export function slowReads(): Scenario {
  const slowed = new WeakSet<Feed>()
  return {
    beforeRead({ parts: { feed }, clock }, dice) {
      if (slowed.has(feed)) return
      slowed.add(feed)
      const { read } = feed
      feed.read = async (...input) => {
        const page = await read(...input)
        if (dice.chance(0.15)) await pause(clock, dice.between(1, 400))
        return page
      }
    },
  }
}
