// The rows of a cursor, when the events of its process manager come to lie in one partition.
import t from 'tap'
import { OrderedRows } from '../../../src/readers/reactions/causal-order/ordered-rows.ts'

t.test('a row whose search ended with a pause is due once it needs no search', async t => {
  let [isLocal, halt] = [false, new AbortController()]
  const earlier = { place: [0, 2, 1, 0], commandId: 'earlier', count: 1 }
  const search = { first: Promise.resolve(earlier), next: async () => earlier }
  const rows = new OrderedRows({
    partition: 1,
    tails: new Map(),
    order: { id: { process: 'saga' } },
    laneOrder: { isLocal: () => isLocal, ofEvent: () => (isLocal ? undefined : search) },
    halt: () => halt.signal,
  })
  const row = { partition: 1, index: 5 }
  rows.open(row, 'a', { key: 1, rank: 0 })
  t.equal(rows.isDue([row]), false)
  halt.abort()
  await rows.whenDue(row)

  isLocal = true
  halt = new AbortController()
  t.equal(rows.isDue([row]), true)
})
