// The read budget, on a clock that pages and commands advance by the time that they take.
import t from 'tap'
import { budgetedFeed } from '../../src/pubsub/budgeted-feed.ts'
import { createVirtualTime } from '../../src/testing/simulator/world/virtual-time.ts'
import { createReadBudget } from '../../src/time/read-budget.ts'
import { pause } from '../../src/time/waiting.ts'

function setUp({ isBusy }) {
  const time = createVirtualTime()
  let workedMs = 0
  const clock = { now: () => time.now() + workedMs, after: time.after, soon: action => time.after(0, action) }
  const budget = createReadBudget(clock, () => isBusy)
  /** Starts a reader that never ends, and whose pages take a millisecond. */
  function read(urgency = 'background') {
    const reader = { pages: 0 }
    void (async () => {
      for (; ; reader.pages += 1) {
        await budget.nextPage(urgency)
        workedMs += 1
      }
    })()
    return reader
  }
  return { clock, budget, read, runFor: (ms: number) => time.run(() => clock.now() >= ms) }
}

t.test('readers get all the time of an idle node, and a third while commands are pending', async t => {
  for (const [isBusy, pages] of [
    [false, 300],
    [true, 100],
  ]) {
    const { read, runFor } = setUp({ isBusy })
    const readers = [read(), read(), read()]
    await runFor(900)
    for (const reader of readers) t.ok(Math.abs(reader.pages - pages) <= 8, `${reader.pages} pages`)
  }
})

t.test('one turn holds one page of a millisecond, however many readers wait', async t => {
  const { clock, read, runFor } = setUp({ isBusy: false })
  for (let count = 0; count < 50; count += 1) read()
  let longestMs = 0
  const turn = (lastMs: number) =>
    clock.soon(() => {
      longestMs = Math.max(longestMs, clock.now() - lastMs)
      turn(clock.now())
    })
  turn(0)
  await runFor(100)
  t.equal(longestMs, 1)
})

t.test('awaited readers go first, and no reader starves', async t => {
  for (const [awaitedCount, otherCount] of [
    [1, 4],
    [4, 4],
    [4, 1],
  ]) {
    const { read, runFor } = setUp({ isBusy: false })
    const others = Array.from({ length: otherCount }, () => read())
    const awaited = Array.from({ length: awaitedCount }, () => read('awaited'))
    await runFor(400)
    t.equal(
      awaited.reduce((sum, { pages }) => sum + pages, 0),
      300,
    )
    t.ok([...awaited, ...others].every(({ pages }) => pages >= 16))
  }
})

t.test('a reader that waits for something else holds nothing', async t => {
  const { budget, read, runFor } = setUp({ isBusy: false })
  void budget.nextPage('awaited').then(() => new Promise(() => {}))
  const reader = read()
  await runFor(50)
  t.equal(reader.pages, 50)
})

t.test('a reader catches up although the log grows faster than its share of the budget', async t => {
  const { clock, budget, read, runFor } = setUp({ isBusy: true })
  for (let count = 0; count < 4; count += 1) read('awaited')
  const head = () => 1000 + Math.floor(clock.now() * 100)
  const feed = budgetedFeed({
    clock,
    readBudget: budget,
    feed: {
      readableThrough: head,
      read: async (_, { afterIndex }) => ({ events: [], throughIndex: Math.min(head(), afterIndex + 100) }),
    },
  })
  let caughtUpMs: number | undefined
  void (async () => {
    for (let afterIndex = 0; head() - afterIndex > 200; await pause(clock, 0))
      afterIndex = (await feed.read(1, { afterIndex }, new AbortController())).throughIndex
    caughtUpMs = clock.now()
  })()
  await runFor(1500)
  t.ok(caughtUpMs > 100, `it took ${caughtUpMs} ms, because the gain is paid for`)
})
