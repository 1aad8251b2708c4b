// With `after: 'now'`, an answer includes every command that any node has acknowledged.
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, reader, totals } from '../live-queries/totals.ts'

t.test('a lagging node waits for all acknowledged commands, and a node that is cut off refuses', t =>
  onVirtualTime(t, async world => {
    const options = { aggregates: [counter], queries: [totals()], partitions: 2 }
    const a = await world.start('a', options)
    const b = await world.start('b', { ...options, role: 'query' })
    const ask = (own = {}) => b.query('totals', 'of', { id: 'c-1' }, own)
    t.equal(await ask({ after: 'now' }), 0)

    await b.queries.pause('totals')
    await add(a, 'c-1')
    t.equal(await ask(), 0)
    const askedMs = world.clock.now()
    await t.rejects(ask({ after: 'now', timeoutMs: 500 }), {
      code: 'QUERY_LAGGING',
      message: /within 500 ms/,
    })
    t.ok(world.clock.now() - askedMs <= 501, 'asking the leaders counts against the timeout')
    const answer = ask({ after: 'now' })
    const update = reader(b.watch('totals', 'of', { id: 'c-1' }, { after: 'now' }))()
    await world.advance(500)
    await b.queries.resume('totals')
    t.equal(await answer, 1)
    t.match(await update, { answer: 1 })

    world.network.cut('a', 'b')
    await add(a, 'c-1')
    t.equal(await ask(), 1)
    const startedMs = world.clock.now()
    await t.rejects(ask({ after: 'now', timeoutMs: 700 }), { code: 'UNAVAILABLE', message: /after is "now"/ })
    t.equal(Math.round(world.clock.now() - startedMs), 700)
    await t.rejects(ask({ after: 17 }), {
      code: 'INVALID_ARGUMENT',
      message: /allowed: now, or a position token/,
    })
  }),
)
