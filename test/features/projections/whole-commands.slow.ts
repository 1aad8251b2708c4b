// A projection commits all the entries of a command that has changed several aggregates, or none.
import t from 'tap'
import { account, give } from '../../readers/query/transfers.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { catchUp, createMemoryDatabase, startInstance } from './memory-database.ts'

const others = (count: number) => Array.from({ length: count }, (_, at) => `g/${at}`)

for (const order of [undefined, 'partition'] as const)
  t.test(`with the order ${order ?? 'causal'}, no page divides a command, live or in a rebuild`, t =>
    onVirtualTime(t, async world => {
      const node = await world.start('a', { aggregates: [account], partitions: 2 })
      const live = createMemoryDatabase()
      const instance = startInstance(node, live, { name: 'live', order, max: 100 })
      await world.advance(500)
      // Each exceeds a page of a subscription.
      await Promise.all([1, 2, 3].map(() => node.execute('account', 'g/a', give(others(60), 5))))
      await world.advance(2000)
      await instance.stop()
      const sizesIn = database => database.tables.batches.map(events => events.length)
      t.strictSame(sizesIn(live), [301, 301, 301])
      for (const [name, options, sizes] of [
        ['single', { max: 1 }, [301, 301, 301]],
        ['larger', { max: 700 }, [602, 301]],
        ['filtered', { max: 1, filter: { eventTypes: ['Took'] } }, [300, 300, 300]],
      ] as const) {
        const database = createMemoryDatabase()
        await catchUp(node, database, { name, order, ...options })
        t.strictSame(sizesIn(database), sizes, name)
      }
    }),
  )

t.test('a failing entry hides its command, which status names', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [account], partitions: 1 })
    await node.execute('account', 'g/a', give(['g/b']))
    await node.execute('account', 'g/a', give(['g/b', 'g/c']), { commandId: 'second' })
    await node.execute('account', 'g/a', give(['g/b']))
    const database = createMemoryDatabase()
    const instance = startInstance(node, database, {
      handle(events, tables) {
        if (events.some(({ aggregate }) => aggregate.id === 'g/c')) throw new Error('broken')
        tables.batches.push(events)
      },
    })
    await world.advance(10_000)
    t.strictSame([database.events().length, database.cents()], [2, 0])
    t.match((await node.status()).problems, [/and 2 more, command second/])
    t.ok(instance.errors.length < 15, `it backs off: ${instance.errors.length} attempts`)
    await instance.stop()
  }),
)

t.test('a client before 0.11.0 gets whole commands, but can still narrow a failure down to one entry', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [account], partitions: 1 })
    for (let count = 0; count < 2; count += 1) await node.execute('account', 'g/a', give(['g/b', 'g/c'], 2))
    const state = { filter: {}, progress: [] }
    await node.projections.open('revenue', state)
    const sizeWith = async (max: number) =>
      (await node.projections.read('revenue', state, { max })).events.length
    t.strictSame([await sizeWith(1000), await sizeWith(8), await sizeWith(3)], [10, 5, 2])
    await t.rejects(node.projections.read('revenue', state, { wholeCommands: 1 }), {
      code: 'INVALID_ARGUMENT',
    })
  }),
)
