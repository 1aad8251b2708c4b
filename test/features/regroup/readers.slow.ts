// The rarer states of readers in a regrouping: backlogs, changed filters, backfills, hand-overs and earlier restores.
import t from 'tap'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { parkedKey } from '../../../src/readers/dead-letters/parked-events.ts'
import { checkpointPartKey } from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { restoredRecord } from '../../../src/readers/reactions/restores.ts'
import { chainEntries } from '../../../src/store/hash-chain.ts'
import { encodeRecord } from '../../../src/store/record-codec.ts'
import { withLimits } from '../../readers/owners/jobs.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { regroup, regroupInto } from './regrouping.ts'
import { account, byAggregate, consume, idsOf, payment, plain, recorder, run, stateOf } from './shop.ts'

const test = (name: string, body) =>
  t.test(name, t => onVirtualTime(t, world => body(t, world), { engine: 'raft' }))
const codeWith = (partitions: number, ...handlers) => ({
  partitions,
  aggregates: [plain('order')],
  handlers: handlers.map(({ definition }) => definition),
})
const only = (...eventTypes: string[]) => ({ aggregateTypes: ['order'], eventTypes })
const eventIds = (ids: readonly string[], sequence = 1) => ids.map(id => `order/${id}/${sequence}`)
const sorted = (ids: readonly string[]) => ids.toSorted()

async function emit(world, node, ids: readonly string[], ...types: string[]): Promise<void> {
  for (const id of ids) for (const type of types) await run(node, 'order', id, type)
  await world.advance(2000)
}
async function deploy(world, name: string, options) {
  await world.stop(name)
  const node = await world.start(name, options)
  await world.advance(2000)
  return node
}
/** Appends a record to the log of a stopped node. */
async function appendTo(world, name: string, partition: number, record): Promise<void> {
  const { store } = world.diskOf(name)
  const { lastIndex, hardState } = store.recover().find(one => one.partition === partition)
  const last = { index: lastIndex, hash: store.log(partition).hash(lastIndex) }
  const entries = chainEntries(last, [
    { term: hardState.term, kind: 'command', payload: encodeRecord(record) },
  ])
  await store.write({
    partitions: [{ partition, hardState, truncateFrom: null, entries }],
    snapshots: [],
    settings: {},
  })
}

/** Stops the old node, whose consumer has then finished only partition 2. `home` is the partition that stores this position. */
async function finishPartition2(world, home: 1 | 2): Promise<void> {
  await world.stop('old')
  const positions =
    home === 1 ? { 'consumer/mail/1': 0, 'consumer/mail/1/2': 1000 } : { 'consumer/mail/1': 1000 }
  await appendTo(world, 'old', home, {
    aggregate: checkpointPartKey(home, 2),
    commandId: 'c',
    firstSequence: 1,
    timeMs: 1,
    metadata: '{}',
    events: [{ type: 'Checkpointed', version: 1, data: JSON.stringify({ positions, whole: true }) }],
  })
}

test('the marks beside a backlog are kept', async (t, world) => {
  const carrier = recorder('carrier', { concurrency: 4, rateLimit: '5/s' })
  const old = await world.start(
    'old',
    codeWith(1, carrier),
    withLimits({ shareRows: { instance: 20, tenant: 20 } }),
  )
  const [big, small] = [Array.from({ length: 200 }, (_, at) => `big/${at}`), idsOf(8)]
  await emit(world, old, [...big, ...small], 'Placed')
  await old.handlers.pause('carrier')
  t.ok(carrier.calls.length < 100 && carrier.calls.includes('order/t1/o1/1'), 'small tenants have passed')
  const { node } = await regroup(world, old, 'new', codeWith(3, carrier))
  await node.handlers.resume('carrier')
  await world.advance(100_000)
  t.same(sorted(carrier.calls), sorted(eventIds([...big, ...small])))
})

