// Readers of all partitions in their one order: wherever they begin, stop and go on, and however little they read at once, each has the events that the
// definition gives, in that order.

import t from 'tap'
import type { StoredEvent } from '../../src/core/events/record.ts'
import { cutsAggregate, cutsPartition, markEvery } from '../../src/core/history/event-order.ts'
import type { Positions } from '../../src/core/history/position.ts'
import { findPassed } from '../../src/store/find-passed.ts'
import { createOrderedReader, type OrderedReader } from '../../src/store/ordered-reader.ts'
import { createDice, type Dice } from '../../src/testing/simulator/world/seeded-random.ts'
import { newReaches } from './reaches.ts'

const partitions = [1, 2, 3, 4]

/** Events of partitions that grow unevenly, and hundreds of cuts of leaders that know more or less. */
function randomHistory(dice: Dice) {
  const heads = new Map(partitions.map(partition => [partition, 0]))
  const events: StoredEvent[] = []
  const cuts: StoredEvent[] = []
  let state = cutsAggregate.emptyState as object
  let heard: Positions = new Map()
  let reached: Positions = new Map()
  const append = (partition: number): number => {
    const index = (heads.get(partition) ?? 0) + 1
    heads.set(partition, index)
    return index
  }
  for (let step = 0; step < 900; step += 1) {
    const partition = dice.chance(0.02) ? 4 : dice.integer(1, 3)
    const index = append(partition)
    const count = dice.chance(0.2) ? 0 : dice.integer(1, 2)
    for (let offset = 0; offset < count; offset += 1)
      events.push({ partition, index, offset, timeMs: step, data: '', metadata: '' } as StoredEvent)
    if (dice.chance(0.7)) heard = new Map(heads)
    if (dice.chance(0.01)) reached = new Map()
    if (!dice.chance(0.5)) continue
    const reaches = newReaches(heard, reached)
    if (dice.chance(0.9)) reached = new Map([...reached, ...reaches])
    const event = cutsAggregate.handle(state, { type: 'Cut', data: { reaches } }) as { data: unknown }
    state = cutsAggregate.apply(state, event as never) as object
    const sequence = cuts.length + 1
    cuts.push({ index: append(cutsPartition), sequence, data: JSON.stringify(event.data) } as StoredEvent)
  }
  return { events, cuts, heads }
}

const nameOf = ({ partition, index, offset }: StoredEvent): string => `${partition}:${index}.${offset}`

/** By the definition: the first cut that reaches an event, then the partition, then the index. Those that no cut reaches are not there. */
function defined(events: readonly StoredEvent[], cuts): readonly StoredEvent[] {
  const order = (event: StoredEvent): number =>
    cuts.findIndex(({ index, reaches }) =>
      event.partition === cutsPartition
        ? index >= event.index
        : reaches.some(([partition, through]) => partition === event.partition && through >= event.index),
    )
  const last = (partition: number): number => (partition === cutsPartition ? 1000 : partition)
  return events
    .map(event => ({ event, cut: order(event) }))
    .filter(({ cut }) => cut !== -1)
    .sort(
      (a, b) =>
        a.cut - b.cut ||
        last(a.event.partition) - last(b.event.partition) ||
        a.event.index - b.event.index ||
        a.event.offset - b.event.offset,
    )
    .map(({ event }) => event)
}

t.test('whoever reads the order has its events once, in order, from any place to any other', async t => {
  const dice = createDice(1)
  let marks = 0
  for (let run = 0; run < 15; run += 1) {
    const { events, cuts, heads } = randomHistory(dice)
    const order = defined(
      events,
      cuts.map(({ index, data }) => ({ index, ...JSON.parse(data) })),
    )
    const readerAt = (places: Positions, passed?: number): OrderedReader => {
      const reader = createOrderedReader({
        readCuts: async afterIndex => ({
          events: cuts.filter(({ index }) => index > afterIndex).slice(0, 7),
          throughIndex: heads.get(cutsPartition) ?? 0,
        }),
        async read(partition, { afterIndex, limit }) {
          const own = events.filter(event => event.partition === partition && event.index > afterIndex)
          const end = own[Math.min(limit, 10)]?.index
          const throughIndex = end === undefined ? (heads.get(partition) ?? 0) : end - 1
          if (throughIndex <= afterIndex) return { events: own.slice(0, 2), throughIndex: afterIndex + 1 }
          return { events: own.filter(({ index }) => index <= throughIndex), throughIndex }
        },
      })
      reader.move(places, passed)
      return reader
    }
    const restOf = async (reader: OrderedReader, end?: Positions): Promise<readonly string[]> => {
      const found: string[] = []
      for (;;) {
        const page = await reader.next({ limit: dice.integer(1, 40), end })
        if (page === undefined) return found
        found.push(...page.events.map(nameOf))
      }
    }
    t.same(await restOf(readerAt(new Map())), order.map(nameOf), 'from the start')

    // Places that somebody has put together.
    for (let some = 0; some < 5; some += 1) {
      const places = new Map(
        partitions.map(partition => {
          const head = heads.get(partition) ?? 0
          return [partition, dice.chance(0.4) ? head : dice.integer(Math.floor(head / 2), head)]
        }),
      )
      const passed = await findPassed(places, async number => cuts[number - 1])
      if (passed > 0) marks += 1
      const behind = order.filter(({ partition, index }) => index > (places.get(partition) ?? 0)).map(nameOf)
      const first = readerAt(places, passed)
      const found: string[] = []
      let at: Positions = places
      for (let pages = dice.integer(0, 20); pages > 0; pages -= 1) {
        const page = await first.next({ limit: 10 })
        if (page === undefined) break
        found.push(...page.events.map(nameOf))
        at = page.after
      }
      // Another one goes on there.
      const again = await findPassed(at, async number => cuts[number - 1])
      const next = cuts.find(({ index }) => index >= (at.get(cutsPartition) ?? 0))
      t.equal(await findPassed(at, async number => cuts[number - 1], next?.sequence), again, 'from both ends')
      found.push(...(await restOf(readerAt(at, again))))
      t.same(found, behind, `from ${JSON.stringify([...places])}`)
    }

    // The end is a place of the order, which another reader has come to.
    const other = readerAt(new Map())
    const before: string[] = []
    let until: Positions = new Map()
    for (let pages = dice.integer(1, 200); pages > 0; pages -= 1) {
      const page = await other.next({ limit: 1 })
      before.push(...(page?.events ?? []).map(nameOf))
      until = page?.after ?? until
    }
    const reader = readerAt(new Map())
    t.same(await restOf(reader, until), before, 'up to a place comes what is before it')
    t.same([...before, ...(await restOf(reader))], order.map(nameOf), 'and there it goes on')
  }
  t.ok(marks > 20, `${marks} began behind a mark`)
})

t.test('whoever goes on near the end reads no old cut', async t => {
  const { cuts, heads } = randomHistory(createDice(1))
  const read: number[] = []
  const readCut = async (number: number): Promise<StoredEvent | undefined> => {
    read.push(number)
    return cuts[number - 1]
  }
  await findPassed(heads, readCut, cuts.length)
  t.same(read, [cuts.length - (cuts.length % markEvery)])
})
