// An alarm fires once at the earliest requested time, and can be requested again afterwards.
import t from 'tap'
import { Alarm } from '../../src/time/alarm.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

t.test('the earliest request wins, and a fired or cancelled alarm accepts later ones', async t => {
  const clock = createManualClock()
  const fired: number[] = []
  const alarm = new Alarm(clock, () => void fired.push(clock.now()))
  for (const ms of [30, 10, 20]) alarm.within(ms)
  await clock.advance(100)
  t.strictSame(fired, [10])

  alarm.within(5)
  await clock.advance(100)
  t.strictSame(fired, [10, 105])

  alarm.within(5)
  alarm.cancel()
  alarm.within(50)
  await clock.advance(100)
  t.strictSame(fired, [10, 105, 250])
})
