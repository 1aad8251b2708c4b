// When a live tail reads, how much it keeps, and what it does with a read that was overtaken.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { createLiveTail } from '../../src/pubsub/live-tail.ts'
import { TailBatches } from '../../src/pubsub/tail-batches.ts'
import { createTurns } from '../../src/time/turns.ts'
import { pause } from '../../src/time/waiting.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

/** A read takes 10 ms and returns one entry. `reads` lists the partition and the time of each. */
function setUp({ isBusy = false } = {}) {
  const clock = createManualClock()
  const heads = new Map([1, 2].map(partition => [partition, 0]))
  const listeners = new Set()
  const reads = []
  const source = { error: undefined, events: [{ aggregateType: 'order', aggregateId: 'o-1', data: '{}' }] }
  const feed = {
    heads: () => heads,
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    async read(partition, { afterIndex }) {
      reads.push(`${partition}@${clock.now()}`)
      await pause(clock, 10)
      if (source.error) throw source.error
      return { events: source.events, throughIndex: afterIndex + 1 }
    },
  }
  const tail = createLiveTail({ feed, clock, turns: createTurns(clock, () => isBusy), isPacked: () => true })
  function commit(partition, head) {
    heads.set(partition, head)
    for (const listener of listeners) listener()
  }
  function follow(followed) {
    const wakes = []
    const cursor = tail.follow(() => wakes.push(clock.now()), followed)
    wakes.length = 0
    return { ...cursor, wakes }
  }
  return { clock, tail, reads, source, listeners, commit, follow }
}

for (const [when, followers, isBusy, secondAt] of [
  ['for one follower', 1, false, 12],
  ['for 200 followers', 200, false, 20],
  ['beside commands', 1, true, 16],
])
  t.test(`a tail has one read in flight, and pauses for ${secondAt - 10} ms ${when}`, async t => {
    const { clock, reads, commit, follow } = setUp({ isBusy })
    for (let count = 0; count < followers; count += 1) follow()
    commit(1, 1)
    commit(1, 2)
    await clock.advance(5)
    commit(1, 2)
    await clock.advance(1000)
    t.same(reads, ['1@0', `1@${secondAt}`])
  })

for (const [limit, events] of Object.entries({
  bytes: [{ data: 'x'.repeat(2 ** 20) }],
  events: Array(1000).fill({ data: '' }),
}))
  t.test(`a batch ends at its limit of ${limit}, and the next one begins with another partition`, async t => {
    const { clock, reads, source, commit, follow } = setUp()
    source.events = events
    follow()
    commit(1, 2)
    commit(2, 1)
    await clock.advance(1000)
    t.same(reads, ['1@0', '2@12', '1@24'])
  })

t.test('a failed read is repeated after half a second, until the last follower has left', async t => {
  const { clock, reads, source, listeners, commit, follow } = setUp()
  source.error = new GlynError('UNAVAILABLE', 'no replica answers')
  const { leave, wakes } = follow()
  commit(1, 1)
  await clock.advance(600)
  leave()
  t.same([reads, wakes, listeners.size], [['1@0', '1@510'], [], 0])
  follow()
  commit(2, 1)
  await clock.advance(0)
  t.equal(reads.at(-1), '2@600', 'a new follower does not wait for the old retry')
})

t.test('after a permanent error, the followers read for themselves, and the tail pauses', async t => {
  const { clock, reads, source, commit, follow } = setUp()
  source.error = new Error('the page is damaged')
  const { end, batch, wakes } = follow()
  const { next } = end()
  commit(1, 1)
  await clock.advance(100)
  t.strictSame([wakes, batch(next)], [[10], null])
  commit(1, 2)
  await clock.advance(1000)
  t.same(reads, ['1@0', '1@510'])
})

t.test('a page that was being read during an erasure is not delivered', async t => {
  const { clock, tail, commit, follow } = setUp()
  const { end, batch, wakes } = follow()
  commit(1, 1)
  await clock.advance(5)
  tail.forget()
  const { next } = end()
  await clock.advance(1000)
  t.strictSame([wakes, batch(next)], [[5], undefined])
})

t.test(
  'followers of single aggregates cost only their partitions, and are woken only by their events',
  async t => {
    const { clock, reads, commit, follow } = setUp()
    follow().leave()
    const [left, own, other] = ['o-1', 'o-1', 'o-2'].map(id => follow({ type: 'order', id, partition: 1 }))
    left.leave()
    commit(1, 1)
    commit(2, 1)
    await clock.advance(1000)
    t.same([reads, left.wakes, own.wakes, other.wakes], [['1@0'], [], [10], []])
  },
)

