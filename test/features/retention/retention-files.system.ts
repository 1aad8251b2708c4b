// Retention with real query and process files, which appear, change, fail to load or disappear while events wait for removal.

import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { orderKeptFor, tryToDelete } from '../../node/shop.ts'
import { createPlace } from '../../readers/reactions/on-a-node.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { startingWith } from '../../support/starting-with.ts'

t.jobs = 4

const typesOf = async (node: NodeApi, type: string, id: string): Promise<string> =>
  (await node.loadEvents(type, id)).map(event => event.type).join(' ')
const tell = (node: NodeApi, type: string, id: string, command: string) =>
  node.execute(type, id, { type: command, data: {} })

/** What `status` says of the aggregate, once it knows why its events stay, or the first of them is gone. */
async function whyItStays(
  node: NodeApi,
  type: string,
  id: string,
  list: 'problems' | 'notes' = 'problems',
): Promise<string> {
  let text: string | undefined
  await eventually(async () => {
    text = (await node.status())[list]?.find(one => one.includes(`events of ${type} ${id} stay`))
    if (text !== undefined) return !text.includes('not known yet')
    return (await typesOf(node, type, id)).startsWith('glyn.Removed')
  }, 'it is held up, or gone')
  return text ?? 'they are gone'
}

const revenue = (filter: string, handle = ''): string => `
import { defineQuery } from 'glyn-node'
export default defineQuery({ name: 'revenue', filter: { aggregateTypes: [${filter}] }, handle() { ${handle} } })
`

/** A start waits only three seconds for queries. */
const loaded = (node: NodeApi): Promise<void> =>
  eventually(async () => (await node.queries.list())[0]?.state === 'running', 'the query has loaded')

t.test('a query whose file is gone keeps what has ended, for as long as its read model is kept', async t => {
  const place = createPlace(t)
  place.write({ 'queries/revenue.ts': revenue("'order'") })
  const node = await place.start({ aggregates: [orderKeptFor('0s')], partitions: 1 })
  await loaded(node)
  await tell(node, 'order', 'o2', 'Placed')
  rmSync(join(place.folder, 'config', 'queries', 'revenue.ts'))
  // A query that still runs would handle the end of the order, and the order would then be removed.
  await eventually(async () => (await node.queries.list()).length === 0, 'the query has stopped')
  await tell(node, 'order', 'o1', 'Delivered')
  t.match(await whyItStays(node, 'order', 'o1', 'notes'), /a query whose file was deleted.*revenue\.db/)
  t.match(await node.deleteAggregate('order', 'o2'), {
    isDeleted: true,
  })
  rmSync(join(place.folder, 'data', 'queries', 'revenue.db'))
  await eventually(async () => (await typesOf(node, 'order', 'o1')) === 'glyn.Removed', 'they go')
})

t.test('the next version of a query keeps the events of a type that only it reads', async t => {
  const place = createPlace(t)
  place.write({ 'queries/revenue.ts': revenue("'account'") })
  const node = await place.start({ aggregates: [orderKeptFor('0s')], partitions: 1 })
  await loaded(node)
  await tell(node, 'order', 'o1', 'Placed')
  const failing = revenue("'account', 'order'", "throw new Error('no price')")
  place.write({ 'queries/revenue.ts': failing.replace('handle()', "onError: 'retry', handle()") })
  await eventually(() => place.lines.some(({ message }) => /no price/.test(message)), 'it is at the order')
  await tell(node, 'order', 'o1', 'Delivered')
  t.match(await whyItStays(node, 'order', 'o1'), /query revenue has not handled.*next version/)
})

const billing = `
import { defineProcess } from 'glyn-node'
export default defineProcess({ name: 'billing', startFrom: 'beginning', emptyState: {}, correlate: () => 'all', react: () => [] })
`

t.test('the file of a process that has never loaded holds up everything, until it loads', async t => {
  const place = createPlace(t)
  place.write({ 'processes/billing.ts': `${billing}throw new Error('no price list')` })
  const node = await place.start({ aggregates: [orderKeptFor('0s')], partitions: 1, reload: true })
  await tell(node, 'order', 'o1', 'Delivered')
  await tell(node, 'order', 'o2', 'Placed')
  t.match(await tryToDelete(node, 'order', 'o2'), {
    isDeleted: false,
    waitsFor: [{ text: /billing\.ts has not loaded/ }],
  })
  t.match(await whyItStays(node, 'order', 'o1'), /billing\.ts has not loaded/)
  place.write({ 'processes/billing.ts': billing })
  await eventually(async () => (await typesOf(node, 'order', 'o1')) === 'glyn.Removed', 'they go')
  // The reaction to the removal may follow.
  t.match(
    await node.loadEvents('glyn.process.billing', 'all'),
    startingWith({ data: { input: { id: 'order/o1/1' } } }, { data: { input: { id: 'order/o2/1' } } }),
    'it was told of both',
  )
})

t.test('the retention example works with its periods set to zero', async t => {
  const configDirectory = join(directoryOf(t), 'config')
  cpSync(join(import.meta.dirname, '../../../examples/retention/config'), configDirectory, {
    recursive: true,
  })
  const file = join(configDirectory, 'aggregates', 'account.ts')
  writeFileSync(file, readFileSync(file, 'utf8').replace(/'\d+d'/g, "'0s'"))
  const node = await createNode({ topic: 'test', dataDirectory: null, configDirectory, partitions: 1 })
  t.teardown(() => node.close())
  for (const [type, amount] of [['Book', 5], ['Book', 7], ['CloseYear'], ['Book', 1]] as const)
    await node.execute('account', 'a', { type, data: { amount } })
  await node.execute('account', 'b', { type: 'Close', data: {} })
  await eventually(
    async () => (await typesOf(node, 'account', 'a')) === 'glyn.Removed BalanceCarried Booked',
    'the closed year is removed',
  )
  await eventually(
    async () => (await typesOf(node, 'account', 'b')) === 'glyn.Removed',
    'the closed account is removed',
  )
  t.same(await node.query('statement', 'of', { id: 'a' }, { after: 'now' }), [
    { type: 'BalanceCarried', amount: 12 },
    { type: 'Booked', amount: 1 },
  ])
})
