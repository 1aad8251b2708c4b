// Files come and go while events wait for their removal: who may come back holds it up, and is named.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { NodeApi } from '../../src/api/node-api.ts'
import { after, again } from '../../src/reaction/actions.ts'
import { defineHandler } from '../../src/reaction/define-handler.ts'
import { defineProcess } from '../../src/reaction/define-process.ts'
import type { Reacted } from '../../src/reaction/process-aggregate.ts'
import { createPlace, type Place } from '../reaction/on-a-node.ts'
import { eventually } from '../support/eventually.ts'
import { accountKeptFor, orderKeptFor, tryToDelete } from './shop.ts'

t.jobs = 4

const typesOf = async (node: NodeApi, type: string, id: string): Promise<string> =>
  (await node.loadEvents(type, id)).map(event => event.type).join(' ')
const tell = (node: NodeApi, type: string, id: string, command: string) =>
  node.execute(type, id, { type: command, data: {} })
const caughtUp = (node: NodeApi): Promise<void> =>
  eventually(async () => (await node.status()).reactions.every(({ lag }) => lag === 0), 'all is handled')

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

t.test('a process whose file is gone keeps the events of its timers', async t => {
  const reminder = defineProcess({
    ...({ name: 'reminder', startFrom: 'beginning', emptyState: {} } as const),
    filter: { aggregateTypes: ['account'] },
    correlate: ({ aggregate }) => aggregate.id,
    react: (_, { type }) => (type === 'Deposited' ? [after('1d', again(), { name: 'ask' })] : []),
  })
  const place = createPlace(t)
  const first = await place.start({ aggregates: [accountKeptFor('1d')], processes: [reminder] })
  for (const command of ['Deposit', 'CloseYear']) await tell(first, 'account', 'a', command)
  await eventually(async () => (await first.status()).reactions[0]?.timers === 1, 'the timer is set')
  await caughtUp(first)
  await first.close()

  const node = await place.start({ aggregates: [accountKeptFor('0s')] })
  t.match(await whyItStays(node, 'account', 'a'), /process reminder has no file on this node.*left-behind/)
  await node.leftBehind.drop('process', 'reminder')
  await eventually(async () => (await typesOf(node, 'account', 'a')) === 'glyn.Removed Carried', 'they go')
})

t.test('nor is an event deleted that waits in one of its instances', async t => {
  const billing = defineProcess({
    ...({ name: 'billing', startFrom: 'beginning', emptyState: {}, attempts: 1 } as const),
    correlate: () => 'all',
    react() {
      throw new Error('no price')
    },
  })
  const place = createPlace(t)
  const aggregates = [orderKeptFor('1d')]
  const first = await place.start({ aggregates, processes: [billing] })
  await tell(first, 'order', 'o1', 'Placed')
  await eventually(async () => (await first.processes.refused('billing')).length === 1, 'it waits')
  await caughtUp(first)
  await first.close()

  const node = await place.start({ aggregates })
  t.match(await tryToDelete(node, 'order', 'o1'), {
    isDeleted: false,
    waitsFor: [{ text: /process billing has no file on this node/ }],
  })
})

const mailing = (name: string, fails: boolean) =>
  defineHandler({
    ...({ name, onError: 'park', attempts: 1 } as const),
    handle({ aggregate }) {
      if (fails && aggregate.id === 'unsent') throw new Error('no such address')
    },
  })

/** `letters` has taken over from `mail`, which had put an event of the order `unsent` aside. */
async function handOver(place: Place, { fails }: { readonly fails: boolean }) {
  const aggregates = [orderKeptFor('1d')]
  const first = await place.start({ aggregates, handlers: [mailing('mail', true)] })
  await caughtUp(first)
  await tell(first, 'order', 'unsent', 'Placed')
  await eventually(async () => (await first.handlers.parked('mail')).length === 1, 'it is put aside')
  await first.close()
  const node = await place.start({ aggregates, handlers: [mailing('letters', fails)] })
  await caughtUp(node)
  await node.leftBehind.handOver('handler', 'mail', { to: 'letters' })
  return node
}

