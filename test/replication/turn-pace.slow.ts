// A node pauses between its turns only while it is saturated and has many commands in flight.
import t from 'tap'
import { createTurnPace } from '../../src/replication/turn-pace.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { counter } from '../support/counter.ts'
import { add, leaderOf, settle, startMember } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

t.test('a saturated node sends fewer frames, and any other node waits for nothing', t =>
  onVirtualTime(
    t,
    async world => {
      let share = 0
      const withUtilization = ({ clock }) => ({ clock: { ...clock, utilization: () => share } })
      for (const name of ['node-1', 'node-2', 'node-3'])
        await startMember(world, name, { partitions: 1 }, undefined, withUtilization)
      await settle(world)
      const leader = leaderOf(world, 1)
      let frames = 0
      world.network.setFate(({ from, channel }) => {
        if (from === leader.peerId && channel === 'raft') frames += 1
        return 2
      })

      /** The callers begin at different times, as real ones do. */
      async function load(utilization: number, callers: number) {
        await world.advance(1000)
        ;[share, frames] = [utilization, 0]
        const beganMs = world.clock.now()
        const call = async (_, caller: number) => {
          await world.advance(caller / 16)
          for (let count = 0; count < 10; count += 1) await leader.execute(counter, `c-${caller}`, add(1))
        }
        await Promise.all(Array.from({ length: callers }, call))
        return { frames, ms: Math.round(world.clock.now() - beganMs) }
      }

      await load(0, 64)
      const [spare, saturated] = [await load(0.7, 64), await load(1, 64)]
      t.ok(saturated.frames < spare.frames / 2, `${saturated.frames} frames instead of ${spare.frames}`)
      t.equal(spare.ms, (await load(0, 64)).ms)
      for (const callers of [1, 32]) t.equal((await load(1, callers)).ms, (await load(0, callers)).ms)
    },
    { engine: 'raft' },
  ),
)

t.test('an early turn joins a scheduled one, and keeps the gap of a saturated node', async t => {
  const clock = { ...createManualClock(), utilization: () => 1 }
  const turnsAtMs: number[] = []
  const pace = createTurnPace({ clock, hasPeers: () => true, turn: () => turnsAtMs.push(clock.now()) })
  pace.schedule()
  pace.runEarly()
  await clock.advance(10)
  t.strictSame(turnsAtMs.splice(0), [0])
  pace.proposed(64)
  pace.runEarly()
  pace.runEarly()
  await clock.advance(10)
  t.strictSame(turnsAtMs, [10, 16])
})
