// The answers of a closing round tell followers what is committed.
import t from 'tap'
import { leaderOf } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { createScene, write } from './closing-scene.ts'

t.test('a follower can read a closed entry without waiting for the commit index of Raft', t =>
  onVirtualTime(
    t,
    async world => {
      const nodes = await createScene(world).startAll('a', 'b', 'c')
      const leader = leaderOf(world, 1)
      const follower = nodes.find(node => node.peerId !== leader.peerId)
      const group = follower.parts.engine.group(1)
      const step = group.step.bind(group)
      group.step = message => message.type === 'append' && step(message)

      const { index } = await write(leader, 1)
      await world.advance(100)
      t.equal(follower.parts.feed.readableThrough(1), index)
    },
    { engine: 'raft' },
  ),
)
