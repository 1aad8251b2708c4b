// Readers of the feed: they follow it on one node, move to another one now and then, and go on where they stopped.
import { invariant } from '../../core/assert.ts'
import type { EventEnvelope } from '../../core/event.ts'
import type { Positions } from '../../core/position.ts'
import type { FeedReader } from './event-watch.ts'
import type { Dice } from './seeded-random.ts'
import type { RunningNode, SimulatedNode } from './simulated-node.ts'
import type { VirtualTime } from './virtual-time.ts'

/** Of each partition, before somebody begins in the middle. */
const entriesMin = 5

export interface FeedReaderInit {
  readonly reader: FeedReader
  readonly time: VirtualTime
  readonly dice: Dice
  readonly nodes: () => readonly SimulatedNode[]
  readonly onEvent: (event: EventEnvelope) => void
}

/** Reads until the simulation ends. */
export function startFeedReader(init: FeedReaderInit): void {
  const { reader, time, dice } = init
  /** Only the newest connection is listened to: what an old one still says was not asked for. */
  let connection = 0

  function connect(): void {
    const nodes = init.nodes()
    connection += 1
    const own = connection
    const leaving = new AbortController()
    const moveOn = (): void => {
      if (own !== connection) return
      leaving.abort()
      connect()
    }
    time.after(dice.between(500, 6000), moveOn)
    if (nodes.length === 0) return
    const node = dice.pick(nodes)
    node
      .call(running => follow(running, leaving.signal, () => own === connection))
      .then(isCut => {
        if (isCut) time.after(1, moveOn)
      })
      .catch(() => {
        // The node does not serve, or died: another one is tried when it is time.
      })
  }

  /** True when it was cut, and shall go on elsewhere at once. */
  async function follow(
    running: RunningNode,
    signal: AbortSignal,
    isCurrent: () => boolean,
  ): Promise<boolean> {
    const { api, parts } = running
    const place = reader.place ?? beginIn(parts.feed.heads())
    if (place === null) return false
    // Sometimes it only knows what it has read, and not of which order that is.
    const from = dice.chance(0.5) ? place : place.replace(/@\w+/, '')
    const order = reader.isInOrder ? ({ order: 'cluster' } as const) : {}
    const batches = api.subscribe({ ...order, from, signal }).batches?.()
    invariant(batches !== undefined, 'a subscription on a node can be read in batches')
    for await (const batch of batches) {
      for (const [at, event] of batch.events.entries()) {
        if (!isCurrent()) return false
        reader.reads(event)
        init.onEvent(event)
        reader.place = batch.places[at] ?? reader.place
      }
      if (!isCurrent()) return false
      reader.place = batch.end
      // It is cut wherever it is, and not only where it waits.
      if (dice.chance(0.1)) return true
    }
    return false
  }

  /** Places as people put them together: some partitions far behind others. Null while there is little. */
  function beginIn(heads: Positions): string | null {
    if ([...heads.values()].some(head => head < entriesMin)) return null
    reader.begin(
      new Map([...heads].map(([id, head]) => [id, dice.chance(0.5) ? head : dice.integer(0, head)])),
    )
    return reader.place
  }

  connect()
}
