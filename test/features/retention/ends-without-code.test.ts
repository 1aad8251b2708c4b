// A reader whose code is gone may return, so it still blocks the removal of the events that it needs, and is named.

import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { after, again } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import type { Reacted } from '../../../src/readers/process/process-aggregate.ts'
import { accountKeptFor, orderKeptFor } from '../../node/shop.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const typesOf = async (node: NodeApi, type: string, id: string): Promise<string> =>
  (await node.loadEvents(type, id)).map(event => event.type).join(' ')
const tell = (node: NodeApi, type: string, id: string, command: string) =>
  node.execute(type, id, { type: command, data: {} })
const caughtUp = (world: World, node: NodeApi): Promise<void> =>
  world.until(async () => (await node.status()).reactions.every(({ lag }) => lag === 0), 'all is handled')

/** What `status` says of the aggregate, once it knows why its events stay, or the first of them is gone. */
async function whyItStays(world: World, node: NodeApi, type: string, id: string): Promise<string> {
  let text: string | undefined
  await world.until(async () => {
    text = (await node.status()).problems.find(one => one.includes(`events of ${type} ${id} stay`))
    if (text !== undefined) return !text.includes('not known yet')
    return (await typesOf(node, type, id)).startsWith('glyn.Removed')
  }, 'it is held up, or gone')
  return text ?? 'they are gone'
}

t.test('a process without code keeps the events that its timers need', t =>
  onVirtualTime(t, async world => {
    const reminder = defineProcess({
      ...({ name: 'reminder', startFrom: 'beginning', emptyState: {} } as const),
      filter: { aggregateTypes: ['account'] },
      correlate: ({ aggregate }) => aggregate.id,
      react: (_, { type }) => (type === 'Deposited' ? [after('1d', again(), { name: 'ask' })] : []),
    })
    const first = await world.start('a', { aggregates: [accountKeptFor('1d')], processes: [reminder] })
    for (const command of ['Deposit', 'CloseYear']) await tell(first, 'account', 'a', command)
    await world.until(async () => (await first.status()).reactions[0]?.timers === 1, 'the timer is set')
    await caughtUp(world, first)
    await world.stop('a')

    const node = await world.start('a', { aggregates: [accountKeptFor('0s')] })
    t.match(
      await whyItStays(world, node, 'account', 'a'),
      /process reminder has no file on this node.*left-behind/,
    )
    await node.leftBehind.drop('process', 'reminder')
    await world.until(async () => (await typesOf(node, 'account', 'a')) === 'glyn.Removed Carried', 'they go')
  }),
)

t.test('a process without code blocks the deletion of an event that waits in an instance', t =>
  onVirtualTime(t, async world => {
    const billing = defineProcess({
      ...({ name: 'billing', startFrom: 'beginning', emptyState: {}, attempts: 1 } as const),
      correlate: () => 'all',
      react() {
        throw new Error('no price')
      },
    })
    const aggregates = [orderKeptFor('1d')]
    const first = await world.start('a', { aggregates, processes: [billing] })
    await tell(first, 'order', 'o1', 'Placed')
    await world.until(async () => (await first.processes.refused('billing')).length === 1, 'it waits')
    await caughtUp(world, first)
    await world.stop('a')

    const node = await world.start('a', { aggregates })
    t.match(await node.deleteAggregate('order', 'o1'), {
      isDeleted: false,
      waitsFor: [{ text: /process billing has no file on this node/ }],
    })
  }),
)

const mailing = (name: string, fails: boolean) =>
  defineHandler({
    ...({ name, onError: 'park', attempts: 1 } as const),
    handle({ aggregate }) {
      if (fails && aggregate.id === 'unsent') throw new Error('no such address')
    },
  })