test('a later backfill delivers what an earlier filter or a late start has missed, and nothing else', async (t, world) => {
  let node = await world.start('old', codeWith(4))
  const [past, narrow, wide] = [idsOf(6), idsOf(6, 6), idsOf(6, 12)]
  await emit(world, node, past, 'Placed', 'Paid')
  node = await deploy(world, 'old', codeWith(4, recorder('mail', { filter: only('Placed') })))
  await emit(world, node, narrow, 'Placed', 'Paid')
  node = await deploy(world, 'old', codeWith(4, recorder('mail')))
  await emit(world, node, wide, 'Placed', 'Paid')
  const mail = recorder('mail', { backfill: true })
  node = (await regroup(world, node, 'new', codeWith(3, mail))).node
  await world.advance(5000)
  const missed = sorted([...eventIds(past), ...eventIds(past, 2), ...eventIds(narrow, 2)])
  t.same(sorted(mail.calls), missed)
  await regroup(world, node, 'newer', codeWith(7, mail))
  await world.advance(5000)
  t.same(sorted(mail.calls), missed, 'a finished backfill is not repeated')
})

test('where the filter changed at different points of the partitions, a backfill repeats events rather than skipping them', async (t, world) => {
  const narrow = recorder('mail', { filter: only('Placed') })
  narrow.failing.add('t0/o0')
  let node = await world.start('old', codeWith(4, narrow))
  await emit(world, node, idsOf(20), 'Placed', 'Paid')
  const wide = recorder('mail')
  node = await deploy(world, 'old', codeWith(4, wide))
  const filled = recorder('mail', { backfill: ['Paid'] })
  await regroup(world, node, 'new', codeWith(1, filled))
  await world.advance(5000)
  const paid = new Set([...wide.calls, ...filled.calls].filter(id => id.endsWith('/2')))
  t.same(sorted([...paid]), sorted(eventIds(idsOf(20), 2)))
  t.same(
    filled.calls.filter(id => id.endsWith('/1')),
    [],
  )
})

test('a running backfill is refused', async (t, world) => {
  await emit(world, await world.start('old', codeWith(4)), idsOf(20), 'Placed')
  await deploy(world, 'old', codeWith(4, recorder('mail')))
  const mail = recorder('mail', { backfill: true })
  mail.failing.add('t3/o19')
  const old = await deploy(world, 'old', codeWith(4, mail))
  await t.rejects(regroupInto(world, 'refused', old.backup(), codeWith(1)), {
    code: 'INVALID_ARGUMENT',
    message: /the backfill of handler mail is still running/,
  })
  mail.failing.clear()
  await world.advance(10_000)
  await regroup(world, old, 'new', codeWith(1, mail))
  await world.advance(5000)
  t.same(sorted(mail.calls), sorted(eventIds(idsOf(20))))
})

test('a stand-in finishes the work that was handed over, and no more', async (t, world) => {
  const [mail, letters] = [recorder('mail'), recorder('letters')]
  for (const { failing } of [mail, letters]) failing.add('t1/o5')
  let node = await world.start('old', codeWith(4, mail))
  await emit(world, node, idsOf(20), 'Placed')
  node = await deploy(world, 'old', codeWith(4, letters))
  await node.leftBehind.handOver('handler', 'mail', { to: 'letters' })
  await emit(world, node, idsOf(20, 20), 'Placed')
  await regroup(world, node, 'new', codeWith(2, letters))
  letters.failing.clear()
  await world.advance(60_000)
  t.same(sorted([...mail.calls, ...letters.calls]), sorted(eventIds(idsOf(40))))
})

test('a renamed handler continues, and a new version does not start again', async (t, world) => {
  await emit(world, await world.start('old', codeWith(4, recorder('mail'))), idsOf(8), 'Placed')
  const letters = recorder('letters', { formerly: 'mail', version: 2, startFrom: 'beginning' })
  const old = await deploy(world, 'old', codeWith(4, letters))
  const { node } = await regroup(world, old, 'new', codeWith(2, letters))
  await emit(world, node, idsOf(2, 8), 'Placed')
  t.same(sorted(letters.calls), sorted(eventIds(idsOf(10))))
})

