// Activities at their limits: full lists, thousands of events and large fan-outs.
import t from 'tap'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import {
  charge,
  hang,
  ids,
  order,
  pay,
  payAll,
  problemsOf,
  record,
  seenBy,
  startShop,
  statusOf,
  untilSeen,
} from './orders.ts'

t.setTimeout(240_000)

t.test('while the list of refused commands is full, sending waits and status says so', t =>
  onVirtualTime(t, async world => {
    const refuse = record('o1', undefined, 'Refuse')
    const node = await startShop(world, charge({ handle: () => [...Array(1001).fill(refuse), record('o1')] }))
    await pay(node, 'o1')
    await world.until(async () => (await statusOf(node)).waitsFor === 'refused-list', 'sending waits', {
      everyMs: 100,
    })
    t.match(await problemsOf(node), /its list of refused commands is full/)
    t.same(await seenBy(node, 'o1'), ['Pay'])
    await node.processes.dropRefused('charge', { of: '1.0/order/o1' })
    t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Record'])
    t.match((await node.processes.refused('charge')).at(-1), { entry: '1.1000/order/o1' })
  }),
)

t.test('with one call hanging, 10,000 events of other aggregates in the same partition are handled', t =>
  onVirtualTime(t, async world => {
    let hanging = 0
    const handle = ({ aggregate: { id } }) => (id === 'slow' ? ++hanging && hang() : record(id))
    const node = await startShop(world, charge({ handle, timeoutMs: 3_600_000 }))
    const all = ids(10_000)
    await payAll(node, ['slow', 'slow', ...all])
    await untilSeen(world, node, all.at(-1), 2, { withinMs: 20_000 })
    await world.advance(1000)
    t.same(
      new Set(await Promise.all(all.map(async id => (await seenBy(node, id)).join()))),
      new Set(['Pay,Record']),
    )
    t.equal(hanging, 1)
    t.match(await statusOf(node), { lag: 0, calls: { running: 1, deferred: 1 } })
  }),
)

t.test('an aggregate with a backlog larger than the read window delays no other', t =>
  onVirtualTime(t, async world => {
    const sequences = []
    async function handle({ aggregate: { id }, sequence }) {
      if (id !== 'hot') return record(id)
      await world.advance(20)
      sequences.push(sequence)
    }
    const node = await startShop(world, charge({ handle }))
    await payAll(node, [...Array(1500).fill('hot'), 'other'])
    await untilSeen(world, node, 'other', 2, { withinMs: 2000 })
    await world.until(
      async () => (await node.handlers.parked('charge')).length === 0,
      'the backlog is handled',
    )
    t.same(
      sequences,
      Array.from({ length: 1500 }, (_, n) => n + 1),
    )
  }),
)

t.test(
  'when the list of waiting retries and the read window are full, reading stops and status says so; all events follow later',
  t =>
    onVirtualTime(t, async world => {
      const tried = new Set()
      let isDown = true
      const running = { now: 0, most: 0 }
      async function handle({ aggregate: { id } }) {
        tried.add(id)
        if (isDown) throw new Error('the provider is down')
        running.most = Math.max(running.most, ++running.now)
        await world.advance(100)
        running.now -= 1
        return record(id)
      }
      const activity = charge({ handle, concurrency: 50 })
      let node = await startShop(world, activity)
      await payAll(node, ids(1700))
      await world.until(async () => (await statusOf(node)).waitsFor === 'retry-list', 'the list is full')
      await pay(node, 'later')
      await world.advance(2000)
      t.notOk(tried.has('later'))
      t.match(await problemsOf(node), /reads no further events.*the provider is down/)
      t.match(await statusOf(node), { parked: 0, calls: { deferred: 500 } })
      world.kill('a')
      isDown = false
      node = await startShop(world, activity)
      await untilSeen(world, node, 'later', 2, { withinMs: 20_000 })
      await world.advance(2000)
      t.same(
        new Set(await Promise.all(ids(1700).map(async id => (await seenBy(node, id)).join()))),
        new Set(['Pay,Record']),
      )
      t.equal(running.most, 50, 'the waiting retries are released concurrently')
      t.match(await statusOf(node), { state: 'running', waitsFor: undefined, calls: { deferred: 0 } })
    }),
)

t.test('each of 20,000 commands of one event takes effect once across a crash in the middle of a page', t =>
  onVirtualTime(t, async world => {
    const all = ids(20_000)
    let calls = 0
    function handle(_, { cursor = '0' }) {
      calls += 1
      const to = Number(cursor) + 2000
      return {
        commands: all.slice(to - 2000, to).map(id => record(id, calls)),
        cursor: to < all.length ? `${to}` : null,
      }
    }
    let decided = 0
    const crashing = {
      ...order,
      handle(...input) {
        if (++decided === 11_000) world.clock.soon(() => world.kill('a'))
        return order.handle(...input)
      },
    }
    let node = await startShop(world, charge({ handle }), { partitions: 4, aggregates: [crashing] })
    await pay(node, 'show')
    await world.until(() => world.nodes().length === 0, 'the crash')
    t.ok(decided < 12_000, 'the page is half sent')
    node = await startShop(world, charge({ handle }), { partitions: 4 })
    await untilSeen(world, node, all.at(-1), 1)
    await world.advance(1000)
    const seen = await Promise.all(all.map(async id => (await seenBy(node, id)).join()))
    t.same(
      seen.filter((text, n) => text !== `Record ${Math.floor(n / 2000) + 1}`),
      [],
    )
    t.equal(calls, 10)
  }),
)
