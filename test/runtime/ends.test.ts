// Aggregates that have ended, books that are closed and instances that are finished leave the history, on a node as people run it.
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { NodeApi } from '../../src/api/node-api.ts'
import { after, again, end, send } from '../../src/reaction/actions.ts'
import { defineHandler } from '../../src/reaction/define-handler.ts'
import { defineProcess } from '../../src/reaction/define-process.ts'
import { createNode } from '../../src/runtime/create-node.ts'
import { placesOfQueries } from '../../src/runtime/removal/holders.ts'
import { createPlace } from '../reaction/on-a-node.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'
import { gather } from '../support/gather.ts'
import { startQueryNode } from '../support/query-node.ts'
import { accountKeptFor, orderKeptFor } from './shop.ts'

t.jobs = 6

const rows = (says: string): string => `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'rows', ${says}
  init: db => db.exec('create table if not exists rows (id text, type text)'),
  handle(id, events, { db }) {
    for (const { type } of events)
      if (type === 'glyn.Removed') db.prepare('delete from rows where id = ?').run(id)
      else db.prepare('insert into rows values (?, ?)').run(id, type)
  },
  answer: { all: db => db.prepare("select id || ' ' || type from rows order by 1").pluck().all() },
})
`

const typesOf = async (node: NodeApi, type: string, id: string): Promise<string> =>
  (await node.loadEvents(type, id)).map(event => event.type).join(' ')
const has = (node: NodeApi, type: string, id: string, types: string): Promise<void> =>
  eventually(async () => (await typesOf(node, type, id)) === types, `${type}/${id} has only ${types}`)
const says = (node: NodeApi, pattern: RegExp): Promise<void> =>
  eventually(async () => pattern.test((await node.status()).problems.join('\n')), `status says ${pattern}`)
const notes = (node: NodeApi, pattern: RegExp): Promise<void> =>
  eventually(async () => pattern.test(String((await node.status()).notes)), `status notes ${pattern}`)
const tell = (node: NodeApi, id: string, ...types: readonly string[]): Promise<unknown> =>
  Promise.all(types.map(type => node.execute('order', id, { type, data: {} }, { commandId: type })))

async function rebuilt(node: NodeApi): Promise<unknown> {
  await node.queries.rebuild('rows')
  await eventually(
    async () => (await node.queries.list()).every(({ building, lag }) => building === null && lag === 0),
    'it is built again',
  )
  return await node.query('rows', 'all', {})
}

t.test('what has ended goes when no query needs it, and what has gone on stays', async t => {
  const options = { aggregates: [orderKeptFor('1s')], partitions: 1 }
  const { node, folder } = await startQueryNode(t, { 'rows.ts': rows('') }, options)
  await tell(node, 'open', 'Placed')
  await tell(node, 'returned', 'Placed', 'Delivered', 'Returned')
  await tell(node, 'billed', 'Placed', 'Delivered+Billed')
  await tell(node, 'done', 'Placed', 'Delivered')
  await says(node, /query rows needs all events of order.*needsEnded: false/)
  await eventually(async () => {
    const { state } = await node.loadAggregate('glyn.retention', '1')
    return (state as { ageMs: number }).ageMs > 0
  }, 'their time is over')
  t.equal(await typesOf(node, 'order', 'done'), 'Placed Delivered')

  writeFileSync(join(folder, 'config', 'queries', 'rows.ts'), rows('needsEnded: false,'))
  await has(node, 'order', 'done', 'glyn.Removed')
  await has(node, 'order', 'billed', 'glyn.Removed')
  t.match(await node.loadEvents('order', 'done'), [{ sequence: 3, data: { through: 2, reason: 'ended' } }])
  const left = ['open Placed', 'returned Delivered', 'returned Placed', 'returned Returned']
  t.same(await node.query('rows', 'all', {}), left)
  t.same(await rebuilt(node), left, 'old and new agree')
  await t.rejects(tell(node, 'done', 'Returned'), { code: 'AGGREGATE_ENDED' })
  await t.rejects(tell(node, 'done', 'Placed'), { code: 'OUTCOME_REMOVED' })
  t.same((await node.status()).problems, [])

  t.match(await node.deleteAggregate('order', 'done'), { isDeleted: true })
  t.strictSame(
    (await node.loadEvents('order', 'done')).map(({ data }) => data),
    [{ through: 3 }],
    'it can be deleted, too',
  )
})

