// How many copies of a commit's gossip the members of a large cluster receive, also while a link is stuck.
import t from 'tap'
import { counter } from '../support/counter.ts'
import { add, idIn, leaderOf, startCluster } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const partitions = 2

t.test('a member receives at most two copies, and one at once if its link to the author is stuck', t =>
  onVirtualTime(
    t,
    async world => {
      const nodes = await startCluster(world, 6, { partitions })
      const author = leaderOf(world, 1)
      const voters = (await author.status()).partitions.find(({ id }) => id === 1).voters
      const far = nodes.find(({ peerId }) => !voters.includes(peerId))
      await world.advance(5000)
      for (const isLost of [false, true]) {
        const copies = []
        world.network.setFate(({ kind, from, to }) => {
          if (kind !== 'gossip') return 1
          copies.push(to)
          return isLost && from === author.peerId && to === far.peerId ? 500 : 1
        })
        const { position } = await author.execute(counter, idIn(1, partitions), add(1))
        await world.advance(20)
        t.equal(far.parts.feed.heads().get(1), position.index)
        t.equal(new Set(copies).size, 5)
        t.ok(copies.length <= 10, `${copies.length} copies`)
        await world.advance(6000)
      }
    },
    { engine: 'raft' },
  ),
)
