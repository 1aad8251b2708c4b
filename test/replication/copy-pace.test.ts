// The pauses of a copy follow the latency of commands.
import t from 'tap'
import { createCopyPace, pauseMsAfter } from '../../src/replication/copy-pace.ts'

function setting() {
  let now = 0
  const total = { count: 0, sumMs: 0 }
  const pace = createCopyPace({ clock: { now: () => now }, commands: () => [total] })
  /** Lets time pass with commands of this latency, or with none, and returns the ratio afterwards. */
  return (ms: number, latencyMs?: number, count = 20): number => {
    now += ms
    if (latencyMs !== undefined) {
      total.count += count
      total.sumMs += count * latencyMs
    }
    return pace.pauseRatio()
  }
}

t.test('a node without commands copies without pauses', async t => {
  const after = setting()
  t.equal(after(0), 0)
  t.equal(after(100, 2), 0.25)
  t.equal(after(100), 0.25, 'a short gap between commands changes nothing')
  t.equal(after(400), 0)
})

t.test('pauses grow while commands are delayed, up to a limit, and shrink afterwards', async t => {
  const after = setting()
  t.equal(after(60_000, 2), 0.25)
  t.equal(after(100, 3.5), 0.25, 'that is nearly the usual latency')
  t.strictSame(
    [1, 2, 3, 4].map(() => after(100, 10)),
    [0.5, 1, 1, 1],
  )
  t.equal(after(100, 2), 0.8)
  t.equal(Array.from({ length: 20 }, () => after(100, 2)).at(-1), 0.25)
})

t.test('the usual latency is that of the time before each copy', async t => {
  const after = setting()
  after(60_000, 2)
  after(60_000, 40)
  t.equal(after(100, 45), 0.25)
})

t.test('a few slow commands among many do not count as a delay', async t => {
  const after = setting()
  after(60_000, 2)
  const ratios = Array.from({ length: 100 }, (_, at) => after(100, at % 3 === 0 ? 6 : 1, 1))
  t.equal(Math.max(...ratios), 0.25)
})

t.test('a pause is bounded', async t => {
  t.strictSame([pauseMsAfter(20, 2), pauseMsAfter(2000, 2)], [40, 100])
})
