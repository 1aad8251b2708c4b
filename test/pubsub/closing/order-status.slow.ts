import t from 'tap'
import { createServedWorld } from '../../support/served-world.ts'
import { leaderOf } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { createScene, partitions, timeToClose, write } from './closing-scene.ts'

t.test('status says since when entries have stamps', async t => {
  const { start, cli } = await createServedWorld(t)
  await start('data', { partitions: 1 })
  t.match((await cli('status')).out, /^order +causal, with stamps since 2026-01-01T00:00:0[\d.]+Z$/m)
})

t.test('status notes a link that is slower than a commit, and names the partitions that are left out', t =>
  onVirtualTime(
    t,
    async world => {
      await createScene(world, { replicas: 1 }).startAll('a', 'b')
      const near = leaderOf(world, 1)
      const remote = partitions.filter(partition => leaderOf(world, partition) !== near)
      const note = /commits in \d ms, but its messages take \d+ ms to/
      await write(near, 1)
      await world.advance(100_000)
      t.notMatch(JSON.stringify(await near.status()), note)
      world.network.setFate(() => 40)
      await world.advance(130_000)
      t.match(JSON.stringify(await near.status()), note)

      world.kill(leaderOf(world, remote[0]).peerId)
      await write(near, 1)
      await timeToClose(world, near)
      t.same((await near.status()).cluster.causalOrder.leftOut, remote)
    },
    { engine: 'raft' },
  ),
)
