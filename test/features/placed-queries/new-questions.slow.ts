// During a deployment, the copies of a query know different questions.
import t from 'tap'
import { seed as firstSeed } from '../../support/seed.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, record, totalOf } from '../live-queries/totals.ts'
import { placedCluster } from './placed-cluster.ts'

// An update can reach the copies in either order, so one seed is not enough.
for (const seed of [firstSeed, firstSeed + 1, firstSeed + 2])
  t.test(`questions and watches reach the copy that knows them, from every node, with seed ${seed}`, t =>
    onVirtualTime(
      t,
      async world => {
        const cluster = placedCluster(world)
        for (const name of ['a', 'b', 'c'])
          await cluster.start(name, {
            queries: [cluster.queryOn(name, { answer: { [`only${name}`]: totalOf } })],
          })
        const { holders } = await cluster.settled()
        const questions = holders.map(name => `only${name}`)
        const id = { id: 'c-1' }
        const { token: after } = await add(cluster.node('a'), 'c-1', 5)
        for (const node of world.nodes()) {
          for (const question of questions) t.equal(await node.query('totals', question, id, { after }), 5)
          await t.rejects(node.query('totals', 'only', id), { code: 'UNKNOWN_QUESTION' })
        }

        const watches = world
          .nodes()
          .flatMap(node => questions.map(one => record(node.watch('totals', one, id))))
        const misspelt = world.nodes().map(node => record(node.watch('totals', 'only', id)))
        await world.advance(500)
        await add(cluster.node('a'), 'c-1', 1)
        await world.advance(1000)
        for (const { answers, error } of watches) t.same([answers, error], [[5, 6], undefined])
        for (const { error } of misspelt)
          t.match(error, { code: 'UNKNOWN_QUESTION', message: /did you mean/ })
      },
      { seed },
    ),
  )

t.test('a watch follows the copy that knows its question, even if that copy lags behind the local one', t =>
  onVirtualTime(t, async world => {
    const cluster = placedCluster(world)
    const a = await cluster.start('a')
    const b = await cluster.start('b', { queries: [cluster.queryOn('b', { answer: { added: totalOf } })] })
    await cluster.settled()
    const watch = record(a.watch('totals', 'added', { id: 'c-1' }))
    await world.advance(500)
    await b.queries.pause('totals')
    await add(a, 'c-1', 5)
    await world.advance(12_000)
    await b.queries.resume('totals')
    await world.advance(1000)
    t.same([watch.answers, watch.error], [[0, 5], undefined])
  }),
)