for (const order of [undefined, 'cluster'])
  test(`consumers that nobody has pulled begin where they were told to (order: ${order})`, async (t, world) => {
    const old = await world.start('old', codeWith(4))
    await emit(world, old, idsOf(10), 'Placed')
    const starts = {
      start: 'start',
      now: 'now',
      token: await old.heads(),
      time: new Date(world.clock.wallTime() - 100).toISOString(),
    }
    for (const [name, from] of Object.entries(starts))
      await old.consumers.create(name, { from, ...(order && { order }) })
    await emit(world, old, idsOf(10, 10), 'Placed')
    const { node } = await regroup(world, old, 'new', codeWith(3))
    for (const name of Object.keys(starts))
      t.same(
        sorted(await consume(node, name)),
        sorted(eventIds(name === 'start' ? idsOf(20) : idsOf(10, 10))),
        name,
      )
  })

test('a consumer keeps its earlier filters, and is refused during a backfill', async (t, world) => {
  const old = await world.start('old', codeWith(4))
  await old.consumers.create('mail', { from: 'start', filter: only('Placed') })
  await emit(world, old, idsOf(10), 'Placed', 'Paid', 'Shipped')
  await consume(old, 'mail')
  await old.consumers.reset('mail', { filter: only('Placed', 'Paid'), backfill: ['Paid'] })
  await t.rejects(regroupInto(world, 'refused', old.backup(), codeWith(1)), {
    message: /the backfill of consumer mail is still running/,
  })
  t.same(sorted(await consume(old, 'mail')), sorted(eventIds(idsOf(10), 2)))
  await emit(world, old, idsOf(5, 10), 'Placed', 'Paid', 'Shipped')
  const { node } = await regroup(world, old, 'new', codeWith(3))
  t.same(
    sorted(await consume(node, 'mail')),
    sorted([...eventIds(idsOf(5, 10)), ...eventIds(idsOf(5, 10), 2)]),
  )
  await node.consumers.reset('mail', { filter: only('Placed', 'Paid', 'Shipped'), backfill: true })
  t.same(sorted(await consume(node, 'mail')), sorted(eventIds(idsOf(15), 3)))
})

for (const order of [undefined, 'cluster'])
  test(`a dropped event stays dropped, also across a restart, and a lease of the old cluster is void (order: ${order})`, async (t, world) => {
    for (let starts = 0; starts < 4; starts += 1) await deploy(world, 'old', codeWith(8))
    const old = await deploy(world, 'old', codeWith(8))
    await old.consumers.create('mail', { from: 'start', maxAttempts: 1, ...(order && { order }) })
    await emit(world, old, idsOf(16), 'Placed', 'Paid')
    const { lease } = await old.consumers.pull('mail', { max: 1 })
    if (order !== undefined) await old.consumers.nack('mail', lease)
    const done = await consume(old, 'mail', { refused: 't3/o15' })
    await regroup(world, old, 'new', codeWith(1))
    const node = await deploy(world, 'new', codeWith(1))
    await node.consumers.dropParked('mail', { of: 'order/t3/o15/1' })
    const first = await node.consumers.pull('mail', { max: 1 })
    t.ok(Number(first.lease.split('.')[1]) > Number(lease.split('.')[1]), 'no term is used again')
    await t.rejects(node.consumers.ack('mail', lease), { code: 'LEASE_ENDED' })
    await node.consumers.nack('mail', first.lease)
    const all = [...eventIds(idsOf(15)), ...eventIds(idsOf(16), 2)]
    t.same(byAggregate([...done, ...(await consume(node, 'mail'))]), byAggregate(sorted(all)))
  })

for (const order of [undefined, 'cluster'])
  test(`a new filter does not redeliver what a consumer had finished (order: ${order})`, async (t, world) => {
    const old = await world.start('old', codeWith(2))
    await old.consumers.create('mail', { from: 'start', filter: only('Placed'), ...(order && { order }) })
    await emit(world, old, idsOf(12), 'Placed')
    await finishPartition2(world, order === undefined ? 2 : 1)
    const { node } = await regroup(world, await deploy(world, 'old', codeWith(2)), 'new', codeWith(1))
    const change = { filter: only('Placed', 'Paid') }
    await t.rejects(node.consumers.reset('mail', change), {
      code: 'INVALID_ARGUMENT',
      message: /has not caught up since the regrouping/,
    })
    await consume(node, 'mail')
    await node.consumers.reset('mail', change)
    await emit(world, node, ['t0/o0'], 'Paid')
    t.same(await consume(node, 'mail'), ['order/t0/o0/2'])
  })

