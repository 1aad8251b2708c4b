// Retention on one node: ended aggregates, closed books and finished process instances leave the history.

import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { progressOfQueries } from '../../../src/features/retention/member-reports.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { after, again, end, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { accountKeptFor, orderKeptFor, till } from '../../node/shop.ts'
import { gather } from '../../support/gather.ts'
import { viewOver } from '../../support/reader-stubs.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const rows = (needsEnded?: false) =>
  defineQuery({
    name: 'rows',
    ...(needsEnded === undefined ? {} : { needsEnded }),
    init: db => db.exec('create table if not exists rows (id text, type text)'),
    handle(id, events, { db }) {
      for (const { type } of events)
        if (type === 'glyn.Removed') db.prepare('delete from rows where id = ?').run(id)
        else db.prepare('insert into rows values (?, ?)').run(id, type)
    },
    answer: { all: db => db.prepare("select id || ' ' || type from rows order by 1").pluck().all() },
  })

const typesOf = async (node: NodeApi, type: string, id: string): Promise<string> =>
  (await node.loadEvents(type, id)).map(event => event.type).join(' ')
const has = (world: World, node: NodeApi, type: string, id: string, types: string): Promise<void> =>
  world.until(async () => (await typesOf(node, type, id)) === types, `${type}/${id} has only ${types}`)
const says = (world: World, node: NodeApi, pattern: RegExp): Promise<void> =>
  world.until(async () => pattern.test((await node.status()).problems.join('\n')), `status says ${pattern}`)
const notes = (world: World, node: NodeApi, pattern: RegExp): Promise<void> =>
  world.until(async () => pattern.test(String((await node.status()).notes)), `status notes ${pattern}`)
const tell = (node: NodeApi, id: string, ...types: readonly string[]): Promise<unknown> =>
  Promise.all(types.map(type => node.execute('order', id, { type, data: {} }, { commandId: type })))

async function rebuilt(world: World, node: NodeApi): Promise<unknown> {
  await node.queries.rebuild('rows')
  await world.until(
    async () => (await node.queries.list()).every(({ building, lag }) => building === null && lag === 0),
    'it is built again',
  )
  return await node.query('rows', 'all', {})
}

t.test('an ended aggregate is removed once no query needs it, and one that continued stays', t =>
  onVirtualTime(t, async world => {
    const options = { aggregates: [orderKeptFor('1s')], partitions: 1 }
    let node = await world.start('a', { ...options, queries: [rows()] })
    await tell(node, 'open', 'Placed')
    await tell(node, 'returned', 'Placed', 'Delivered', 'Returned')
    await tell(node, 'billed', 'Placed', 'Delivered+Billed')
    await tell(node, 'done', 'Placed', 'Delivered')
    await says(world, node, /query rows needs all events of order.*needsEnded: false/)
    await world.until(async () => {
      const { state } = await node.loadAggregate('glyn.retention', '1')
      return (state as { ageMs: number }).ageMs > 0
    }, 'their time is over')
    t.equal(await typesOf(node, 'order', 'done'), 'Placed Delivered')

    await world.stop('a')
    node = await world.start('a', { ...options, queries: [rows(false)] })
    await has(world, node, 'order', 'done', 'glyn.Removed')
    await has(world, node, 'order', 'billed', 'glyn.Removed')
    t.match(await node.loadEvents('order', 'done'), [{ sequence: 3, data: { through: 2, reason: 'ended' } }])
    const left = ['open Placed', 'returned Delivered', 'returned Placed', 'returned Returned']
    t.same(await node.query('rows', 'all', {}), left)
    t.same(await rebuilt(world, node), left, 'old and new agree')
    await t.rejects(tell(node, 'done', 'Returned'), { code: 'AGGREGATE_ENDED' })
    await t.rejects(tell(node, 'done', 'Placed'), { code: 'OUTCOME_REMOVED' })
    t.same((await node.status()).problems, [])

    t.match(await node.deleteAggregate('order', 'done'), { isDeleted: true })
    t.strictSame(
      (await node.loadEvents('order', 'done')).map(({ data }) => data),
      [{ through: 3 }],
      'it can be deleted, too',
    )
  }),
)

t.test('a query needs ended aggregates by default', async t => {
  const said = { silent: undefined, needs: true, spares: false }
  const host = {
    status: () =>
      Object.keys(said).map(name => ({ name, positions: {}, building: null, parked: 0, held: 0 })),
    reads: () => Object.entries(said).map(([name, needsEnded]) => ({ name, needsEnded })),
  }
  t.same(
    (await progressOfQueries(viewOver({ queries: host }), 1)).map(({ needsEnded }) => needsEnded),
    [true, true, false],
  )
})

t.test('a reader blocks only the aggregate that it has not finished, and is named', t =>
  onVirtualTime(t, async world => {
    let isBroken = true
    const mail = defineHandler({
      ...({ name: 'mail', startFrom: 'beginning', onError: 'park', attempts: 1 } as const),
      handle({ aggregate }) {
        if (isBroken && aggregate.id === 'unsent') throw new Error('no such address')
      },
    })
    const reminder = defineProcess({
      ...({ name: 'reminder', startFrom: 'beginning', emptyState: {} } as const),
      correlate: ({ type, data }) =>
        type === 'Promised' ? 'r' : ((data as { about?: string }).about ?? null),
      react: (_, { type }) => (type === 'Promised' ? [after('1d', again(), { name: 'ask' })] : [end()]),
    })
    const options = {
      aggregates: [orderKeptFor('0s')],
      handlers: [mail],
      processes: [reminder],
      partitions: 1,
    }
    const node = await world.start('a', options)
    await tell(node, 'unsent', 'Delivered')
    await tell(node, 'promised', 'Promised', 'Delivered')
    await tell(node, 'free', 'Delivered')
    await has(world, node, 'order', 'free', 'glyn.Removed')
    await says(world, node, /events of order unsent stay.*handler mail has parked events of order\/unsent: /)
    isBroken = false
    await node.handlers.retryParked('mail', { all: true })
    await has(world, node, 'order', 'unsent', 'glyn.Removed')
    await notes(world, node, /events of order promised stay.*process reminder needs an event.*timer ask/)
    await node.execute('order', 'other', { type: 'Kept', data: { about: 'r' } })
    await has(world, node, 'order', 'promised', 'glyn.Removed')
  }),
)

