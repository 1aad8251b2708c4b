// What deletion and retention wait for on slow and faulty clusters, and what `status` says about it.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { after, again, defineHandler, defineProcess, defineQuery } from '../../../src/index.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { orderKeptFor } from '../../node/shop.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const aggregates = [orderKeptFor('0s')]
const send = (node: GlynNode, id: string, type: string, data: object = {}) =>
  node.execute('order', id, { type, data })
const isRemoved = async (node: GlynNode, id: string): Promise<boolean> =>
  (await node.loadEvents('order', id))[0]?.type === 'glyn.Removed'

async function startThree(world: World, options: Partial<NodeOptions>): Promise<GlynNode> {
  const first = await world.start('a', options)
  for (const name of ['b', 'c']) await world.start(name, options)
  await world.untilVoters(first, 3)
  return first
}

t.test('a deletion succeeds on three slow nodes, although it takes many round trips', t =>
  onVirtualTime(t, async world => {
    const shipping = defineProcess({
      name: 'shipping',
      startFrom: 'beginning',
      emptyState: {},
      correlate: ({ data }) => (data as { parcel?: string }).parcel ?? null,
      react: () => [],
    })
    const node = await startThree(world, { aggregates, processes: [shipping] })
    await Promise.all(
      Array.from({ length: 400 }, (_, at) => send(node, 'large', 'Packed', { parcel: `p-${at}` })),
    )
    await world.advance(30_000)
    world.network.setFate(() => 120)
    t.match(await node.deleteAggregate('order', 'large', { timeoutMs: 10_000 }), { isDeleted: true })
    for (const one of world.nodes()) t.ok(await isRemoved(one, 'large'))
  }),
)

t.test('a deletion names a member that does not answer', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates })
    await world.start('q', { aggregates, role: 'query' })
    await send(node, 'o-1', 'Placed')
    await world.advance(5000)
    world.network.mute('q', 'a')
    t.match(await node.deleteAggregate('order', 'o-1', { timeoutMs: 4000 }), {
      isDeleted: false,
      waitsFor: [{ text: /start the node, or remove it/, nodes: ['q'] }],
    })
  }),
)

t.test(
  'stuck queries, handlers, processes and consumers block only aggregates with events that they read',
  t =>
    onVirtualTime(t, async world => {
      const renamed = defineAggregate({ ...orderKeptFor('0s'), upcast: { Charged: { to: 'Paid' } } })
      const filter = { eventTypes: ['Paid'] }
      const common = { filter, startFrom: 'beginning' } as const
      const fail = (): never => {
        throw new Error('the provider is down')
      }
      const before = await world.start('a', { aggregates, partitions: 1 })
      await send(before, 'paid', 'Paid')
      await send(before, 'charged', 'Charged')
      await world.stop('a')
      const node = await world.start('a', {
        aggregates: [renamed],
        partitions: 1,
        queries: [
          defineQuery({ name: 'revenue', filter, needsEnded: false, init() {}, handle: fail, answer: {} }),
        ],
        handlers: [defineHandler({ ...common, name: 'mail', handle: fail })],
        processes: [
          defineProcess({
            ...common,
            name: 'refund',
            onError: 'retry',
            emptyState: {},
            correlate: fail,
            react: () => [],
          }),
        ],
      })
      await node.consumers.create('billing', { filter, from: 'start' })
      await node.consumers.create('ledger', { filter, from: 'start', order: 'cluster' })
      await send(node, 'placed', 'Placed')
      await send(node, 'delivered', 'Delivered')

      t.match(await node.deleteAggregate('order', 'placed'), { isDeleted: true })
      await world.until(() => isRemoved(node, 'delivered'), 'retention has removed the order')
      for (const id of ['paid', 'charged']) {
        const { waitsFor } = await node.deleteAggregate('order', id)
        t.same(waitsFor.map(({ text }) => text.split(' ', 2).join(' ')).sort(), [
          'consumer billing',
          'consumer ledger',
          'handler mail',
          'process refund',
          'query revenue',
        ])
      }
    }),
)

t.test('retention that waits for a timer is a note, and does not hide a handler that fails', t =>
  onVirtualTime(t, async world => {
    const reminder = defineProcess({
      name: 'reminder',
      startFrom: 'beginning',
      emptyState: {},
      correlate: ({ type }) => (type === 'Promised' ? 'r' : null),
      react: () => [after('30d', again(), { name: 'ask' })],
    })
    const mail = defineHandler({
      name: 'mail',
      startFrom: 'beginning',
      onError: 'park',
      attempts: 1,
      handle({ aggregate }) {
        if (aggregate.id === 'unsent') throw new Error('no such address')
      },
    })
    const node = await world.start('a', {
      aggregates,
      processes: [reminder],
      handlers: [mail],
      partitions: 1,
    })
    await send(node, 'promised', 'Promised+Delivered')
    for (const waitMs of [20_000, 660_000]) {
      await world.advance(waitMs)
      const { problems, notes } = await node.status()
      t.same(problems, [])
      t.match(notes?.join('\n'), /order promised stay.*timer ask/)
    }
    await send(node, 'unsent', 'Delivered')
    await world.advance(20_000)
    t.match((await node.status()).problems.join('\n'), /order unsent stay.*handler mail/)
  }),
)

t.test('retention that waits for the next round of the archive is not reported, but a long outage is', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, archive: 's3://archive', partitions: 1 })
    const reported = async () => (await node.status()).problems.filter(text => text.includes('have expired'))
    await world.advance(15_000)
    await send(node, 'first', 'Delivered')
    const seen = new Set<string>()
    await world.until(async () => {
      for (const text of await reported()) seen.add(text)
      return await isRemoved(node, 'first')
    }, 'retention has removed the order')
    t.same([...seen], [])

    world.bucket('s3://archive').fault = () => 'hang'
    await send(node, 'second', 'Delivered')
    await world.advance(180_000)
    t.match(await reported(), [/order second stay.*the archive does not have entry/])
  }),
)