test('a consumer in the global order continues although an outage had changed that order', async (t, world) => {
  let node = await world.start('old', codeWith(2))
  await node.consumers.create('mail', { from: 'start', order: 'cluster' })
  await emit(world, node, idsOf(12), 'Placed')
  const events = await Array.fromAsync(node.subscribe({ from: 'start', until: 'now' }))
  await finishPartition2(world, 1)
  node = (await regroup(world, await deploy(world, 'old', codeWith(2)), 'new', codeWith(3))).node
  t.same(
    await consume(node, 'mail'),
    events.flatMap(({ id, position }) => (position.partition === 1 ? id : [])),
  )
})

test('a deferred event has its new index', async (t, world) => {
  const mail = recorder('mail', { concurrency: 4 })
  mail.failing.add('t3/o39')
  const old = await world.start('old', codeWith(1, mail))
  await emit(world, old, idsOf(40), 'Placed')
  await world.advance(20_000)
  const { node } = await regroup(world, old, 'new', codeWith(16, mail))
  const [{ position }] = await node.loadEvents('order', 't3/o39')
  const list = parkedKey({ owner: 'handler/mail', partition: position.partition })
  const [moved] = world
    .diskOf('new')
    .store.readAggregate(list, { ...position, fromSequence: 1, throughIndex: 1000, limit: 1 })
  t.match(JSON.parse(moved.data), { set: [{ event: 'order/t3/o39/1', index: position.index }] })
})

test('events keep their idempotency keys across earlier restores', async (t, world) => {
  const mail = recorder('mail', { concurrency: 4 })
  for (const id of idsOf(12)) mail.failing.add(id)
  const first = await world.start('first', codeWith(4, mail))
  await emit(world, first, idsOf(6), 'Placed')
  const own = {
    peerId: 'old',
    clusterId: '01900000-0000-7000-8000-ffffffffffff',
    timeMs: world.clock.wallTime(),
  }
  await fillStore(first.backup(), 'backup', {
    ...own,
    store: world.diskOf('old').store,
    signal: new AbortController().signal,
  })
  world.kill('first')
  const old = await world.start('old', { ...codeWith(4, mail), bootstrap: [] })
  await emit(world, old, idsOf(6, 6), 'Placed')
  await regroup(world, old, 'new', codeWith(3, mail))
  mail.failing.clear()
  await world.advance(120_000)
  t.same([sorted(mail.calls), mail.keys.size], [sorted(eventIds(idsOf(12))), 12])
})

/** Each leader marks a failover of the database with its own time. */
async function startAfterFailover(world, code) {
  await world.start('old', code)
  await world.advance(2000)
  await world.stop('old')
  for (const partition of [1, 2])
    await appendTo(
      world,
      'old',
      partition,
      restoredRecord(partition, { before: 0, timeMs: 1000 + partition }),
    )
  return await deploy(world, 'old', code)
}

test('a rejection that waits behind a parked event, and would get another restore number, is refused', async (t, world) => {
  const react = (state, event) => (event.type === 'Withdrawn' ? JSON.parse('') : payment.react(state, event))
  const code = {
    partitions: 2,
    aggregates: [plain('order'), account()],
    processes: [{ ...payment, attempts: 1, correlate: ({ aggregate }) => aggregate.id, react }],
  }
  const old = await startAfterFailover(world, code)
  await old.processes.pause('payment')
  for (const id of idsOf(8)) {
    await run(old, 'order', id, 'Placed', { account: 'empty' })
    await run(old, 'order', id, 'Withdrawn')
  }
  await old.processes.resume('payment')
  await world.advance(5000)
  await old.stopWrites()
  await t.rejects(regroupInto(world, 'refused', old.backup(), { partitions: 3 }), {
    message: /process payment has unfinished or parked events/,
  })
  await old.resumeWrites()
  await old.processes.dropRefused('payment', { all: true })
  await world.advance(5000)
  await old.stopWrites()
  const { node } = await regroup(world, old, 'new', { ...code, partitions: 3 })
  for (const id of idsOf(8)) t.match(await stateOf(node, 'order', id), { Failed: 1 })
})

