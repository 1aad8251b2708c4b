// Entering the watchdog is expensive, and a turn has no application code that it could stop.
import t from 'tap'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, callsOf, finished, workflow } from './shop.ts'

t.test('the start of a run is watched, and its turns are not', t =>
  onVirtualTime(t, async world => {
    const steps = 40
    const counting = workflow(async (_, flow) => {
      let count = 0
      while (count < steps) count = await flow.step('add', () => count + 1)
      return count
    })
    let calls = 0
    const startWatchdog = () => ({
      enter(work) {
        work()
        return true
      },
      begin() {
        calls += 1
      },
      end: () => 0,
      close: async () => {},
    })
    const options = { aggregates, processes: [counting], partitions: 1 }
    const { emit, endOf } = callsOf(await startMember(world, 'a', options, {}, () => ({ startWatchdog })))
    await world.advance(5000)
    calls = 0
    await emit('Placed')
    t.strictSame(await endOf(), finished(steps))
    t.ok(calls >= 2, 'the command and the input are watched')
    t.ok(calls < steps / 2, `${calls} watched calls for ${steps} steps`)
  }),
)
