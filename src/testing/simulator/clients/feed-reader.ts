// Runs the readers of the feed. Each follows the feed on one node, switches to another node at random, and resumes from
// its checkpoint.
import { invariant } from '../../../core/assert.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import type { FeedReader } from '../checks/event-watch.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { RunningNode, SimulatedNode } from '../world/simulated-node.ts'
import type { VirtualTime } from '../world/virtual-time.ts'

export interface FeedReaderInit {
  readonly reader: FeedReader
  readonly time: VirtualTime
  readonly dice: Dice
  readonly nodes: () => readonly SimulatedNode[]
  /** Makes the reader leave while a read of its node is in flight, and return before that read ends. */
  readonly slowReads: boolean
  readonly beforeRead: (running: RunningNode, dice: Dice) => void
  readonly onEvent: (event: EventEnvelope) => void
}

/** Reads until the simulation ends. */
export function startFeedReader(init: FeedReaderInit): void {
  const { reader, time, dice, slowReads } = init
  /** Only the newest connection counts. Events that an older one still delivers are ignored. */
  let connection = 0
  let lastNode: SimulatedNode | undefined

  function connect(): void {
    const nodes = init.nodes()
    connection += 1
    const own = connection
    const leaving = new AbortController()
    const switchNode = (): void => {
      if (own !== connection) return
      leaving.abort()
      connect()
    }
    time.after(slowReads ? dice.between(30, 400) : dice.between(500, 6000), switchNode)
    if (nodes.length === 0) return
    const same = slowReads && dice.chance(0.95) ? nodes.find(one => one === lastNode) : undefined
    const node = same ?? dice.pick(nodes)
    lastNode = node
    node
      .call(running => follow(running, leaving.signal, () => own === connection))
      .then(isInterrupted => {
        if (isInterrupted) time.after(1, switchNode)
      })
      .catch(() => {
        // The node is not serving or has died. The timer above switches to another one.
      })
  }

  /** Returns true if the reader was interrupted and must resume on another node at once. */
  async function follow(
    running: RunningNode,
    signal: AbortSignal,
    isCurrent: () => boolean,
  ): Promise<boolean> {
    const { api, parts } = running
    init.beforeRead(running, dice)
    if (reader.checkpoint === null) reader.begin?.(parts.feed.heads(), dice)
    const { checkpoint } = reader
    if (checkpoint === null) return false
    // Sometimes the reader keeps only its positions, without the id of the order that they belong to.
    const from = dice.chance(0.5) ? checkpoint : checkpoint.replace(/@\w+/, '')
    const batches = api.subscribe({ ...reader.options, from, signal }).batches?.()
    invariant(batches !== undefined, 'a subscription on a node can be read in batches')
    for await (const batch of batches) {
      for (const [at, event] of batch.events.entries()) {
        if (!isCurrent()) return false
        reader.reads(event)
        init.onEvent(event)
        reader.checkpoint = batch.places[at] ?? reader.checkpoint
      }
      if (!isCurrent()) return false
      reader.checkpoint = batch.end
      // A reader can be interrupted after any batch, not only while it waits.
      if (dice.chance(0.1)) return true
    }
    return false
  }

  connect()
}
