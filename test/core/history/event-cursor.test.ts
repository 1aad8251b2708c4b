// A stream that is cut and resumed again and again, each time with another partition first, tells each event once.
import t from 'tap'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { createEventCursor } from '../../../src/core/history/event-cursor.ts'
import { parseToken } from '../../../src/core/history/token.ts'
import { createDice } from '../../../src/testing/simulator/world/seeded-random.ts'

/** Partition → how many events its entries 1, 2, … have. */
const histories = new Map([
  [1, [3, 1, 4]],
  [2, [5, 2]],
  [3, [1, 1, 6]],
])

function entriesAfter(token: string, order: readonly number[]): EventEnvelope[][] {
  const positions = parseToken(token)
  return order.flatMap(partition =>
    (histories.get(partition) ?? []).flatMap((count, place) => {
      const index = place + 1
      if (index <= (positions.get(partition) ?? 0)) return []
      return [
        Array.from({ length: count }, (_, n) => ({
          id: `${partition}/${index}/${n}`,
          position: { partition, index },
        })),
      ] as EventEnvelope[][]
    }),
  )
}

t.test('each event is told once, wherever the stream is cut', async t => {
  for (let seed = 1; seed <= 300; seed += 1) {
    const dice = createDice(seed)
    const told: string[] = []
    let place = ''
    for (let cut = 0; cut < 40; cut += 1) {
      const cursor = createEventCursor(place)
      const order = [...histories.keys()].toSorted(() => (dice.chance(0.5) ? 1 : -1))
      let left = dice.integer(1, 6)
      for (const event of entriesAfter(cursor.token, order).flat()) {
        const next = cursor.advance(event)
        if (next === null) continue
        told.push(event.id)
        place = next
        left -= 1
        if (left === 0) break
      }
    }
    const all = entriesAfter('', [1, 2, 3]).flat()
    t.strictSame(told.toSorted(), all.map(({ id }) => id).toSorted(), `seed ${seed}`)
  }
})

t.test('the parts of an event count as one, and a stream may begin between them', async t => {
  const eventOf = (id: string, index = 7) => ({ id, position: { partition: 3, index } }) as EventEnvelope
  const from = (text: string) => {
    const cursor = createEventCursor(text, { isPast: true })
    return (id: string, index?: number) => cursor.advance(eventOf(id, index))
  }
  const whole = from('3:6')
  t.same(
    ['order/a/1', 'order/a/1#2', 'order/a/2'].map(id => whole(id)),
    ['3:6+3:7:1', '3:6+3:7:1', '3:6+3:7:2'],
  )
  const cut = from('3:6+3:7:1.1')
  t.same(
    ['order/a/2#2', 'order/a/2#3', 'order/a/3'].map(id => cut(id)),
    ['3:6+3:7:1.2', '3:6+3:7:1.3', '3:6+3:7:3'],
  )
  t.equal(cut('order/a/4', 8), '3:7+3:8:1')
  t.throws(() => createEventCursor('3:6+3:7:1.x'), { code: 'INVALID_ARGUMENT' })
})
