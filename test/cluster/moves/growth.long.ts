// Idle traffic must not grow with the number of partitions or nodes.
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { add, isolate, membersOf, required, settle, startMember } from '../../support/steering.ts'
import { testTiming } from '../../support/test-timing.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const { tickMs, electionTicks } = testTiming
const placedMsMax = 5000
/** Nodes do not hand leadership to others that have just started: see `settlingTimeouts`. */
const settledMs = 5 * tickMs * electionTicks

/** Starts a cluster and waits until it is idle. */
async function startNodes(world: World, count: number, partitions: number) {
  let frames = 0
  world.network.setFate(({ kind, channel }) => {
    if (kind === 'frame' && channel === 'raft') frames += 1
    return 1
  })
  for (let number = 1; number <= count; number += 1)
    await startMember(world, `node-${number}`, { partitions, timing: testTiming })
  const joinedAt = world.clock.now()
  await settle(world)
  const placedMs = world.clock.now() - joinedAt
  await world.advance(settledMs)
  return {
    placedMs,
    async framesPerTick() {
      const before = frames
      await world.advance(100 * tickMs)
      return (frames - before) / 100
    },
  }
}

for (const partitions of [4, 400]) {
  t.test(`${partitions} partitions are placed in seconds, and cause the same idle traffic`, t =>
    onVirtualTime(t, async world => {
      const { placedMs, framesPerTick } = await startNodes(world, 3, partitions)
      t.ok(placedMs < placedMsMax, `placement took ${placedMs} ms`)
      t.equal(await framesPerTick(), 3, 'each node sends each other node one frame every second tick')

      const [first, second] = membersOf(world)
      t.match(await required(first).execute(counter, 'one', add(1), { timeoutMs: 1000 }), {
        type: 'accepted',
      })
      await world.advance(1000 + settledMs)
      t.equal(await framesPerTick(), 3, 'the partition is idle again')

      world.kill('node-1')
      await world.advance(3 * tickMs * electionTicks)
      t.match(await required(second).execute(counter, 'one', add(1), { timeoutMs: 1000 }), {
        type: 'accepted',
      })
      await world.advance(1000)
      const led = membersOf(world).flatMap(({ parts }) =>
        parts.engine.partitions().filter(partition => parts.engine.status(partition)?.role === 'leader'),
      )
      t.equal(new Set(led).size, partitions + 1, 'the other nodes lead all partitions')
    }),
  )
}

t.test('each of nine idle nodes sends little, and all soon notice that one is frozen', t =>
  onVirtualTime(t, async world => {
    const { framesPerTick } = await startNodes(world, 9, 72)
    const perNode = (await framesPerTick()) / 9
    t.ok(perNode <= 1.5, `a node sends ${perNode} frames per tick; with three nodes it sends 1`)

    const frozen = required(membersOf(world)[4])
    const leadersSeen = (): readonly (string | null | undefined)[] =>
      membersOf(world)
        .filter(node => node !== frozen)
        .flatMap(({ parts }) => parts.engine.partitions().map(id => parts.engine.leaderOf(id)?.leader))
    t.ok(leadersSeen().includes(frozen.peerId))
    isolate(world, frozen)
    // This is a little more than the longest election timeout.
    await world.advance((2 * electionTicks + 5) * tickMs)
    t.notOk(leadersSeen().includes(frozen.peerId))
    // A split vote needs another election.
    for (let tick = 0; tick < 10 * electionTicks && leadersSeen().includes(null); tick += 1)
      await world.advance(tickMs)
    t.notOk(leadersSeen().includes(null))
  }),
)
