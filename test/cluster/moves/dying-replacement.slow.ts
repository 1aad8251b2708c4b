// Of three nodes, one is down. Its replacement dies during the move, and the two healthy nodes keep their quorum.
import t from 'tap'
import { peerIdOf } from '../../../src/core/partitions/replica-id.ts'
import { add, idIn, leaderOf, settle, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const partitions = 6
const groups = Array.from({ length: partitions + 1 }, (_, partition) => partition)

const votersOf = (world: World, partition: number): readonly string[] =>
  leaderOf(world, partition)?.parts.engine.status(partition)?.configuration.voters.map(peerIdOf).sort() ?? []

/** Starts the node `fresh`, and kills it as soon as the condition holds. */
async function interrupt(world: World, name: string, isTime: () => boolean): Promise<void> {
  void startMember(world, 'fresh', { name, partitions })
  await world.until(isTime, 'the move has reached the step', { everyMs: 2 })
  world.kill('fresh')
  await world.advance(5000)
}

// Under another name, the new node gets its share while the lost one is still wanted.
for (const name of ['node-3', 'another']) {
  t.test(`a replacement called ${name} dies when it has its first votes`, t =>
    onVirtualTime(
      t,
      async world => {
        const [a] = await startCluster(world, 3, { partitions })
        world.kill('node-3')
        await interrupt(
          world,
          name,
          () => groups.filter(id => votersOf(world, id).includes('fresh')).length > 2,
        )
        for (const partition of groups.slice(1))
          t.match(await a.execute('counter', idIn(partition, partitions), add(1)), { type: 'accepted' })
        t.match(
          await a.changeSettings({ replaceAfterMs: 0 }),
          { replaceAfterMs: 0 },
          'the controller commits',
        )
      },
      { engine: 'raft' },
    ),
  )
}

t.test('the old voter gets its vote back if the replacement dies between the two steps', t =>
  onVirtualTime(
    t,
    async world => {
      await startCluster(world, 3, { partitions })
      world.kill('node-3')
      const withTwoVoters = (): number[] => groups.filter(id => votersOf(world, id).length === 2)
      await interrupt(world, 'node-3', () => withTwoVoters().length > 1)
      const short = withTwoVoters()
      t.ok(short.length > 1)
      await startMember(world, 'node-3', { partitions })
      await world.advance(3000)
      for (const id of short) t.same(votersOf(world, id), ['node-1', 'node-2', 'node-3'], `partition ${id}`)
      await startMember(world, 'fresh', { name: 'node-3', partitions })
      await settle(world)
    },
    { engine: 'raft' },
  ),
)
