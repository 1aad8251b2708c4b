// The live tail of the global order delivers every event, even if one of its reads is abandoned.
import t from 'tap'
import { toPage } from '../../src/pubsub/feed.ts'
import { createLiveTail } from '../../src/pubsub/live-tail.ts'
import { createTurns } from '../../src/time/turns.ts'
import { pause } from '../../src/time/waiting.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { entryAt } from './entries.ts'

const orderAt = index => new Map([1, 2].map(partition => [partition, index]))

/** Partition 2 has three events, and a read of them takes 10 ms. Cut number n covers the first n. */
function setUp() {
  const clock = createManualClock()
  const listeners = new Set()
  const source = { cuts: 0, reads: [], type: 'Added', error: undefined }
  const feed = {
    heads: () => orderAt(3),
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    async read(partition, range) {
      if (partition === 1) return { events: [], throughIndex: source.cuts }
      const { type, error } = source
      source.reads.push(clock.now())
      await pause(clock, 10)
      if (error) throw error
      const { events } = toPage(2, [entryAt(1), entryAt(2), entryAt(3)].slice(range.afterIndex), range)
      return { events: events.map(event => ({ ...event, type })), throughIndex: 3 }
    },
  }
  const cuts = [1, 2, 3].map(index => ({ index, data: JSON.stringify({ reaches: [[2, index]] }) }))
  const order = {
    name: async () => '~list',
    readCuts: async afterIndex => ({
      events: cuts.slice(afterIndex, source.cuts),
      throughIndex: source.cuts,
    }),
  }
  const turns = createTurns(clock, () => true)
  const tail = createLiveTail({ feed, clock, turns, order })
  function cut(count, waitMs = 100) {
    source.cuts = count
    for (const listener of listeners) listener()
    return clock.advance(waitMs)
  }
  function follow(start = orderAt(0)) {
    const cursor = tail.follow(() => {}, undefined, start)
    const { next } = cursor.end()
    function eventsFrom(number) {
      const events = cursor.batch(number)?.batch.events.map(({ type, sequence }) => `${type} ${sequence}`)
      return events === undefined ? [] : [...events, ...eventsFrom(number + 1)]
    }
    return { ...cursor, events: () => eventsFrom(next) }
  }
  return { clock, tail, source, cut, follow }
}

t.test('the tail begins at its first follower, and reads each page once', async t => {
  const { source, cut, follow } = setUp()
  const [first, second] = [follow(orderAt(1)), follow(orderAt(0))]
  t.same(second.end().positions, orderAt(1))
  await cut(2)
  await cut(3)
  t.same([first.events(), source.reads], [['Added 2', 'Added 3'], [0]])
})

t.test('the tail yields to commands once its time slice is over', async t => {
  const { clock, source, cut, follow } = setUp()
  follow()
  await clock.advance(1)
  await cut(1)
  t.same(source.reads, [5])
})

for (const [when, afterMs] of Object.entries({ 'waits for its time slice': 2, 'reads a page': 8 }))
  for (const [what, interrupt] of Object.entries({
    'a key is destroyed': tail => tail.forget(),
    'the only follower reconnects': (_tail, follower) => follower.leave(),
  }))
    t.test(`no event is skipped or outdated if ${what} while the tail ${when}`, async t => {
      const { clock, tail, source, cut, follow } = setUp()
      const first = follow()
      await clock.advance(1)
      await cut(1, afterMs)
      source.type = 'Erased'
      interrupt(tail, first)
      const { events } = follow()
      await clock.advance(100)
      t.same(events(), ['Erased 1'])
      await cut(2)
      t.same(events(), ['Erased 1', 'Erased 2'])
    })

t.test('events that were read ahead are read again after an erasure', async t => {
  const { tail, source, cut, follow } = setUp()
  follow()
  await cut(1)
  source.type = 'Erased'
  tail.forget()
  const { events } = follow()
  await cut(2)
  t.same(events(), ['Erased 2'])
})

t.test('the failure of an abandoned read neither delays nor evicts the followers', async t => {
  const { clock, tail, source, cut, follow } = setUp()
  follow()
  source.error = new Error('the read was aborted')
  await cut(1, 5)
  source.error = undefined
  tail.forget()
  const { events } = follow()
  await clock.advance(100)
  t.same(events(), ['Added 1'])
})

t.test('no read follows the one during which the last follower left', async t => {
  const { clock, source, cut, follow } = setUp()
  const { leave } = follow()
  await cut(1, 5)
  leave()
  await clock.advance(1000)
  t.same(source.reads, [0])
})