test('parked and unfinished events keep their idempotency keys after a failover of the database', async (t, world) => {
  const [parks, stuck] = [
    recorder('parks', { onError: 'park', attempts: 1 }),
    recorder('stuck', { concurrency: 8 }),
  ]
  for (const id of idsOf(12).filter((_, at) => at % 3 > 0))
    for (const { failing } of [parks, stuck]) failing.add(id)
  let node = await startAfterFailover(world, codeWith(2, parks, stuck))
  await emit(world, node, idsOf(12), 'Placed')
  for (const partitions of [1, 3])
    node = (await regroup(world, node, `new-${partitions}`, codeWith(partitions, parks, stuck))).node
  for (const { failing } of [parks, stuck]) failing.clear()
  await node.handlers.retryParked('parks', { all: true })
  await world.advance(120_000)
  for (const { calls, keys } of [parks, stuck])
    t.same([sorted(calls), keys.size], [sorted(eventIds(idsOf(12))), 12])
})

test('a long backlog that would get other restore numbers is refused', async (t, world) => {
  const mail = recorder('mail')
  const old = await startAfterFailover(world, codeWith(2, mail))
  await old.handlers.pause('mail')
  const events = await Promise.all(idsOf(8).map(id => run(old, 'order', id, 'Placed')))
  const pair = [1, 2].map(
    partition => events.find(({ position }) => position.partition === partition).aggregate.id,
  )
  for (let count = 0; count < 1000; count += 1) for (const id of pair) await run(old, 'order', id, 'Shipped')
  await t.rejects(regroupInto(world, 'refused', old.backup(), codeWith(1)), {
    message: /handler mail has unfinished or parked events whose idempotency keys would change/,
  })
  await old.handlers.resume('mail')
  await world.advance(2000)
  t.match(await regroupInto(world, 'new', old.backup(), codeWith(1)), { eventsPerPartition: [2008] })
})

test('a handler whose file has loaded for only some partitions is refused, instead of skipping the events of the others', async (t, world) => {
  await emit(world, await world.start('old', codeWith(2)), idsOf(8), 'Placed')
  await world.stop('old')
  const started = { 'handler/mail': 1, 'reads/handler/mail#1#[null,null]': 1 }
  const unloaded = { 'reads/=handlers%2Fmail#1#[null,null]': 1, 'formerly/process/=handlers%2Fmail/=': 1000 }
  for (const [at, positions] of [started, unloaded].entries())
    await appendTo(world, 'old', at + 1, {
      aggregate: checkpointPartKey(at + 1, 1),
      commandId: 'c',
      firstSequence: 1,
      timeMs: 1,
      metadata: '{}',
      events: [{ type: 'Checkpointed', version: 1, data: JSON.stringify({ positions }) }],
    })
  const old = await deploy(world, 'old', codeWith(2))
  await t.rejects(regroupInto(world, 'new', old.backup(), codeWith(1)), {
    code: 'INVALID_ARGUMENT',
    message: /handler mail has not started in partition 2, where a file has failed to load/,
  })
})

test('the verification fails if a leader would not find the checkpoint', async (t, world) => {
  const old = await world.start('old', codeWith(2, recorder('mail')))
  await emit(world, old, idsOf(8), 'Placed')
  const wrap = store => ({ ...store, readAggregate: () => [] })
  await t.rejects(regroupInto(world, 'new', old.backup(), { ...codeWith(1), wrap }), {
    message: /failed its verification: handler\/mail has no position in partition 1/,
  })
})

test('a checkpoint with an unknown key is refused', async (t, world) => {
  await world.start('old', codeWith(1))
  await world.stop('old')
  const events = [{ type: 'Checkpointed', version: 1, data: '{"positions":{"later/thing":3}}' }]
  await appendTo(world, 'old', 1, {
    aggregate: checkpointPartKey(1, 1),
    commandId: 'c',
    firstSequence: 1,
    timeMs: 1,
    metadata: '{}',
    events,
  })
  const old = await deploy(world, 'old', codeWith(1))
  await t.rejects(regroupInto(world, 'new', old.backup(), codeWith(2)), {
    message: /unknown key "later\/thing"/,
  })
})