t.test(
  'the kept batches are bounded by number and size, and only the latest keep their representations',
  async t => {
    const batches = new TailBatches()
    const add = bytes => batches.add({ bytes, aggregates: new Set(), make: () => ({}) })
    const first = batches.get(add(1))
    for (let count = 1; count < 500; count += 1) add(1)
    t.ok(batches.get(0) && batches.get(0) !== first)
    add(1)
    t.same(
      [batches.get(0), batches.findFor('order/o-1', 0), batches.findFor('order/o-1', 1)],
      [undefined, 0, undefined],
    )
    const large = add(2 ** 24)
    t.same([batches.get(large - 1), batches.get(large)], [undefined, {}])
    batches.clear()
    t.ok([add(1), add(1)].every(number => batches.get(number)))
  },
)

t.test('a time slice begins after each wait', async t => {
  const clock = createManualClock()
  for (const [budget, waitMs] of [
    [undefined, 4],
    [{ nextPage: () => pause(clock, 7) }, 7],
  ]) {
    const turns = createTurns(clock, () => true, budget)
    await clock.advance(1)
    t.ok(turns.isOver())
    void turns.nextOldPage()
    await clock.advance(waitMs)
    t.notOk(turns.isOver())
  }
})

const order = (id, partition = 1) => ({ type: 'order', id, partition })

t.test('a follower of one aggregate gets its batches in order, and skips the others', async t => {
  const { clock, source, commit, follow } = setUp()
  const [all, own] = [follow(), follow(order('o-1'))]
  const { next } = all.end()
  for (const [at, aggregateId] of ['o-2', 'o-1', 'o-2', 'o-1', 'o-2'].entries()) {
    source.events = [{ aggregateType: 'order', aggregateId, data: '{}' }]
    commit(1, at + 1)
    await clock.advance(100)
  }
  const found = ({ batch }, offsets) => offsets.map(offset => batch(next + offset)?.number)
  t.strictSame(found(own, [0, 1, 2, 4]), [next + 1, next + 1, next + 3, undefined])
  t.strictSame(found(all, [0, 4, 5]), [next, next + 4, undefined])
})

t.test('a follower of one aggregate stays live unless its own events are evicted', async t => {
  const { clock, tail, source, commit, follow } = setUp()
  const [evicted, late, quiet] = ['o-1', 'o-2', 'o-3'].map(id => follow(order(id)))
  const { next } = quiet.end()
  for (const [at, aggregateId] of ['o-1', 'o-2'].entries()) {
    source.events = [{ aggregateType: 'order', aggregateId, data: 'x'.repeat(2 ** 23) }]
    commit(1, at + 1)
    await clock.advance(100)
  }
  t.strictSame([evicted.batch(next), late.batch(next).number, quiet.batch(next)], [null, next + 1, undefined])
  tail.forget()
  t.equal(quiet.batch(next), null, 'an erasure evicts every follower')
})

t.test('a further partition begins at its head, and does not move the others', async t => {
  for (const followed of [order('o-2', 2), undefined]) {
    const { commit, follow, listeners } = setUp()
    follow(order('o-1'))
    commit(1, 3)
    commit(2, 7)
    t.same([Object.fromEntries(follow(followed).end().positions), listeners.size], [{ 1: 0, 2: 7 }, 1])
  }
})

t.test('leaving, even twice, does not affect other followers', async t => {
  const { clock, commit, follow } = setUp()
  const [all, left] = [follow(), follow(order('o-1'))]
  left.leave()
  const returned = follow(order('o-1'))
  left.leave()
  commit(1, 1)
  await clock.advance(100)
  t.same([all.wakes, left.wakes, returned.wakes], [[10], [], [10]])
})

t.test('the batches are released with the last follower, and the next one begins at the heads', async t => {
  const { clock, commit, follow } = setUp()
  const { end, batch, leave } = follow()
  const { next } = end()
  commit(1, 1)
  await clock.advance(100)
  leave()
  t.equal(batch(next), null)
  commit(1, 5)
  t.equal(follow().end().positions.get(1), 5)
})

t.test('a full batch is followed by another one without a further commit', async t => {
  const { clock, reads, source, commit, follow } = setUp()
  source.events = [{ data: 'x'.repeat(2 ** 20) }]
  follow()
  commit(1, 1)
  commit(2, 1)
  await clock.advance(1000)
  t.same(reads, ['1@0', '2@12'])
})

t.test('a backlog is read without further commits, from the heads and not from a follower', async t => {
  const { clock, tail, reads, commit } = setUp({ isBusy: true })
  commit(1, 5)
  tail.follow(() => {}, undefined, new Map([[1, 0]]))
  commit(1, 8)
  await clock.advance(1000)
  t.same(reads, ['1@0', '1@16', '1@32'])
})

t.test('without a budget, an old page does not wait during a time slice', async t => {
  const clock = createManualClock()
  const waiting = createTurns(clock, () => true).nextOldPage()
  const [atMs] = await Promise.all([waiting.then(clock.now), clock.advance(100)])
  t.equal(atMs, 0)
})
