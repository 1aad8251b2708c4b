// Placed queries together with other features: a custom store, the global order and a restore.
import t from 'tap'
import { sharedMemoryStore } from '../../../src/store/memory/shared-memory-store.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, reader } from '../live-queries/totals.ts'
import { placedCluster } from './placed-cluster.ts'

const variants = {
  'on a custom store': () => ({ fields: {}, options: { store: sharedMemoryStore() } }),
  'in the global order': () => ({ fields: { order: 'cluster' }, options: { replaceAfterMs: 20_000 } }),
}

for (const [name, variant] of Object.entries(variants))
  t.test(`${name}, a node without a copy reads its writes, and a lost copy is rebuilt`, t =>
    onVirtualTime(t, async world => {
      const { fields, options } = variant()
      const cluster = placedCluster(world, fields, options)
      const { holders, others } = await cluster.startAll('a', 'b', 'c')
      const other = cluster.node(others[0])
      const totalAfter = async (by: number) =>
        await other.query('totals', 'of', { id: 'c-1' }, { after: (await add(other, 'c-1', by)).token })
      t.equal(await totalAfter(5), 5)
      const next = reader(other.watch('totals', 'of', { id: 'c-1' }))
      t.match(await next(), { answer: 5 })

      world.kill(holders[0])
      await world.until(() => cluster.placement().holders.includes(other.peerId), 'the copy moves', 120_000)
      await cluster.settled()
      t.equal(await other.query('totals', 'node', {}), other.peerId)
      t.equal(await totalAfter(2), 7)
      let update = await next()
      while (!update.isChanged) update = await next()
      t.equal(update.answer, 7, 'the watch has continued')
    }),
  )

t.test('a restored cluster places its copies on its own nodes', t =>
  onVirtualTime(t, async world => {
    const archive = 's3://archive'
    const before = placedCluster(world, {}, { archive })
    await before.startAll('a', 'b', 'c')
    await add(before.node('a'), 'c-1', 5)
    await before.node('a').archive.sync()
    for (const name of ['a', 'b', 'c']) world.kill(name)

    await world.restore('d', { archive })
    const restored = placedCluster(world)
    const first = await restored.start('d')
    await restored.settled(1, { withinMs: 10_000 })
    t.equal(await first.query('totals', 'of', { id: 'c-1' }), 5, 'it does not wait for the former holders')
    const { others } = await restored.startAll('e', 'f')
    const other = restored.node(others[0])
    const { token } = await add(other, 'c-1', 2)
    t.equal(await other.query('totals', 'of', { id: 'c-1' }, { after: token }), 7)
    t.notMatch((await other.status()).problems.join('\n'), /query totals/)
  }),
)
