// The meter of a reader reports its total busy time, and its share and rate in the last ten seconds.
import t from 'tap'
import { WorkMeter } from '../../src/time/work-meter.ts'

function createMeter() {
  const clock = { nowMs: 123_456, now: () => clock.nowMs }
  return { meter: new WorkMeter(clock), pass: (ms: number) => (clock.nowMs += ms) }
}

t.test('steady work gives its share and rate, and only the total outlives it', async t => {
  const { meter, pass } = createMeter()
  t.same(meter.read(), { busyMs: 0, busyShare: 0, eventsPerSecond: 0 })
  for (let call = 0; call < 300; call += 1) {
    pass(50)
    meter.begin()
    pass(25)
    meter.end(2)
    pass(25)
  }
  t.same(meter.read(), { busyMs: 7500, busyShare: 0.25, eventsPerSecond: 20 })
  pass(5000)
  t.same(meter.read(), { busyMs: 7500, busyShare: 0.125, eventsPerSecond: 10 })
  pass(3600_000)
  t.same(meter.read(), { busyMs: 7500, busyShare: 0, eventsPerSecond: 0 })
})

t.test('overlapping calls count once, and a call that hangs shows before it ends', async t => {
  const { meter, pass } = createMeter()
  meter.begin()
  pass(1000)
  meter.begin()
  pass(1000)
  meter.end(1)
  t.same(meter.read(), { busyMs: 2000, busyShare: 1, eventsPerSecond: 0.5 })
  pass(58_000)
  t.same(meter.read(), { busyMs: 60_000, busyShare: 1, eventsPerSecond: 0 })
  meter.end(0)
  pass(4000)
  t.same(meter.read(), { busyMs: 60_000, busyShare: 0.6, eventsPerSecond: 0 })
})

t.test('work that was timed elsewhere counts for the seconds in which it happened', async t => {
  const { meter, pass } = createMeter()
  pass(60_000)
  meter.add({ busyMs: 30_000, events: 500 })
  t.same(meter.read(), { busyMs: 30_000, busyShare: 1, eventsPerSecond: 50 })
  pass(8000)
  t.same(meter.read(), { busyMs: 30_000, busyShare: 0.2, eventsPerSecond: 50 })
})

t.test('the first events do not look like a high rate', async t => {
  const { meter, pass } = createMeter()
  pass(2)
  meter.add({ busyMs: 1, events: 3 })
  t.same(meter.read(), { busyMs: 1, busyShare: 0.001, eventsPerSecond: 3 })
})
