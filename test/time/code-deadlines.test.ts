import t from 'tap'
import { createSimulatedProcess } from '../../src/testing/simulator/world/simulated-process.ts'
import { createVirtualTime } from '../../src/testing/simulator/world/virtual-time.ts'
import { codeDeadlines } from '../../src/time/code-deadlines.ts'

/** Returns when a deadline of 10 s expires, on a clock that is paused between these times. */
async function expiryWith([fromMs, untilMs]: readonly number[], cancelAtMs?: number) {
  const time = createVirtualTime()
  const { clock } = createSimulatedProcess({ time, rate: 1, wallTimeMs: () => 0, onUncaught: t.threw })
  const activeTime = () => Math.min(time.now(), fromMs) + Math.max(0, time.now() - untilMs)
  let expiredAtMs = null
  const cancel = codeDeadlines({ ...clock, activeTime }).after(10_000, () => {
    expiredAtMs = time.now()
  })
  if (cancelAtMs !== undefined) clock.after(cancelAtMs, cancel)
  await time.run(() => false)
  return expiredAtMs
}

t.test('a deadline is postponed by exactly the length of a pause', async t => {
  t.equal(await expiryWith([0, 0]), 10_000)
  t.equal(await expiryWith([1000, 3000]), 12_000)
  t.equal(await expiryWith([500, 60_500]), 70_000, 'even if the pause outlasts the deadline')
})

t.test('a postponed deadline can be cancelled', async t => {
  t.equal(await expiryWith([500, 60_500], 30_000), null)
})
