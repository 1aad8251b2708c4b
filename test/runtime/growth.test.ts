// What must not grow with the number of partitions, or of nodes. Counted in simulated time, so that a busy machine changes nothing.
import t from 'tap'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { testTiming } from '../support/test-timing.ts'
import { createMemoryCluster } from './memory-cluster.ts'

const placedMsMax = 5000
/** Nodes do not hand leadership to others that have just started: see `settlingTimeouts`. */
const settledMs = 5 * testTiming.tickMs * testTiming.electionTicks
const lookMs = 20

const three = ['a', 'b', 'c']
const nine = [...'abcdefghi']

/** From the start of the nodes until nothing happens any more. */
async function startNodes(peerIds: readonly string[], partitions: number) {
  const clock = createManualClock()
  let frames = 0
  const network = createMemoryNetwork({
    clock,
    fate({ kind, channel }) {
      if (kind === 'frame' && channel === 'raft') frames += 1
      return 1
    },
  })
  const cluster = createMemoryCluster({ partitions, network })
  const start = async (peerId: string): Promise<void> => {
    let isStarted = false
    const starting = cluster.start(peerId, { clock }).finally(() => {
      isStarted = true
    })
    while (!isStarted) await clock.advance(lookMs)
    await starting
  }
  for (const peerId of peerIds) await start(peerId)
  const isPlaced = (): boolean => {
    const placed = [...(cluster.nodes[0]?.parts.state().wanted ?? [])].filter(([partition, { voters }]) => {
      const leader = cluster.nodes.find(({ parts }) => parts.engine.id === voters[0])
      const status = leader?.parts.engine.status(partition)
      return status?.role === 'leader' && status.configuration.voters.length === 3
    })
    return placed.length === partitions
  }
  const joinedAt = clock.now()
  while (!isPlaced() && clock.now() - joinedAt < 10 * placedMsMax) await clock.advance(lookMs)
  const placedMs = clock.now() - joinedAt
  await clock.advance(settledMs)
  return {
    cluster,
    network,
    clock,
    placedMs,
    async framesPerTick() {
      const before = frames
      await clock.advance(100 * testTiming.tickMs)
      return (frames - before) / 100
    },
  }
}

t.test(
  'hundreds of partitions take their places in seconds, and cost as little as a few when nothing happens',
  async t => {
    const few = await startNodes(three, 4)
    const many = await startNodes(three, 400)
    t.ok(few.placedMs < placedMsMax, `4 partitions took ${few.placedMs} ms`)
    t.ok(many.placedMs < placedMsMax, `400 partitions took ${many.placedMs} ms`)
    t.equal(await few.framesPerTick(), 3, 'one from each node to each other one, every other tick')
    t.equal(await many.framesPerTick(), 3)

    const [first] = many.cluster.nodes
    const outcome = first?.execute('one', { type: 'Add', data: { by: 1 } })
    await many.clock.advance(1000)
    t.match(await outcome, { type: 'accepted' }, 'they work when there is something to do')
    await many.clock.advance(settledMs)
    t.equal(await many.framesPerTick(), 3, 'and rest again')

    first?.crash()
    await many.clock.advance(3 * testTiming.tickMs * testTiming.electionTicks)
    const [second] = many.cluster.nodes
    const next = second?.execute('one', { type: 'Add', data: { by: 1 } })
    await many.clock.advance(1000)
    t.match(await next, { type: 'accepted' }, 'without a node, the others lead what it led')
    const led = (many.cluster.nodes ?? []).flatMap(({ parts }) =>
      parts.engine.partitions().filter(partition => parts.engine.status(partition)?.role === 'leader'),
    )
    t.equal(new Set(led).size, 401)
    await Promise.all([few.cluster.stop(), many.cluster.stop()])
  },
)

t.test('each of many idle nodes sends little, and all of them notice soon that one is frozen', async t => {
  const { cluster, network, clock, framesPerTick } = await startNodes(nine, 72)
  const perNode = (await framesPerTick()) / nine.length
  t.ok(perNode <= 1.5, `${perNode} frames of a node in a tick; with three nodes it is 1`)

  const frozen = 'e'
  const leadersSeen = (): readonly (string | null | undefined)[] =>
    cluster.nodes
      .filter(({ peerId }) => peerId !== frozen)
      .flatMap(({ parts }) => parts.engine.partitions().map(id => parts.engine.leaderOf(id)?.leader))
  t.ok(leadersSeen().includes(frozen))
  for (const peerId of nine.filter(one => one !== frozen)) {
    network.mute(frozen, peerId)
    network.mute(peerId, frozen)
  }
  const { tickMs, electionTicks } = testTiming
  // The longest election timeout, and a moment.
  await clock.advance((2 * electionTicks + 5) * tickMs)
  t.notOk(leadersSeen().includes(frozen))
  // Two who stand at once may share the votes.
  for (let tick = 0; tick < 10 * electionTicks && leadersSeen().includes(null); tick += 1)
    await clock.advance(tickMs)
  t.notOk(leadersSeen().includes(null))
  await cluster.stop()
})
