// What readers cost at two sizes of the history. The tests count rows, so they notice a cost that starts to grow.
import t from 'tap'
import { after, defineHandler, defineProcess, defineQuery, end, send } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, countReads, happen } from './aged-shop.ts'

t.setTimeout(120_000)

const processOf = (name: string, eventType: string, options = {}) =>
  defineProcess({
    name,
    filter: { aggregateTypes: ['order'], eventTypes: [eventType] },
    correlate: event => event.aggregate.id,
    emptyState: {},
    react: () => [end()],
    ...options,
  })

async function deploy(world, options = {}) {
  if (world.nodes().length > 0) await world.stop('a')
  return await world.start('a', { aggregates, partitions: 4, ...options })
}

const caughtUp = (world, node) =>
  world.until(
    async () => (await node.status()).reactions.every(one => one.state === 'running' && one.lag === 0),
    'the reactions have caught up',
  )

t.test('neither unwanted events nor the rows of one turn grow with the history', t =>
  onVirtualTime(t, async world => {
    const counts = countReads(world, 'a')
    let node = await deploy(world)
    await happen(node, ['order', 'Placed'], 10)
    await happen(node, ['customer', 'Registered'], 10)
    let stored = 0
    for (const size of [900, 2700]) {
      await happen(node, ['customer', 'Moved'], size - stored, 40)
      stored = size
      async function costOf(options) {
        node = await deploy(world)
        await world.advance(1000)
        counts.reset()
        node = await deploy(world, options)
        await world.advance(1000)
        await caughtUp(world, node)
        return counts
      }
      let handled = 0
      const handlerOf = (name: string, eventType: string, options = {}) =>
        defineHandler({
          name: `${name}-${size}`,
          startFrom: 'beginning',
          filter: { eventTypes: [eventType] },
          handle() {
            handled += 1
          },
          ...options,
        })

      const { rows, encrypted } = await costOf({})
      t.has(
        await costOf({ processes: [processOf(`now-${size}`, 'Placed')] }),
        { rows, encrypted },
        'a process from now',
      )
      const narrow = [
        handlerOf('ordered', 'Registered'),
        handlerOf('concurrent', 'Placed', { concurrency: 4 }),
      ]
      t.has(
        await costOf({ handlers: narrow }),
        { rows: rows + 20, encrypted: encrypted + 10 },
        'two handlers',
      )
      t.equal(handled, 20)

      const { rowsPerTurn } = await costOf({
        handlers: ['x', 'y', 'z'].map(name => handlerOf(name, 'Moved')),
      })
      t.equal(handled, 20 + 3 * size)
      t.ok(rowsPerTurn <= 1600, `handlers read ${rowsPerTurn} rows in one turn`)

      counts.reset()
      await Promise.all([
        node.story('order/order-0'),
        ...['p', 'q', 'r', 's', 't'].map(id => node.find(`no-${id}`)),
      ])
      t.ok(counts.rows >= 5 * size, 'five searches scan the whole history')
      t.ok(counts.rowsPerTurn <= 3200, `they read ${counts.rowsPerTurn} rows in one turn`)
    }
  }),
)

t.test('a listing reads one step of an ended instance, however many it has', t =>
  onVirtualTime(t, async world => {
    const counts = countReads(world, 'a')
    const react = (_, { type }) => (type === 'Paid' ? [end()] : [])
    const node = await deploy(world, {
      processes: [processOf('p', '', { filter: { aggregateTypes: ['order'] }, react })],
    })
    await happen(node, ['order', 'Noted'], 100, 10)
    await happen(node, ['order', 'Paid'], 300)
    await caughtUp(world, node)
    counts.reset()
    t.has(await node.processes.countInstances('p'), { ended: 300, next: null })
    t.equal(counts.steps, 300)
  }),
)

t.test(
  'a process manager works off its backlog a few commands at a time beside a client, and faster alone',
  t =>
    onVirtualTime(t, async world => {
      await happen(await deploy(world), ['order', 'Placed'], 900)
      await world.stop('a')
      const disk = world.diskOf('a')
      const write = batch => world.advance(5).then(() => disk.store.write(batch))
      world.setDisk('a', { ...disk, store: { ...disk.store, write } })

      async function mostPending(name: string, meanwhile: (node) => Promise<unknown>) {
        let reacted = 0
        let most = 0
        function react() {
          reacted += 1
          return [end()]
        }
        const node = await deploy(world, {
          processes: [processOf(name, 'Placed', { startFrom: 'beginning', react })],
        })
        const isDone = async () => {
          await meanwhile(node)
          await world.advance(1)
          most = Math.max(most, world.partsOf('a').host.pendingCount())
          return reacted >= 900
        }
        await world.until(isDone, 'all orders have arrived', { everyMs: 1 })
        return most
      }
      const beside = await mostPending('beside', node => happen(node, ['order', 'Noted'], 1))
      t.ok(beside <= 20, `${beside} commands beside a client`)
      const alone = await mostPending('alone', async () => {})
      t.ok(alone >= 100, `${alone} commands alone`)
    }),
)

t.test('a backup gives way to commands, and timers fire on time during it', t =>
  onVirtualTime(t, async world => {
    const react = (_, { aggregate }) => [
      after('1s', send('order', aggregate.id, { type: 'Expired', data: {} })),
    ]
    const node = await deploy(world, { processes: [processOf('p', 'Placed', { react, rejected: () => [] })] })
    await happen(node, ['order', 'Placed'], 1)
    await happen(node, ['customer', 'Moved'], 40)
    const pages = t.capture(world.partsOf('a').readBudget, 'nextPage', world.partsOf('a').readBudget.nextPage)
    for await (const _ of node.backup()) await world.advance(500)
    t.ok(pages().length >= 4, 'it asks the budget for the pages of each partition')
    const [placed, expired] = (await node.loadEvents('order', 'order-0')).map(({ time }) => Date.parse(time))
    t.ok(expired - placed < 1200, `the timer fired after ${expired - placed} ms`)
    t.ok(world.clock.wallTime() - expired > 1000, 'long before the backup ended')
  }),
)

t.test('subscriptions, consumers and queries read old events within the budget', t =>
  onVirtualTime(t, async world => {
    const query = defineQuery({ name: 'all', init() {}, handle() {}, answer: { get: () => 1 } })
    const node = await deploy(world, { partitions: 1, queries: [query] })
    await happen(node, ['order', 'Noted'], 300, 10)
    const { readBudget } = world.partsOf('a')
    const pages = t.capture(readBudget, 'nextPage', readBudget.nextPage)
    const urgencies = () => [...new Set(pages().map(({ args }) => args[0]))]

    const events = await Array.fromAsync(node.subscribe({ from: 'start', until: await node.heads() }))
    t.equal(events.length, 300)
    t.strictSame(urgencies(), ['background'])
    await node.consumers.create('all', { from: 'start' })
    await node.consumers.pull('all')
    t.strictSame(urgencies(), ['awaited'])
    await node.queries.rebuild('all')
    await world.advance(1000)
    t.strictSame(urgencies(), ['awaited'])
  }),
)