t.test('a query needs what has ended unless it says otherwise', async t => {
  const said = { silent: undefined, needs: true, spares: false }
  const host = {
    status: () =>
      Object.keys(said).map(name => ({ name, positions: {}, building: null, parked: 0, held: 0 })),
    reads: () => Object.entries(said).map(([name, needsEnded]) => ({ name, needsEnded })),
  } as never
  t.same(
    (await placesOfQueries(host, 1)).map(({ needsEnded }) => needsEnded),
    [true, true, false],
  )
})

t.test('who is not through holds up one aggregate, and is named', async t => {
  let isBroken = true
  const mail = defineHandler({
    ...({ name: 'mail', startFrom: 'beginning', onError: 'park', attempts: 1 } as const),
    handle({ aggregate }) {
      if (isBroken && aggregate.id === 'unsent') throw new Error('no such address')
    },
  })
  const reminder = defineProcess({
    ...({ name: 'reminder', startFrom: 'beginning', emptyState: {} } as const),
    correlate: ({ type, data }) => (type === 'Promised' ? 'r' : ((data as { about?: string }).about ?? null)),
    react: (_, { type }) => (type === 'Promised' ? [after('1d', again(), { name: 'ask' })] : [end()]),
  })
  const options = { aggregates: [orderKeptFor('0s')], handlers: [mail], processes: [reminder], partitions: 1 }
  const { node } = await startQueryNode(t, {}, options)
  await tell(node, 'unsent', 'Delivered')
  await tell(node, 'promised', 'Promised', 'Delivered')
  await tell(node, 'free', 'Delivered')
  await has(node, 'order', 'free', 'glyn.Removed')
  await says(node, /events of order unsent stay.*handler mail has put events of order\/unsent aside/)
  isBroken = false
  await node.handlers.retryParked('mail', { all: true })
  await has(node, 'order', 'unsent', 'glyn.Removed')
  await notes(node, /events of order promised stay.*process reminder needs an event.*timer ask/)
  await node.execute('order', 'other', { type: 'Kept', data: { about: 'r' } })
  await has(node, 'order', 'promised', 'glyn.Removed')
})

t.test('nothing goes that a backup or an export still has to read', async t => {
  const { node } = await startQueryNode(t, {}, { aggregates: [orderKeptFor('0s')], partitions: 1 })
  await tell(node, 'first', 'Placed')
  const backup = node.backup()[Symbol.asyncIterator]()
  await backup.next()
  const events = node.subscribe({ from: 'start', until: 'now' })[Symbol.asyncIterator]()
  await events.next()
  await tell(node, 'first', 'Delivered')
  await notes(node, /events of order first stay.*a backup is being made.*an export is being made/)
  t.equal(await typesOf(node, 'order', 'first'), 'Placed Delivered glyn.Removed')
  await backup.return?.()
  await events.return?.()
  await has(node, 'order', 'first', 'glyn.Removed')
})

