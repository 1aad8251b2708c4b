// A deferred constraint fails at the commit of a whole batch.
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const tree = {
  name: 'tree',
  onError: 'park',
  attempts: 1,
  init: db =>
    db.exec(
      'create table if not exists tree (id primary key, parent references tree deferrable initially deferred)',
    ),
  handle: (id, _events, { db }) =>
    void db.prepare('insert into tree values (?, ?)').run(id, id === 'orphan' ? 'missing' : null),
  answer: { count: db => db.prepare('select count(*) from tree').pluck().get() },
}

t.test('only the event that violates it is parked, also in the global order', t =>
  onVirtualTime(t, async world => {
    const queries = [tree, { ...tree, name: 'ordered', order: 'cluster' }]
    const node = await world.start('a', { aggregates: [counter], queries, partitions: 2 })
    for (const { name } of queries) await node.query(name, 'count', {})
    await Promise.all([...'abcdef', 'orphan', 'g'].map(id => node.execute('counter', id, add(1))))
    for (const { name } of queries) {
      t.equal(await node.query(name, 'count', {}, { after: 'now' }), 7)
      const { entries } = await node.queries.parked(name)
      t.strictSame(
        entries.map(({ aggregate }) => aggregate.id),
        ['orphan'],
      )
    }
  }),
)
