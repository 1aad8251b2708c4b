// `check` sorts its copy of the history into the order in which a node would build a query.
import t from 'tap'
import { cutsAggregate } from '../../../src/core/history/event-order.ts'
import { ScratchHistory } from '../../../src/offline/history/scratch-history.ts'

/** Each event is an entry of its own. The partitions are copied from the last to the first. */
function sorted(partitions, order?) {
  const history = new ScratchHistory(100)
  const common = {
    offset: 0,
    aggregateType: 'shop',
    sequence: 1,
    type: 'Made',
    version: 1,
    data: '{}',
    metadata: '{}',
    timeMs: 0,
  }
  for (const [at, events] of [...partitions.entries()].reverse())
    for (const [offset, { id, ...event }] of events.entries())
      history.add({
        ...common,
        partition: at + 1,
        index: offset + 1,
        aggregateId: id,
        commandId: id,
        ...event,
      })
  history.index('cuts')
  const ids = [...history.inOrder(['shop'], order)].flat().map(event => event.aggregateId)
  history.close()
  return ids
}

t.test('stamps decide, and follow all unstamped history', async t => {
  const partitions = [
    [{ id: 'order', stamp: 2, timeMs: 1 }],
    [
      { id: 'old', timeMs: 9000 },
      { id: 'customer', stamp: 1, timeMs: 5 },
    ],
  ]
  t.same(sorted(partitions), ['old', 'customer', 'order'])
})

t.test('the lower partition wins a tie', async t => {
  t.same(sorted([[{ id: 'first' }], [{ id: 'second' }]]), ['first', 'second'])
})

t.test('a clock that went back keeps the log order, and an unwanted event delays nothing', async t => {
  const partitions = [
    [
      { id: 'unwanted', aggregateType: 'other', timeMs: 99 },
      { id: 'b', timeMs: 5 },
      { id: 'c', timeMs: 1 },
    ],
    [
      { id: 'a', timeMs: 3 },
      { id: 'd', timeMs: 7 },
    ],
  ]
  for (const order of [undefined, 'cluster']) t.same(sorted(partitions, order), ['a', 'b', 'c', 'd'])
})

t.test("with `order: 'partition'`, an order can precede its customer", async t => {
  t.same(sorted([[{ id: 'order', timeMs: 2 }], [{ id: 'customer', timeMs: 1 }]], 'partition'), [
    'order',
    'customer',
  ])
})

t.test('the global order takes the stages of a cut in turn, and merges within each', async t => {
  const data = JSON.stringify({
    stages: [
      [[2, 1]],
      [
        [2, 2],
        [3, 1],
      ],
    ],
    end: 0,
  })
  const partitions = [
    [{ id: 'cuts', aggregateType: cutsAggregate.type, type: 'Cut', data }],
    [
      { id: 'a', stamp: 2 },
      { id: 'c', stamp: 3 },
    ],
    [{ id: 'b', stamp: 1 }],
  ]
  t.same(sorted(partitions, 'cluster'), ['a', 'b', 'c'])
})

t.test("with order: 'partition', a turn ends between commands", async t => {
  const first = Array.from({ length: 201 }, (_, at) => ({
    id: `a${at + 1}`,
    ...(at >= 198 && { commandId: 'c' }),
  }))
  t.same(sorted([first, [{ id: 'b' }]], 'partition').slice(-4), ['a199', 'a200', 'a201', 'b'])
})