t.test('a handler that has done what another one left holds up nothing', async t => {
  const node = await handOver(createPlace(t), { fails: false })
  await tell(node, 'order', 'later', 'Placed')
  t.match(await node.deleteAggregate('order', 'later', { timeoutMs: 60_000 }), { isDeleted: true })
})

t.test('what it has not done of that stays when its own file goes', async t => {
  const place = createPlace(t)
  const before = await handOver(place, { fails: true })
  await eventually(async () => (await before.handlers.parked('letters'))[0]?.attempts === 2, 'it fails, too')
  await before.close()
  const node = await place.start({ aggregates: [orderKeptFor('1d')] })
  t.match(await tryToDelete(node, 'order', 'unsent'), {
    isDeleted: false,
    waitsFor: [{ text: /handler letters has no file on this node/ }],
  })
})

t.test('an aggregate that was closed before its type lost `ends` keeps its events, and is named', async t => {
  const { ends: _, ...endless } = orderKeptFor('0s')
  const place = createPlace(t)
  const first = await place.start({ aggregates: [orderKeptFor('0s')], partitions: 1 })
  const ends = async (id: string, types: string): Promise<void> => {
    await tell(first, 'order', id, 'Delivered')
    await eventually(async () => (await typesOf(first, 'order', id)) === types, `${id} has ${types}`)
  }
  await ends('gone', 'glyn.Removed')
  const backup = first.backup()[Symbol.asyncIterator]()
  await backup.next()
  await Promise.all(['o1', 'o2'].map(id => ends(id, 'Delivered glyn.Removed')))
  await first.close()

  const node = await place.start({ aggregates: [endless], partitions: 1 })
  t.match(await whyItStays(node, 'order', 'o1'), /no longer says ends.*glyn-node delete order o1/)
  await t.rejects(tell(node, 'order', 'o1', 'Returned'), { code: 'AGGREGATE_ENDED' })
  t.match(await node.deleteAggregate('order', 'o1'), { isDeleted: true })
  t.match(await whyItStays(node, 'order', 'o2'), /no longer says ends/)
  await node.close()

  const back = await place.start({ aggregates: [orderKeptFor('0s')], partitions: 1 })
  await eventually(async () => (await typesOf(back, 'order', 'o2')) === 'glyn.Removed', 'it goes after all')
})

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
  await tell(node, 'order', 'o1', 'Delivered')
  await tell(node, 'order', 'o2', 'Placed')
  rmSync(join(place.folder, 'config', 'queries', 'revenue.ts'))
  t.match(await whyItStays(node, 'order', 'o1', 'notes'), /a query whose file is gone.*revenue\.db/)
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

t.test('a timer that would ask again with a deleted event says that it does nothing', async t => {
  const reminder = defineProcess({
    ...({ name: 'reminder', startFrom: 'beginning', emptyState: {} } as const),
    correlate: ({ aggregate }) => aggregate.id,
    react: (_, { type }) => (type === 'Placed' ? [after('10s', again(), { name: 'ask' })] : []),
  })
  const place = createPlace(t)
  const node = await place.start({ aggregates: [orderKeptFor('1d')], processes: [reminder] })
  await tell(node, 'order', 'o1', 'Placed')
  t.match(await node.deleteAggregate('order', 'o1'), { isDeleted: true })
  await eventually(async () => {
    const steps = await node.loadEvents('glyn.process.reminder', 'o1')
    return steps.some(({ data }) => (data as Reacted).input.type === 'timer')
  }, 'it has fired')
  t.match(place.lines.map(({ message }) => message).join('\n'), /timer ask of o1 .*order\/o1\/1 is removed/)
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
  t.match(await node.loadEvents('glyn.process.billing', 'all'), [{}, {}], 'it was told of both')
})
