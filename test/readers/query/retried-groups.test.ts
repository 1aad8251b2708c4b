// A parked command with several events is retried as one call, although no batch has opened a savepoint for it.
import t from 'tap'
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: () => ['Placed', 'Paid'].map(type => ({ type, data: {} })),
  apply: state => state,
})

t.test('a retry that reads the clock is rolled back, so that each event counts once', t =>
  onVirtualTime(t, async world => {
    let isBroken = true
    const lines = defineQuery({
      name: 'lines',
      onError: 'park',
      attempts: 1,
      init: db => db.exec('create table if not exists lines (type, timeMs)'),
      handle(_id, events, { db }) {
        if (isBroken) throw new Error('not yet')
        for (const { type } of events) db.prepare('insert into lines values (?, ?)').run(type, Date.now())
      },
      answer: { types: db => db.prepare('select type from lines').pluck().all() },
    })
    const node = await world.start('a', { partitions: 1, aggregates: [order], queries: [lines] })
    await node.execute('order', 'o-1', { type: 'Place', data: {} })
    await world.until(async () => (await node.queries.list())[0].parked === 1, 'the command is parked')
    isBroken = false
    t.hasStrict(await node.queries.retryParked('lines', { all: true }), { failed: [] })
    t.strictSame(await node.query('lines', 'types', {}), ['Placed', 'Paid'])
  }),
)
