// What a leader still knows of its last commits is what its store has, or nothing.
import t from 'tap'
import { createRecentEntries } from '../../src/aggregates/recent-entries.ts'
import type { CommandRecord } from '../../src/core/record.ts'

const recordOf = (index: number, events = 1): CommandRecord => ({
  aggregate: { type: 'a', id: `${index}` },
  commandId: `c${index}`,
  firstSequence: 1,
  timeMs: index,
  metadata: '{}',
  events: Array.from({ length: events }, () => ({ type: 'E', version: 1, data: '{}' })),
})

t.test('the end of the log is known without a gap, or not at all', async t => {
  const recent = createRecentEntries(7)
  const indexes = (afterIndex: number, throughIndex: number, limit = 100) =>
    recent.between({ afterIndex, throughIndex, limit })?.map(({ index, offset }) => `${index}.${offset}`)
  t.equal(indexes(0, 1), undefined)
  for (const index of [5, 6, 7]) recent.committed({ index, record: recordOf(index, index - 4), bytes: 10 })
  t.strictSame(indexes(4, 7), ['5.0', '6.0', '6.1', '7.0', '7.1', '7.2'])
  t.strictSame(indexes(5, 6), ['6.0', '6.1'])
  t.equal(indexes(3, 7), undefined, 'what came before is in the store')
  t.equal(indexes(4, 8), undefined, 'and what is not committed yet, nowhere')
  t.equal(indexes(4, 7, 5), undefined, 'a page that would be cut')
  t.match(recent.between({ afterIndex: 4, throughIndex: 5, limit: 1 }), [
    { partition: 7, aggregateId: '5', sequence: 1, commandId: 'c5', type: 'E', timeMs: 5 },
  ])
  recent.forget()
  recent.committed({ index: 9, record: recordOf(9), bytes: 10 })
  t.strictSame([indexes(6, 9), indexes(8, 9)], [undefined, ['9.0']])
})

t.test('it is bounded, in number and in bytes', async t => {
  const recent = createRecentEntries(1)
  const known = (from: number, to: number) =>
    recent.between({ afterIndex: from - 1, throughIndex: to, limit: 1000 })?.length
  known(1, 1)
  for (let index = 1; index <= 1000; index += 1) {
    recent.committed({ index, record: recordOf(index), bytes: 100 })
    t.equal(index < 10 || known(index - 9, index) === 10, true)
  }
  t.equal(known(930, 1000), undefined)
  for (let index = 1001; index <= 1010; index += 1)
    recent.committed({ index, record: recordOf(index), bytes: 30_000 })
  t.equal(known(1010, 1010), 1)
  t.equal(known(1007, 1010), undefined)
  recent.committed({ index: 1011, record: recordOf(1011), bytes: 1_000_000 })
  t.equal(known(1011, 1011), undefined, 'one that is too large by itself')
  recent.committed({ index: 1012, record: recordOf(1012), bytes: 10 })
  t.equal(known(1012, 1012), 1)
})

t.test('nothing is kept for nobody', async t => {
  const recent = createRecentEntries(1)
  const isKept = (index: number): boolean => {
    recent.committed({ index, record: recordOf(index), bytes: 10 })
    return recent.between({ afterIndex: index - 1, throughIndex: index, limit: 10 }) !== undefined
  }
  t.equal(isKept(1), false, 'nobody has asked before')
  t.equal(isKept(2), true)
  for (let index = 3; index <= 1002; index += 1)
    recent.committed({ index, record: recordOf(index), bytes: 10 })
  t.equal(isKept(1003), false, 'nobody has asked for a thousand commands')
  t.equal(isKept(1004), true)
})
