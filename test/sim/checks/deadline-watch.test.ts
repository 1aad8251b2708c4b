// The simulator's check that no timer overtakes an event.
import t from 'tap'
import { createDeadlineWatch } from '../../../src/testing/simulator/checks/deadline-watch.ts'

t.test('each firing is reported, and overtakes an event only if it was due later by all clocks', async t => {
  const fired = []
  const watch = createDeadlineWatch({
    now: () => 10,
    wallTimes: () => [500, 600],
    onFired: (...firing) => fired.push(firing),
    clockDriftMax: 0,
  })
  watch.stored('order/1/1')
  const firings = Object.entries({
    later: { name: 'remind', ms: 11, wallMs: 601 },
    dueByDelay: { name: 'remind', ms: 10, wallMs: 601 },
    dueByWallClock: { name: 'remind', ms: 11, wallMs: 600 },
  })
  for (const firing of firings) watch.fired(...firing)
  t.strictSame(fired, firings)
  t.strictSame(
    firings.flatMap(([instance]) => watch.findOvertaking(instance, 'order/1/1') ?? []),
    ['timer remind of later overtook order/1/1, which was stored before it was due'],
  )
})
