// Retries and drops of dead letters keep the order of an aggregate, and handle each entry once.
import t, { type Test } from 'tap'
import { SteeredHost, track } from './steered-host.ts'

/** A query that has parked the entries 2:1 to 2:3 of the aggregate `a-2`, and 3:1 of `a-3`. Its handler still throws. */
async function withParked(t: Test, fields = {}, limits = {}) {
  const world = new SteeredHost(t)
  Object.assign(world.limits, limits)
  await world.start({ factor: 1, onError: 'park', attempts: 1, ...fields })
  world.throwing.add(1)
  for (const partition of [2, 2, 2, 3]) world.append(partition)
  await world.advance(1000)
  const operate = async (kind, parameters) => {
    const asked = track(world.host.ask('sum', kind, parameters, { kind, timeoutMs: 5000 }))
    await world.advance(100)
    return asked.error ?? asked.value
  }
  const list = async () =>
    (await operate('parked', { limit: 10 })).entries.map(({ entry, attempts }) => `${entry} ${attempts}`)
  return { world, operate, list }
}

t.test('held entries follow only when the failed one is handled or dropped', async t => {
  for (const kind of ['retry', 'drop']) {
    const { world, operate, list } = await withParked(t)
    for (const name of ['2:1', 'a-2'])
      t.match(await operate('retry', { of: name }), { failed: [{ entry: '2:1' }] })
    t.same(await list(), ['2:1 3', '3:1 1', '2:2 0', '2:3 0'])
    world.throwing.clear()
    t.match(await operate('retry', { of: '2:2' }), { code: 'INVALID_ARGUMENT', message: /held behind 2:1/ })
    t.match(await operate('drop', { of: '2:2' }), { dropped: 1, handled: 0 })
    t.match(world.status(), { parked: 2, held: 1 })
    const handled = kind === 'retry' ? 2 : 1
    t.match(await operate(kind, { of: '2:1' }), { handled, counts: { failed: 1, held: 0 } })
    t.same([await world.sum(), await list()], [20 + handled, ['3:1 1']])
  }
})

t.test('with `afterParked: handle`, the entries of an aggregate are independent', async t => {
  const { world, operate, list } = await withParked(t, { afterParked: 'handle' })
  await operate('retry', { of: 'a-2' })
  world.throwing.clear()
  await operate('retry', { of: '2:2' })
  await operate('drop', { of: '2:1' })
  t.same([await world.sum(), await list()], [21, ['2:3 2', '3:1 1']])
})

t.test('a selection must name one entry or one aggregate, or all of them', async t => {
  const { world, operate, list } = await withParked(t)
  world.source.append(4, { type: 'order', id: 'a-2', events: [['Added', {}]] })
  await world.advance(1000)
  t.match(await operate('drop', { of: '9:9' }), { code: 'ENTITY_NOT_FOUND' })
  t.match(await operate('drop', { of: 'a-2' }), { code: 'INVALID_ARGUMENT', message: /ambiguous/ })
  t.match(await operate('drop', { of: 'bank_account/a-2' }), { dropped: 3 })
  t.match(await operate('drop', { all: true }), { dropped: 2 })
  t.same([await world.sum(), await list()], [20, []])
})

t.test('two retries at once handle each entry once, and a failed read is no attempt', async t => {
  const { world, operate, list } = await withParked(t)
  world.throwing.clear()
  world.source.failure = new Error('no replica')
  t.match(await operate('retry', { of: '2:1' }), { failed: [{ message: /cannot be read.*no replica/ }] })
  t.equal((await list())[0], '2:1 1')
  world.source.failure = null
  const read = world.block(0, 'events')
  void world.host.ask('sum', 'retry', { all: true }, { kind: 'retry', timeoutMs: 5000 })
  await operate('retry', { all: true })
  await read()
  t.same([await world.sum(), await list()], [24, []])
})

t.test('entries that were released just before a crash are handled after it', async t => {
  const { world, operate, list } = await withParked(t)
  world.throwing.clear()
  world.block(0, 'events')
  await operate('drop', { of: '2:1' })
  world.threads[0].crash()
  await world.advance(1000)
  t.same([await world.sum(), await list()], [22, ['3:1 1']])
})

t.test('a query that has reached its limit of parked entries waits for room', async t => {
  const { world, operate } = await withParked(t, {}, { parkedMax: 1 })
  t.match(world.status(), { state: 'retrying', parked: 1, held: 0, lag: 3 })
  world.throwing.clear()
  await operate('retry', { all: true })
  await world.advance(60_000)
  t.match(world.status(), { state: 'running', parked: 1, lag: 0 }, 'the entry that waited is parked now')
  t.equal(await world.sum(), 23)
})

t.test('an id that is the aggregate type and one more character is not ambiguous', async t => {
  const { world, operate } = await withParked(t)
  world.source.append(4, { type: 'order', id: 'order1', events: [['Added', {}]] })
  await world.advance(1000)
  t.match(await operate('drop', { of: 'order1' }), { dropped: 1 })
})