/** `letters` has taken over from `mail`, which had put an event of the order `unsent` aside. */
async function handOver(world: World, { fails }: { readonly fails: boolean }) {
  const aggregates = [orderKeptFor('1d')]
  const first = await world.start('a', { aggregates, handlers: [mailing('mail', true)] })
  await caughtUp(world, first)
  await tell(first, 'order', 'unsent', 'Placed')
  await world.until(async () => (await first.handlers.parked('mail')).length === 1, 'it is put aside')
  await world.stop('a')
  const node = await world.start('a', { aggregates, handlers: [mailing('letters', fails)] })
  await caughtUp(world, node)
  await node.leftBehind.handOver('handler', 'mail', { to: 'letters' })
  return node
}

t.test('a handler that has finished the work handed over to it blocks nothing', t =>
  onVirtualTime(t, async world => {
    const node = await handOver(world, { fails: false })
    await tell(node, 'order', 'later', 'Placed')
    t.match(await node.deleteAggregate('order', 'later', { timeoutMs: 60_000 }), { isDeleted: true })
  }),
)

t.test('unfinished work that was handed over blocks a deletion after the new handler is gone', t =>
  onVirtualTime(t, async world => {
    const before = await handOver(world, { fails: true })
    await world.until(
      async () => (await before.handlers.parked('letters'))[0]?.attempts === 2,
      'it fails, too',
    )
    await world.stop('a')
    const node = await world.start('a', { aggregates: [orderKeptFor('1d')] })
    t.match(await node.deleteAggregate('order', 'unsent'), {
      isDeleted: false,
      waitsFor: [{ text: /handler letters has no file on this node/ }],
    })
  }),
)

t.test('an aggregate that ended before its type lost `ends` keeps its events, and is named', t =>
  onVirtualTime(t, async world => {
    const { ends: _, ...endless } = orderKeptFor('0s')
    const first = await world.start('a', { aggregates: [orderKeptFor('0s')], partitions: 1 })
    const ends = async (id: string, types: string): Promise<void> => {
      await tell(first, 'order', id, 'Delivered')
      await world.until(async () => (await typesOf(first, 'order', id)) === types, `${id} has ${types}`)
    }
    await ends('gone', 'glyn.Removed')
    const backup = first.backup()[Symbol.asyncIterator]()
    await backup.next()
    await Promise.all(['o1', 'o2'].map(id => ends(id, 'Delivered glyn.Removed')))
    await world.stop('a')

    const node = await world.start('a', { aggregates: [endless], partitions: 1 })
    t.match(
      await whyItStays(world, node, 'order', 'o1'),
      /no longer declares ends.*glyn-node delete order o1/,
    )
    await t.rejects(tell(node, 'order', 'o1', 'Returned'), { code: 'AGGREGATE_ENDED' })
    t.match(await node.deleteAggregate('order', 'o1'), { isDeleted: true })
    t.match(await whyItStays(world, node, 'order', 'o2'), /no longer declares ends/)
    await world.stop('a')

    const back = await world.start('a', { aggregates: [orderKeptFor('0s')], partitions: 1 })
    await world.until(
      async () => (await typesOf(back, 'order', 'o2')) === 'glyn.Removed',
      'it goes after all',
    )
  }),
)

t.test('a timer logs that it does nothing because its event was deleted', t =>
  onVirtualTime(t, async world => {
    const reminder = defineProcess({
      ...({ name: 'reminder', startFrom: 'beginning', emptyState: {} } as const),
      correlate: ({ aggregate }) => aggregate.id,
      react: (_, { type }) => (type === 'Placed' ? [after('10s', again(), { name: 'ask' })] : []),
    })
    const node = await world.start('a', { aggregates: [orderKeptFor('1d')], processes: [reminder] })
    await tell(node, 'order', 'o1', 'Placed')
    t.match(await node.deleteAggregate('order', 'o1'), { isDeleted: true })
    await world.until(async () => {
      const steps = await node.loadEvents('glyn.process.reminder', 'o1')
      return steps.some(({ data }) => (data as Reacted).input.type === 'timer')
    }, 'it has fired')
    t.match(world.logs.join('\n'), /timer ask of o1 .*order\/o1\/1 was removed/)
  }),
)
