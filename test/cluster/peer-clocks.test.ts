// A clock that is off is noticed by everybody, and by the node itself.
import t from 'tap'
import { createPeerClocks } from '../../src/cluster/peer-clocks.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { createMemoryCluster } from '../runtime/memory-cluster.ts'
import { eventually } from '../support/eventually.ts'

t.test('members say the time to each other', async t => {
  const cluster = createMemoryCluster({ partitions: 1 })
  t.teardown(() => cluster.stop())
  const ahead = { ...systemClock, wallTime: () => systemClock.wallTime() + 35_000 }
  const a = await cluster.start('a')
  const b = await cluster.start('b', { clock: ahead })
  const offsetOf = (node: typeof a, peerId: string) => node.parts.membership.clockOffsetOf(peerId) ?? 0
  await eventually(() => offsetOf(a, 'b') !== 0 && offsetOf(b, 'a') !== 0, 'both know it')
  t.ok(Math.abs(offsetOf(a, 'b') - 35_000) < 500, String(offsetOf(a, 'b')))
  t.ok(Math.abs(offsetOf(b, 'a') + 35_000) < 500, String(offsetOf(b, 'a')))
  t.equal(a.parts.membership.clockOffsetOf('a'), 0)
})

t.test('half of the way is counted; slow answers, old ones and silence say nothing', async t => {
  const clock = createManualClock()
  let wayMs = 400
  let saysTime = true
  const clocks = createPeerClocks({
    clock,
    peers: () => ['b'],
    async ask() {
      await new Promise<void>(resolve => clock.after(wayMs / 2, resolve))
      const timeMs = clock.wallTime() + 5000
      await new Promise<void>(resolve => clock.after(wayMs / 2, resolve))
      return saysTime ? timeMs : undefined
    },
  })
  clocks.start()
  t.teardown(() => clocks.stop())
  t.equal(clocks.offsetOf('b'), null)
  await clock.advance(2000)
  t.equal(clocks.offsetOf('b'), 5000)
  wayMs = 2000
  await clock.advance(170_000)
  t.equal(clocks.offsetOf('b'), 5000, 'the last good one counts for a while')
  await clock.advance(20_000)
  t.equal(clocks.offsetOf('b'), null)
  wayMs = 10
  saysTime = false
  await clock.advance(60_000)
  t.equal(clocks.offsetOf('b'), null, 'an older release')
})
