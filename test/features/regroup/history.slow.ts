// What a regrouping keeps of the history: outcomes, commands over several aggregates, removals and their waiting times.
import t from 'tap'
import { defineActivity, defineAggregate, send } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { regroup, regroupInto } from './regrouping.ts'
import { account, historyOf, idsOf, payment, plain, recorder, run, stateOf } from './shop.ts'

const test = (name: string, body) =>
  t.test(name, t => onVirtualTime(t, world => body(t, world), { engine: 'raft' }))
const typesOf = async (node, type: string, id: string) =>
  (await node.loadEvents(type, id)).map(event => event.type).join(' ')

test('a retry gets its first outcome, also a rejection and one of an aggregate with a very long id', async (t, world) => {
  const old = await world.start('old', { partitions: 8, aggregates: [account()] })
  const ids = [...idsOf(8), `t1/${'x'.repeat(250)}`]
  const withdraw = (node, id) =>
    run(node, 'account', id, 'Withdraw', { amount: 1 }, { commandId: 'early', retry: true })
  const deposit = (node, id) => run(node, 'account', id, 'Deposit', { amount: 5 }, { commandId: 'deposit' })
  for (const id of ids) {
    t.match(await withdraw(old, id), { code: 'too_little' })
    await deposit(old, id)
  }
  const { node } = await regroup(world, old, 'new', { partitions: 13, aggregates: [account(true)] })
  for (const id of ids) {
    t.match(await withdraw(node, id), { code: 'too_little' })
    t.match(await deposit(node, id), { replayed: true, sequence: 1 })
  }
})

test('a command over several aggregates stays whole, or is divided in its order', async (t, world) => {
  const old = await world.start('old', { partitions: 4, aggregates: [account('bank')] })
  await run(old, 'account', 't0/a', 'Deposit', { amount: 100 })
  for (const to of ['t0/b', ...idsOf(8)]) await run(old, 'account', 't0/a', 'Transfer', { amount: 1, to })
  const before = await historyOf(old)
  const { node, report } = await regroup(world, old, 'new', { partitions: 64, aggregates: [account(true)] })
  t.match(report, { splitCommands: 6, changedGroups: [{ type: 'account', from: 'bank', to: true }] })
  t.same(await historyOf(node), before)
  const { partition } = (await node.loadEvents('account', 't0/b'))[0].position
  const { events } = world
    .diskOf('new')
    .store.readPartition(partition, { afterIndex: 0, throughIndex: 100, limit: 100 })
  t.equal(events.filter(({ isWithNext }) => isWithNext).length, 3)
})

test('a type without code keeps its group, and the number of partitions stays by default', async (t, world) => {
  const old = await world.start('old', {
    partitions: 6,
    aggregates: [account('bank'), plain('order', { grouped: true })],
  })
  await run(old, 'account', 'a', 'Deposit', { amount: 1 })
  await run(old, 'order', 't1/o', 'Placed')
  const report = await regroupInto(world, 'new', old.backup(), { aggregates: [plain('order')] })
  t.match(report, { typesWithoutCode: ['account'], wereWritesStopped: false, partitionsBefore: 6 })
  t.same(
    [report.cluster.partitions, report.cluster.groupNames, report.cluster.groupedTypes],
    [6, { account: 'bank' }, undefined],
  )
})

const ledger = (keepFor: string, grouped?) =>
  defineAggregate({
    type: 'ledger',
    grouped,
    emptyState: {},
    carry: { events: ['Carried'], keepFor },
    handle: (_, command) => command,
    apply: state => state,
  })

test('removed events stay removed, and their commands are known after splits and joins', async (t, world) => {
  let node = await world.start('old', { partitions: 2, aggregates: [ledger('1s'), plain('order')] })
  const book = (id: string) => run(node, 'ledger', id, 'Booked', {}, { commandId: 'booking' })
  for (const id of idsOf(8)) {
    await book(id)
    await run(node, 'ledger', id, 'Carried')
  }
  await run(node, 'order', 'gone', 'Placed')
  await node.deleteAggregate('order', 'gone')
  await world.advance(10_000)
  const counts: number[] = []
  for (const [at, partitions] of [16, 1, 16, 1].entries()) {
    const regrouped = await regroup(world, node, `new-${at}`, {
      partitions,
      aggregates: [ledger('1s', at === 2), plain('order')],
    })
    node = regrouped.node
    counts.push(regrouped.report.placeholders)
    for (const id of idsOf(8)) {
      t.equal(await typesOf(node, 'ledger', id), 'glyn.Removed Carried')
      await t.rejects(book(id), { code: 'OUTCOME_REMOVED' })
    }
    t.equal(await typesOf(node, 'order', 'gone'), 'glyn.Removed')
  }
  const range = { afterIndex: 0, throughIndex: 1000, limit: 1000, filter: { eventTypes: ['glyn.Released'] } }
  const released = world
    .diskOf('new-3')
    .store.readPartition(1, range)
    .events.flatMap(({ data }) => JSON.parse(data).through)
  t.same(
    released.map(([id]) => id).sort(),
    idsOf(8).sort(),
    'a replica that still has the events will remove them',
  )
  t.equal(counts[1], counts[3], 'a join keeps one copy of each placeholder')
  t.ok(counts[1] <= 9)
})

