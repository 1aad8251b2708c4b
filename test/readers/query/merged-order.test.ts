// How long a query in the causal order waits for a partition, and what it counts as late.

import t from 'tap'
import { createPartitionRetries } from '../../../src/readers/query/host/partition-retries.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { heads, openRunner, raise, sqliteError } from './open-runner.ts'
import { idleRunner, ScriptedRunner } from './scripted-runner.ts'

/** `commit` appends an entry whose aggregate has this name, with the next stamp. It returns the head, with its event. */
async function open(t, { isLive = true, fails = () => false, isFunction = false, settings, fields } = {}) {
  const names = []
  const handle = id => void (fails(id) ? raise(new Error('broken')) : names.push(id))
  const runner = await openRunner(t, { query: isFunction ? handle : { handle, ...fields }, settings })
  const { send, source, reports } = runner
  if (isLive) await send({ type: 'complete', positions: [] })
  const commit = (partition: number, id: string) => {
    const index = source.append(partition, { id, events: [['Added', {}]] })
    const event = source.all().find(({ aggregateId }) => aggregateId === id)
    event.stamp = source.all().length
    return { partition, index, readable: 0, routed: { afterIndex: index - 1, events: [event] } }
  }
  const failRead = () =>
    send({ type: 'read-failed', id: reports('read').at(-1).id, error: { message: 'no replica' } })
  return { ...runner, names, commit, failRead, late: () => reports('late-entries').at(-1)?.count ?? 0 }
}

const unrouted = head => ({ ...head, routed: undefined })

for (const isFunction of [false, true])
  for (const read of ['hangs', 'fails'])
    t.test(
      `a caught-up ${isFunction ? 'function' : 'query'} waits four seconds for a read that ${read}, once`,
      async t => {
        const { clock, send, commit, names, failRead, serveRead, late, reports } = await open(t, {
          isFunction,
        })
        await send(heads(unrouted(commit(2, 'customer')), commit(1, 'order')))
        if (read === 'fails') await failRead()
        await clock.advance(3999)
        t.same(names, [])
        await clock.advance(1)
        await send({ type: 'retry', partition: 2 }, heads(commit(1, 'payment')))
        t.same([names, late(), reports('idle').at(-1).leftOut], [['order', 'payment'], 0, [2]])
        await serveRead()
        t.same([names, late()], [['order', 'payment', 'customer'], 1])
      },
    )

for (const read of ['hangs', 'fails'])
  for (const isBack of [true, false])
    t.test(`a wait for a read that ${read} is renewed once, if no event has overtaken it`, async t => {
      const { clock, send, commit, names, failRead, reports, source, late } = await open(t)
      await send(heads(unrouted(commit(2, 'customer'))))
      if (read === 'fails') await failRead()
      await clock.advance(10_000)
      await send(heads(commit(1, 'order')))
      await clock.advance(3999)
      t.same(names, [])
      const second = reports('read')[1]
      if (isBack) await send({ type: 'events', id: second.id, ...(await source.read(2, second)) })
      await clock.advance(5000)
      await send(heads(commit(1, 'payment')))
      t.same([names, late()], [[...(isBack ? ['customer'] : []), 'order', 'payment'], 0])
    })

t.test('the wait of the host counts against the four seconds', async t => {
  const { clock, send, commit, names } = await open(t)
  await send({ ...heads(unrouted(commit(2, 'customer')), commit(1, 'order')), waitedMs: 3000 })
  await clock.advance(1000)
  t.same(names, ['order'])
})

for (const [isLive, outageMs] of [
  [true, 3900],
  [false, 600_000],
])
  t.test(
    `${isLive ? 'a caught-up query' : 'a build'} keeps the order through an outage of ${outageMs} ms`,
    async t => {
      const { clock, send, commit, names, failRead, serveRead, late } = await open(t, { isLive })
      await send(heads(unrouted(commit(2, 'customer')), commit(1, 'order')))
      await failRead()
      await clock.advance(outageMs)
      await send({ type: 'retry', partition: 2 })
      await serveRead()
      t.same([names, late()], [['customer', 'order'], 0])
    },
  )

/** The customer fails until `fault.error` is null. `after` lets time pass, retries the customer, and serves the reads. */
async function openFailing(t, { error = new Error('broken'), fields = {} } = {}) {
  const fault = { error }
  const fails = id => id.startsWith('customer') && fault.error !== null && raise(fault.error)
  const runner = await open(t, { fails, fields })
  const { clock, send, commit, reports, source } = runner
  let served = 0
  const after = async (ms: number) => {
    await clock.advance(ms)
    await send({ type: 'retry', partition: 2 })
    for (; served < reports('read').length; served += 1) {
      const read = reports('read')[served]
      await send({ type: 'events', id: read.id, ...(await source.read(read.partition, read)) })
    }
  }
  await send(heads(commit(2, 'customer'), commit(1, 'order')))
  return { ...runner, fault, after }
}

t.test(
  'an event that fails for less than four seconds is not overtaken, and neither is the next',
  async t => {
    const { send, commit, names, late, fault, after } = await openFailing(t)
    await after(2000)
    fault.error = null
    await after(1999)
    await after(1000)
    fault.error = new Error('broken again')
    await send(heads(commit(2, 'customer 2'), commit(1, 'order 2')))
    await after(3999)
    t.same([names, late()], [['customer', 'order'], 0])
  },
)

