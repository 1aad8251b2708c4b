// Who waits, who goes first and who is dropped at a bound.
import t from 'tap'
import { FairPool, type PoolLimits } from '../../../src/server/budget/fair-pool.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

function setUp(limits: Partial<PoolLimits> = {}) {
  const clock = createManualClock()
  const events: string[] = []
  const all = { max: 100, reserve: 0, floor: 0, queuedMax: 1000, waitMs: 5000, ...limits }
  const pool = new FairPool(all, clock, () => {})
  /** The first letter of the name is the address. */
  function enter(name: string, cost: number, { isStalled = false } = {}) {
    const sinceMs = clock.now()
    const end = (what: string): void => {
      events.push(`${name} ${what}`)
      queueMicrotask(release)
    }
    const holder = {
      start: () => events.push(`${name} starts`),
      refuse: (why: string) => end(`is refused: ${why}`),
      drop: () => end('is dropped'),
      stalledSinceMs: () => (isStalled ? sinceMs : undefined),
    }
    const place = pool.enter(name.charAt(0), holder, cost, {})
    const release = (): void => pool.release(place)
    pool.resize(place, cost)
    return { place, release }
  }
  return { clock, events, pool, enter }
}

t.test('below the bound, a stalled holder is left alone', async t => {
  const { clock, events, enter } = setUp()
  enter('a1', 100, { isStalled: true })
  await clock.advance(60_000)
  t.same(events, [])
})

t.test('the address that holds the least goes first', async t => {
  const { events, enter } = setUp()
  const [first] = [enter('a1', 10), enter('a2', 90), enter('a3', 10), enter('b1', 10)]
  first.release()
  t.same(events, ['b1 starts'])
})

t.test('a stalled holder gives way after two seconds, even to its own address', async t => {
  const { clock, events, enter } = setUp()
  enter('a1', 50)
  enter('a2', 25, { isStalled: true })
  enter('a3', 25, { isStalled: true })
  enter('a4', 25)
  await clock.advance(1900)
  t.same(events, [])
  await clock.advance(3000)
  t.same(events, ['a2 is dropped', 'a4 starts'])
})

t.test('a small client may pause for longer than the one that causes the shortage', async t => {
  const { clock, events, enter } = setUp({ waitMs: 60_000 })
  enter('b1', 10, { isStalled: true })
  enter('a1', 90)
  enter('a2', 10)
  await clock.advance(9000)
  t.same(events, [])
  await clock.advance(2000)
  t.same(events, ['b1 is dropped', 'a2 starts'])
})

t.test('an active holder gives way only to an address that holds much less', async t => {
  const { clock, events, enter } = setUp({ reserve: 10 })
  for (const name of ['a1', 'a2', 'a3', 'b1']) enter(name, 25)
  enter('a4', 5)
  enter('b2', 5)
  await clock.advance(6000)
  t.same(events.splice(0), ['a4 is refused: timeout', 'b2 is refused: overflow'])
  enter('c1', 5)
  await clock.advance(900)
  t.same(events, [])
  await clock.advance(300)
  t.same(events, ['a3 is dropped', 'c1 starts'])
})

t.test('small clients use the reserve without waiting, and never displace each other', async t => {
  const { clock, events, enter } = setUp({ max: 20, reserve: 10, floor: 10 })
  const states = ['a1', 'b1', 'a2', 'c1', 'd1'].map(name => enter(name, name === 'd1' ? 1 : 10).place.state)
  t.same(states, ['held', 'held', 'waiting', 'held', 'waiting'])
  await clock.advance(4000)
  t.same(events, [])
})

t.test('a full queue loses a waiter of the address with the most', async t => {
  const { events, enter } = setUp({ queuedMax: 30 })
  enter('a0', 100)
  for (const name of ['b1', 'a1', 'a2', 'c1']) enter(name, 10)
  t.same(events, ['a1 is refused: overflow'])
})

t.test('growth beyond twice the reserve hits the largest address at once', async t => {
  const { events, pool, enter } = setUp({ reserve: 10 })
  const [small] = [enter('b1', 10), enter('a1', 30), enter('a2', 60)]
  pool.resize(small.place, 30)
  t.same(events, [])
  pool.resize(small.place, 31)
  t.same(events, ['a2 is dropped'])
})
