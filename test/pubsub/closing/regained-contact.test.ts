// A node that was cut off reaches the leaders one after the other. It must not leave out those that answer a moment later.
import t from 'tap'
import { createClosingRounds } from '../../../src/pubsub/closing/closing-rounds.ts'
import { createStampClock } from '../../../src/time/stamp-clock.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

type Link = (nowMs: number) => boolean

const upFrom = (ms: number) => nowMs => nowMs >= ms
const never = () => false

/** Each link leads to the leader of one partition. Returns the first closed heads: their time, and what they leave out. */
async function closeOver(links: readonly Link[], { roundTripMs = 10 } = {}) {
  const clock = createManualClock()
  const stamps = createStampClock(clock)
  stamps.observe(1000)
  const closedStamps = new Map<number, number>()
  const isClosed = (partition, stamp) => (closedStamps.get(partition) ?? 0) >= stamp
  const rounds = createClosingRounds({
    feed: { heads: () => new Map(links.map((_, at) => [at + 1, 1])) },
    reports: {
      ask(stamp, { isRetry }) {
        for (const [at, isUp] of links.entries())
          if (isRetry && isUp(clock.now()))
            clock.after(roundTripMs, () => {
              closedStamps.set(at + 1, stamp)
              rounds.review()
            })
      },
      endOf: (partition, stamp) => (isClosed(partition, stamp) ? 1 : undefined),
      isAvailable: isClosed,
      isOutdated: () => false,
    },
    stamps,
    clock,
    isAlone: () => false,
  })
  rounds.request()
  while (rounds.heads().size === 0 && clock.now() < 20_000) await clock.advance(100)
  return { atMs: clock.now(), leftOut: rounds.leftOut() }
}

t.test('if the first answer comes at the end of the wait, the other partitions get a second', async t => {
  t.same(await closeOver([upFrom(3800), upFrom(4500)]), { atMs: 4600, leftOut: [] })
  t.same(await closeOver([upFrom(3800), never]), { atMs: 4900, leftOut: [2] }, 'and no more')
  t.same(await closeOver([upFrom(0), never]), { atMs: 4100, leftOut: [2] }, 'not without a silence')
})

t.test('after a cut in the middle of a round, the partitions that were left out get a second', async t => {
  const cutAfterOneAnswer = nowMs => nowMs < 100 || nowMs >= 6000
  t.same(await closeOver([cutAfterOneAnswer, upFrom(6700)]), { atMs: 6800, leftOut: [] })
  t.same(await closeOver([cutAfterOneAnswer, never]), { atMs: 7100, leftOut: [2] }, 'and no more')
})

t.test('slow answers look like a cut, but renew the wait only once', async t => {
  t.same(await closeOver([upFrom(0), never], { roundTripMs: 400 }), { atMs: 5800, leftOut: [2] })
})