t.test('an event that keeps failing holds up the others once, and is late once', async t => {
  const { send, commit, names, late, fault, after } = await openFailing(t)
  await after(3999)
  t.same(names, [])
  await after(1)
  t.same(names, ['order'])
  for (let retry = 0; retry < 4; retry += 1) await after(10_000)
  await send(heads(commit(3, 'customer 2'), commit(1, 'payment')))
  t.same(names, ['order', 'payment'], 'neither a retry nor a second failing event starts another wait')
  fault.error = null
  await after(0)
  t.equal(late(), 1)
  await after(30_000)
  fault.error = new Error('broken again')
  await send(heads(commit(2, 'customer 3'), commit(1, 'refund')))
  t.notOk(names.includes('refund'), 'a later fault gets its wait')
})

t.test('the others pass before the last attempt, so that the wait parks no event', async t => {
  const { names, after } = await openFailing(t, { fields: { onError: 'park', attempts: 3 } })
  t.same(names, [])
  await after(100)
  t.same(names, ['order'])
})

t.test('nothing waits for a violated constraint, which only another event can repair', async t => {
  t.same((await openFailing(t, { error: sqliteError('CONSTRAINT_FOREIGNKEY') })).names, ['order'])
})

t.test('an event that crashes the thread is awaited for four seconds too', async t => {
  const { clock } = idleRunner()
  const retries = createPartitionRetries({ ...queryLimits, clock, attemptsMax: () => 100, retry() {} })
  const crash = () => retries.add(2, { message: 'exit', isAlone: true, throughIndex: 7 })
  crash()
  t.same(retries.unproven(), [2])
  await clock.advance(4000)
  crash()
  t.same(retries.unproven(), [])
})

t.test('nothing overtakes an entry that a full disk has refused', async t => {
  let failures = 1
  const fails = () => failures-- > 0 && raise(sqliteError('FULL'))
  const { clock, send, commit, names } = await open(t, { fails })
  await send(heads(commit(2, 'customer'), commit(1, 'order')))
  await clock.advance(60_000)
  await send({ type: 'retry', partition: 2 })
  t.same(names, ['customer', 'order'])
})

t.test('an erasure drops what was read ahead', async t => {
  const { send, commit, reports } = await open(t)
  await send(heads(unrouted(commit(2, 'customer')), commit(1, 'order')))
  await send({ type: 'discard' })
  t.same(
    reports('read').map(({ partition }) => partition),
    [2, 2, 1],
  )
})

t.test('a held query applies nothing that it was reading', async t => {
  const { send, commit, serveRead } = await open(t)
  await send(heads(unrouted(commit(1, 'order'))), { type: 'hold' })
  t.same([await serveRead(), await send({ type: 'release' })], [['held'], ['progress', 'idle']])
})

t.test('a runner receives only closed heads, and asks for them only for events that it wants', async t => {
  const runner = new ScriptedRunner()
  let closed = new Map()
  const listeners = new Set()
  const request = t.captureFn(() => {})
  const onAdvance = listener => listeners.add(listener) && (() => listeners.delete(listener))
  runner.source.closedHeads = { heads: () => closed, request, anticipate() {}, onAdvance, leftOut: () => [] }
  const close = (first: number, second: number) => {
    closed = new Map().set(1, first).set(2, second)
    for (const listener of [...listeners]) listener()
  }
  const sent = () =>
    runner.take('heads').flatMap(({ heads }) => heads.map(({ partition, index }) => ({ partition, index })))
  runner.load()
  runner.open()
  runner.report('idle')
  void runner.ask()
  t.same(runner.take('ask'), [], 'it has not caught up before the first round')
  close(1, 1)
  runner.report('idle')
  t.equal(runner.take('ask').length, 1)

  await runner.append('Placed', { partition: 2 })
  await runner.clock.advance(1000)
  t.equal(request.calls.length, 1)
  await runner.append()
  await runner.append()
  t.same([sent(), request.calls.length], [[], 2])
  close(2, 2)
  t.same(sent(), [{ partition: 1, index: 2 }])
  runner.report('idle')
  await runner.clock.advance(1000)
  close(3, 2)
  t.same(sent(), [{ partition: 1, index: 3 }])
})

t.test(
  'a build waits for a partition of which the node knows nothing, and a caught-up query does not',
  async t => {
    for (const [mark, count] of [
      [{ parkedAllowed: null }, 0],
      [null, 3],
    ]) {
      const runner = new ScriptedRunner()
      const { source } = runner
      const known = new Map(source.heads()).set(3, 0)
      source.heads = () => known
      source.closedHeads.leftOut = () => [3]
      runner.load()
      runner.open({ mark, index: 0 })
      t.equal(runner.take('heads')[0].heads.length, count)
    }
  },
)

t.test(
  'after a crash in a merged batch, nothing overtakes the partition that happened to come first',
  async t => {
    const host = idleRunner()
    host.begin({ batch: { partition: 2, throughIndex: 2, isAlone: false } })
    await host.clock.advance(queryLimits.batchMsMax + 1000)
    host.load()
    const [{ resting, suspects, unproven }] = host.take('open')
    const { send, commit, names, source, reports } = await open(t, {
      settings: { resting, suspects, unproven },
    })
    await send(heads(commit(2, 'customer'), commit(1, 'order')))
    t.same(names, [])
    await send({ type: 'retry', partition: 2 })
    for (const read of reports('read'))
      await send({ type: 'events', id: read.id, ...(await source.read(read.partition, read)) })
    t.same(names, ['customer', 'order'])
  },
)
