// Polls share a few timers, and keep their rates. Deadlines stay exact.
import { AsyncLocalStorage } from 'node:async_hooks'
import t from 'tap'
import { shareBeats } from '../../src/time/beats.ts'
import { repeat } from '../../src/time/waiting.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

/** `fired` lists the times at which the underlying timers have fired. */
function withBeats(clock = createManualClock()) {
  const fired: number[] = []
  const after = (delayMs: number, action: () => void) =>
    clock.after(delayMs, () => {
      fired.push(clock.now())
      action()
    })
  return { ...clock, fired, after: shareBeats({ now: clock.now, after }, () => {}) }
}

t.test('a poll moves to the nearest beat, but a deadline or an odd interval does not', async t => {
  const clock = withBeats()
  const times = { early: [], late: [], odd: [], deadline: [] }
  const note = (name: string) => () => void times[name].push(clock.now())
  repeat(clock, 100, () => {})
  await clock.advance(30)
  repeat(clock, 200, note('early'))
  repeat(clock, 170, note('odd'))
  clock.after(200, note('deadline'))
  await clock.advance(40)
  repeat(clock, 200, note('late'))
  await clock.advance(450)
  t.strictSame(times, { early: [200, 400], late: [300, 500], odd: [200, 370], deadline: [230] })
})

t.test('the ticks of two nodes in one process stay apart', async t => {
  const clock = withBeats()
  const tick = () => clock.after(100, tick, 'tick')
  repeat(clock, 100, () => {})
  for (const _ of ['first', 'second']) {
    await clock.advance(10)
    tick()
  }
  await clock.advance(250)
  t.strictSame(clock.fired, [100, 120, 200, 220])
})

t.test('a slow poll does not make the next one miss a beat', async t => {
  const manual = createManualClock()
  let busyMs = 0
  const clock = withBeats({ ...manual, now: () => manual.now() + busyMs })
  const times: number[] = []
  clock.after(100, () => (busyMs = 80), 'poll')
  repeat(clock, 100, () => void times.push(manual.now()))
  await clock.advance(100)
  busyMs = 0
  await clock.advance(100)
  t.strictSame(times, [100, 200])
})

t.test('a cancelled poll does not run, and no timer outlives the last poll', async t => {
  const clock = withBeats()
  clock.after(100, () => cancel(), 'poll')
  const cancel = clock.after(100, () => t.fail('it was cancelled'), 'poll')
  clock.after(250, () => t.fail('it was cancelled'), 'poll')()
  await clock.advance(1000)
  t.strictSame(clock.fired, [100])
})

t.test('each poll keeps its async context', async t => {
  const clock = withBeats()
  const storage = new AsyncLocalStorage<string>()
  t.teardown(() => storage.disable())
  const seen: unknown[] = []
  for (const name of ['a', 'b'])
    storage.run(name, clock.after, 100, () => seen.push(storage.getStore()), 'poll')
  await clock.advance(100)
  t.strictSame(seen, ['a', 'b'])
})

t.test('an idle node needs at most 17 timers per second', t =>
  onVirtualTime(
    t,
    async world => {
      let clock: ReturnType<typeof withBeats>
      await world.start('a', {}, {}, ports => {
        clock = withBeats(ports.clock)
        return { clock }
      })
      await world.advance(5000)
      clock.fired.length = 0
      await world.advance(10_000)
      const perSecond = clock.fired.length / 10
      t.ok(perSecond >= 10 && perSecond <= 17, `${perSecond} timers per second`)
    },
    { engine: 'raft' },
  ),
)