t.test('a running backup or export blocks the removal', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [orderKeptFor('0s')], partitions: 1 })
    await tell(node, 'first', 'Placed')
    const backup = node.backup()[Symbol.asyncIterator]()
    await backup.next()
    const events = node.subscribe({ from: 'start', until: 'now' })[Symbol.asyncIterator]()
    await events.next()
    await tell(node, 'first', 'Delivered')
    await notes(world, node, /events of order first stay.*a backup is in progress.*an export is in progress/)
    t.equal(await typesOf(node, 'order', 'first'), 'Placed Delivered glyn.Removed')
    await backup.return?.()
    await events.return?.()
    await has(world, node, 'order', 'first', 'glyn.Removed')
  }),
)

t.test('closing the books removes earlier events, and the account continues', t =>
  onVirtualTime(t, async world => {
    const options = { aggregates: [accountKeptFor('1s', 2)], partitions: 1 }
    const node = await world.start('a', { ...options, queries: [rows(false)] })
    const run = (type: string, commandId: string, amount = 0) =>
      node.execute('account', 'a', { type, data: { amount } }, { commandId })
    await run('Deposit', 'old-1', 5)
    await run('Deposit', 'old-2', 7)
    const closing = await run('CloseYear', 'close')
    t.match(closing, { sequence: 4, events: { length: 1, 0: { type: 'Carried', data: { amount: 12 } } } })
    await run('Deposit', 'new', 1)
    t.equal(await typesOf(node, 'account', 'a'), 'Deposited Deposited glyn.Removed Carried Deposited')
    t.match((await node.systemStats()).store.aggregates, [{ type: 'account', aggregates: 1 }])

    await has(world, node, 'account', 'a', 'glyn.Removed Carried Deposited')
    t.match((await node.systemStats()).store.aggregates, [{ type: 'account', aggregates: 1 }])
    await t.rejects(run('Deposit', 'old-1', 5), { code: 'OUTCOME_REMOVED' })
    t.same(await run('CloseYear', 'close'), { ...closing, replayed: true })
    t.match(await run('Deposit', 'newer', 1), { sequence: 6 })
    t.match(await node.loadAggregate('account', 'a'), { state: { balance: 14 } })
    t.same(await rebuilt(world, node), ['a Carried', 'a Deposited', 'a Deposited'])
  }),
)

t.test('a finished process instance is removed and receives no later events', t =>
  onVirtualTime(t, async world => {
    const paying = defineProcess({
      ...({ name: 'paying', startFrom: 'beginning', emptyState: {}, keepFor: '0s' } as const),
      filter: { aggregateTypes: ['till'] },
      correlate: ({ aggregate }) => aggregate.id,
      react: (_, { aggregate: { id }, data }) =>
        (data as { isLast?: true }).isLast
          ? [send('account', id, { type: id === 'refused' ? 'Unknown' : 'Deposit', data: {} }), end()]
          : [after('1d', send('account', id, { type: 'Deposit', data: {} }))],
    })
    const account = { ...accountKeptFor('1d'), commands: { Deposit: undefined } }
    const options = { aggregates: [account, till], processes: [paying], partitions: 1 }
    const node = await world.start('a', options)
    const pay = (id: string, data: object) => node.execute('till', id, { type: 'Pay', data })
    await pay('open', {})
    await pay('refused', { isLast: true })
    await pay('done', {})
    await pay('done', { isLast: true })
    await has(world, node, 'glyn.process.paying', 'done', 'glyn.Removed')
    await says(world, node, /events of process paying refused stay.*glyn-node processes refused paying/)
    t.equal(await typesOf(node, 'glyn.process.paying', 'open'), 'Reacted')

    await pay('done', { isLast: true })
    await pay('later', { isLast: true })
    await has(world, node, 'glyn.process.paying', 'later', 'glyn.Removed')
    const deposits = await gather(
      node.subscribe({ from: 'start', until: 'now', filter: { aggregateTypes: ['account'] } }),
    )
    t.same(
      deposits.map(({ aggregate }) => aggregate.id),
      ['done', 'later'],
      'it has not begun anew',
    )
    t.match((await node.status()).reactions, [{ name: 'paying', timers: 1, lastError: null }])
  }),
)

t.test('a split event ends its aggregate only if one of its parts does', t =>
  onVirtualTime(t, async world => {
    const split = (data: unknown) => [{ type: (data as { now: string }).now, data: {} }]
    const upcast = { Changed: { into: ['Packed', 'Delivered'], split } }
    const aggregates = [{ ...orderKeptFor('0s'), upcast }]
    const before = await world.start('a', { aggregates: [orderKeptFor('0s')], partitions: 1 })
    for (const now of ['Packed', 'Delivered'])
      await before.execute('order', now, { type: 'Changed', data: { now } })
    await world.stop('a')
    const node = await world.start('a', { aggregates, partitions: 1 })
    await has(world, node, 'order', 'Delivered', 'glyn.Removed')
    t.equal(await typesOf(node, 'order', 'Packed'), 'Changed')
  }),
)