t.test('closed books: what came before goes, what came after stays, and the account goes on', async t => {
  const options = { aggregates: [accountKeptFor('1s', 2)], partitions: 1 }
  const { node } = await startQueryNode(t, { 'rows.ts': rows('needsEnded: false,') }, options)
  const run = (type: string, commandId: string, amount = 0) =>
    node.execute('account', 'a', { type, data: { amount } }, { commandId })
  await run('Deposit', 'old-1', 5)
  await run('Deposit', 'old-2', 7)
  const closing = await run('CloseYear', 'close')
  t.match(closing, { sequence: 4, events: { length: 1, 0: { type: 'Carried', data: { amount: 12 } } } })
  await run('Deposit', 'new', 1)
  t.equal(await typesOf(node, 'account', 'a'), 'Deposited Deposited glyn.Removed Carried Deposited')
  t.match((await node.systemStats()).store.aggregates, [{ type: 'account', aggregates: 1 }])

  await has(node, 'account', 'a', 'glyn.Removed Carried Deposited')
  t.match((await node.systemStats()).store.aggregates, [{ type: 'account', aggregates: 1 }])
  await t.rejects(run('Deposit', 'old-1', 5), { code: 'OUTCOME_REMOVED' })
  t.same(await run('CloseYear', 'close'), { ...closing, replayed: true })
  t.match(await run('Deposit', 'newer', 1), { sequence: 6 })
  t.match(await node.loadAggregate('account', 'a'), { state: { balance: 14 } })
  t.same(await rebuilt(node), ['a Carried', 'a Deposited', 'a Deposited'])
})

t.test('a finished instance goes, and is told nothing afterwards', async t => {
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
  const options = { aggregates: [account], processes: [paying], partitions: 1 }
  const { node } = await startQueryNode(t, {}, options)
  const pay = (id: string, data: object) => node.execute('till', id, { type: 'Pay', data })
  await pay('open', {})
  await pay('refused', { isLast: true })
  await pay('done', {})
  await pay('done', { isLast: true })
  await has(node, 'glyn.process.paying', 'done', 'glyn.Removed')
  await says(node, /events of process paying refused stay.*glyn-node processes refused paying/)
  t.equal(await typesOf(node, 'glyn.process.paying', 'open'), 'Reacted')

  await pay('done', { isLast: true })
  await pay('later', { isLast: true })
  await has(node, 'glyn.process.paying', 'later', 'glyn.Removed')
  const deposits = await gather(
    node.subscribe({ from: 'start', until: 'now', filter: { aggregateTypes: ['account'] } }),
  )
  t.same(
    deposits.map(({ aggregate }) => aggregate.id),
    ['done', 'later'],
    'it has not begun anew',
  )
  t.match((await node.status()).reactions, [{ name: 'paying', timers: 1, lastError: null }])
})

t.test('the example, with days for seconds', async t => {
  const configDirectory = join(directoryOf(t), 'config')
  cpSync(join(import.meta.dirname, '../../examples/retention/config'), configDirectory, { recursive: true })
  const file = join(configDirectory, 'aggregates', 'account.ts')
  writeFileSync(file, readFileSync(file, 'utf8').replace(/'\d+d'/g, "'0s'"))
  const node = await createNode({ topic: 'test', dataDirectory: null, configDirectory, partitions: 1 })
  t.teardown(() => node.close())
  for (const [type, amount] of [['Book', 5], ['Book', 7], ['CloseYear'], ['Book', 1]] as const)
    await node.execute('account', 'a', { type, data: { amount } })
  await node.execute('account', 'b', { type: 'Close', data: {} })
  await has(node, 'account', 'a', 'glyn.Removed BalanceCarried Booked')
  await has(node, 'account', 'b', 'glyn.Removed')
  t.same(await node.query('statement', 'of', { id: 'a' }), [
    { type: 'BalanceCarried', amount: 12 },
    { type: 'Booked', amount: 1 },
  ])
})

t.test('an event that was split ends its aggregate only where one of its parts does', async t => {
  const split = (data: unknown) => [{ type: (data as { now: string }).now, data: {} }]
  const upcast = { Changed: { into: ['Packed', 'Delivered'], split } }
  const aggregates = [{ ...orderKeptFor('0s'), upcast }]
  const place = createPlace(t)
  const before = await place.start({ aggregates: [orderKeptFor('0s')], partitions: 1 })
  for (const now of ['Packed', 'Delivered'])
    await before.execute('order', now, { type: 'Changed', data: { now } })
  await before.close()
  const node = await place.start({ aggregates, partitions: 1 })
  await has(node, 'order', 'Delivered', 'glyn.Removed')
  t.equal(await typesOf(node, 'order', 'Packed'), 'Changed')
})
