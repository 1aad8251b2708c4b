// A commit that arrives during a read of a live tail does not have to wait for the next commit.
import t from 'tap'
import { createTailSchedule } from '../../src/pubsub/tail-schedule.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

for (const [outcome, { retryMs = null, isCancelled = false }, expected] of [
  ['causes one more read', {}, [0, 12]],
  ['does not shorten the pause after a failure', { retryMs: 500 }, [0, 510]],
  ['can be cancelled', { isCancelled: true }, [0]],
])
  t.test(`a request during a read ${outcome}`, async t => {
    const clock = createManualClock()
    const reads = []
    function read(done) {
      reads.push(clock.now())
      clock.after(10, () => done(retryMs))
    }
    const schedule = createTailSchedule({ clock, gapMs: () => 2, read })
    schedule.request(0)
    await clock.advance(5)
    schedule.request(0)
    if (isCancelled) schedule.cancel()
    await clock.advance(1000)
    t.same(reads, expected)
  })

t.test('a cancelled read does not happen, and a read that is due needs no timer', async t => {
  const clock = createManualClock()
  const reads = []
  const schedule = createTailSchedule({ clock, gapMs: () => 2, read: () => reads.push(clock.now()) })
  schedule.request(500)
  schedule.cancel()
  const timers = t.capture(clock, 'after')
  schedule.request(0)
  await clock.advance(1000)
  t.same([reads, timers()], [[0], []])
})
