// The real clock, where Node's own timers surprise.
import t from 'tap'
import { systemClock } from '../../src/platform/system-clock.ts'

t.test('what is further away than Node can count does not happen at once', async t => {
  let isOver = false
  const cancels = [2 ** 31, Number.MAX_SAFE_INTEGER, Number.POSITIVE_INFINITY].map(delayMs =>
    systemClock.after(delayMs, () => {
      isOver = true
    }),
  )
  await new Promise<void>(resolve => void systemClock.after(10, resolve))
  for (const cancel of cancels) cancel()
  t.notOk(isOver)
})
