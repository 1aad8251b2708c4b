// A reader that is far behind pays the read budget only for what it gains on the head.
import t from 'tap'
import { budgetedFeed } from '../../src/pubsub/budgeted-feed.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

t.test('as many entries are free as were committed meanwhile, and only for the same reader', async t => {
  let [head, paid] = [5000, 0]
  const feed = budgetedFeed({
    clock: createManualClock(),
    readBudget: { nextPage: async () => (paid += 1) },
    feed: {
      readableThrough: () => head,
      read: async (_partition, { afterIndex }) => ({ events: [], throughIndex: afterIndex + 200 }),
    },
  })
  for (const [what, afterIndex, committed, isPaid] of [
    ['the first page', 0, 0, true],
    ['half a page was committed', 200, 100, true],
    ['the other half was committed', 400, 100, false],
    ['nothing more was committed', 600, 0, true],
    ['another reader', 600, 200, true],
  ]) {
    const before = paid
    head += committed
    await feed.read(1, { afterIndex }, new AbortController())
    t.equal(paid > before, isPaid, what)
  }
})

t.test('a reader is recognized if it continues before an incomplete command', async t => {
  let [head, paid] = [5000, 0]
  const feed = budgetedFeed({
    clock: createManualClock(),
    readBudget: { nextPage: async () => (paid += 1) },
    feed: {
      readableThrough: () => head,
      read: async () => ({ events: [{ index: 199 }, { index: 200, isWithNext: true }], throughIndex: 200 }),
    },
  })
  await feed.read(1, { afterIndex: 0 }, new AbortController())
  head += 200
  await feed.read(1, { afterIndex: 199 }, new AbortController())
  t.equal(paid, 1)
})