test('retention keeps the time that each event has waited', async (t, world) => {
  const tenthMs = 20_000
  const codeWith = (partitions: number) => ({
    partitions,
    aggregates: [plain('order', { ends: { events: ['Delivered'], keepFor: '200s' } })],
  })
  const old = await world.start('old', codeWith(4))
  const [early, late] = [idsOf(6), idsOf(1, 6)]
  for (const ids of [early, late]) {
    for (const id of ids) await run(old, 'order', id, 'Delivered')
    await world.advance(tenthMs)
    for (const id of idsOf(8)) await run(old, 'order', `open-${id}`, 'Placed')
    await world.advance(3 * tenthMs)
  }
  await regroupInto(world, 'new', old.backup(), codeWith(2))
  world.kill('old')
  const node = await world.start('new', { ...codeWith(2), bootstrap: [] })
  const remaining = async (ids: string[]) =>
    (await Promise.all(ids.map(id => typesOf(node, 'order', id)))).filter(types =>
      types.includes('Delivered'),
    ).length
  for (const [tenths, expected] of [
    [1.9, [6, 1]],
    [1, [0, 1]],
    [3, [0, 1]],
    [1, [0, 0]],
  ]) {
    await world.advance(tenths * tenthMs)
    t.same([await remaining(early), await remaining(late)], expected)
  }
})

test('without code, the events of open aggregates do not restart the waiting times', async (t, world) => {
  const aggregates = [plain('order', { ends: { events: ['Delivered'], keepFor: '100s' } })]
  const old = await world.start('old', { partitions: 4, aggregates })
  for (const id of idsOf(8)) await run(old, 'order', id, 'Placed')
  await run(old, 'order', 't0/o0', 'Delivered')
  await world.advance(80_000)
  await regroupInto(world, 'new', old.backup(), { partitions: 1 })
  world.kill('old')
  const node = await world.start('new', { partitions: 1, aggregates, bootstrap: [] })
  await world.advance(15_000)
  t.equal(await typesOf(node, 'order', 't0/o0'), 'Placed Delivered')
  await world.advance(25_000)
  t.equal(await typesOf(node, 'order', 't0/o0'), 'glyn.Removed')
})

test('a rejected command of a workflow is not decided again', async (t, world) => {
  const code = { isBroken: true }
  const careful = {
    ...payment,
    attempts: 100,
    rejected: (...args) => (code.isBroken ? JSON.parse('') : payment.rejected(...args)),
  }
  const codeWith = (grouped, partitions) => ({
    partitions,
    aggregates: [account(grouped), plain('order')],
    processes: [careful],
  })
  const old = await world.start('old', codeWith(undefined, 3))
  for (const id of idsOf(8)) await run(old, 'order', id, 'Placed', { account: id })
  await world.advance(2000)
  for (const id of idsOf(8)) await run(old, 'account', id, 'Deposit', { amount: 100 })
  const { node } = await regroup(world, old, 'new', codeWith(true, 16))
  code.isBroken = false
  await world.advance(30_000)
  for (const id of idsOf(8))
    t.strictSame(
      [await stateOf(node, 'account', id), await stateOf(node, 'order', id)],
      [{ balance: 100 }, { Placed: 1, Failed: 1 }],
    )
})

test('the encrypted result of an unfinished activity needs its key', async (t, world) => {
  const code = { isBroken: true }
  const result = ({ aggregate: { id } }) => [
    send('account', id, { type: 'Withdraw', data: { amount: 1 } }),
    send('note', id, { type: 'Noted', data: {} }),
  ]
  const { definition } = recorder('charge', { result }, defineActivity)
  const note = plain('note', { handle: (_, command) => (code.isBroken ? JSON.parse('') : command) })
  const codeWith = partitions => ({
    partitions,
    aggregates: [account(), note, plain('order', { subject: (_, id) => id, personal: {} })],
    handlers: [definition],
  })
  const old = await world.start('old', codeWith(2))
  for (const id of idsOf(6)) await run(old, 'order', id, 'Placed')
  await world.advance(2000)
  for (const id of idsOf(6)) await run(old, 'account', id, 'Deposit', { amount: 5 })
  await t.rejects(regroupInto(world, 'keyless', old.backup(), codeWith(16)), {
    code: 'INVALID_ARGUMENT',
    message: /activity charge has unfinished work.*--keys/,
  })
  const { node } = await regroup(world, old, 'new', codeWith(16))
  code.isBroken = false
  await world.advance(30_000)
  for (const id of idsOf(6))
    t.strictSame(
      [await stateOf(node, 'account', id), await stateOf(node, 'note', id)],
      [{ balance: 5 }, { Noted: 1 }],
    )
})

for (const [what, change, message] of [
  [
    'an event',
    row => (row.sequence === 1 && row.aggregateId === 't1/o1' ? { ...row, data: '{"a":1}' } : row),
    /events or their order differ/,
  ],
  [
    'the order',
    row => (row.aggregateId === 't1/o1' ? { ...row, stamp: 0 } : row),
    /events or their order differ/,
  ],
  [
    'a position',
    row => ({ ...row, data: row.data.replace(/"handler\/mail":\d+/, '"handler/mail":0') }),
    /handler\/mail has \d+ unfinished entries instead of 0/,
  ],
])
  test(`the second reading notices a change of ${what}`, async (t, world) => {
    const code = { partitions: 4, aggregates: [plain('order')], handlers: [recorder('mail').definition] }
    const old = await world.start('old', code)
    for (const id of idsOf(4)) await run(old, 'order', id, 'Placed')
    await world.advance(1000)
    const wrap = store => ({
      ...store,
      readAggregate: (...args) => store.readAggregate(...args).map(change),
      readPartition(...args) {
        const page = store.readPartition(...args)
        return { ...page, events: page.events.map(change) }
      },
    })
    await t.rejects(regroupInto(world, 'new', old.backup(), { ...code, partitions: 64, wrap }), {
      code: 'INTERNAL',
      message,
    })
  })
