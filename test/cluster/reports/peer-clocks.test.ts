// Members measure how far the clocks of their peers differ from their own.
import t from 'tap'
import { createPeerClocks } from '../../../src/cluster/reports/peer-clocks.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('both members notice that one clock is 35 seconds ahead', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 1 }
    const a = await startMember(world, 'a', options)
    const b = await startMember(world, 'b', {}, {}, ({ clock }) => ({
      clock: { ...clock, wallTime: () => clock.wallTime() + 35_000 },
    }))
    const offsetOf = (node: typeof a, peerId: string) => node.parts.membership.clockOffsetOf(peerId) ?? 0
    await world.until(() => offsetOf(a, 'b') !== 0 && offsetOf(b, 'a') !== 0, 'both know it')
    t.ok(Math.abs(offsetOf(a, 'b') - 35_000) < 500, String(offsetOf(a, 'b')))
    t.ok(Math.abs(offsetOf(b, 'a') + 35_000) < 500, String(offsetOf(b, 'a')))
    t.equal(a.parts.membership.clockOffsetOf('a'), 0)
  }),
)

t.test('the offset allows for half the round trip, and ignores slow, old and missing answers', async t => {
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
