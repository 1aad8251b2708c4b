// The position tokens of a batch, and the representations that its readers share.
import t from 'tap'
import { toPage } from '../../src/pubsub/feed.ts'
import { createFeedBatch } from '../../src/pubsub/feed-batch.ts'
import { entryAt } from './entries.ts'

const [stored] = toPage(1, [entryAt(5)], { limit: 1 }).events
const both = index => new Map([1, 2].map(partition => [partition, index]))
const batchOf = (rows, more) =>
  createFeedBatch({
    rows: rows.map(row => ({ ...stored, ...row })),
    before: both(4),
    after: both(9),
    ...more,
  })

t.test('a position token passes an entry only with its last event', async t => {
  for (const [what, rows, places] of [
    ['two entries', [{}, { index: 6 }], ['1:5,2:4', '1:6,2:4']],
    ['the same index in two partitions', [{}, { partition: 2 }], ['1:5,2:4', '1:5,2:5']],
    ['two events of an entry', [{}, { offset: 1 }], ['1:4,2:4+1:5:1', '1:5,2:4']],
    ['two parts of an event', [{ part: 1 }, { part: 2 }], ['1:4,2:4+1:5:0.1', '1:5,2:4']],
  ])
    t.same(batchOf(rows).places, places, what)
})

t.test('a selection is shared, and its position tokens count the other events', async t => {
  const batch = batchOf([{}, { partition: 2, type: 'Paid' }])
  const paid = batch.select({ eventTypes: ['Paid'] })
  t.same([paid.events.map(({ type }) => type), paid.places, paid.end], [['Paid'], ['1:5,2:5'], '1:9,2:9'])
  t.equal(batch.select({ eventTypes: ['Paid'] }), paid)
})

t.test('followers of an aggregate share its events, unless they begin within the batch', async t => {
  const batch = batchOf([{}, { aggregateId: 'd' }, { aggregateType: 'order' }, { sequence: 6 }])
  const from = fromSequence => batch.ofAggregate({ type: 'counter', id: 'c', partition: 1, fromSequence })
  const idsFrom = sequence => from(sequence).events.map(({ id }) => id)
  t.same([idsFrom(1), idsFrom(6), from(1).end], [['counter/c/5', 'counter/c/6'], ['counter/c/6'], '1:9'])
  t.equal(from(1), from(5))
})

t.test('a batch caches at most 100 representations', async t => {
  const batch = batchOf([])
  const formsOf = () => Array.from({ length: 101 }, (_, n) => batch.form(`form ${n}`, () => ({})))
  t.equal(new Set([...formsOf(), ...formsOf()]).size, 102)
})
