// A question with a position token does not wait for gossip on a node without the partition.
import t from 'tap'
import { startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, totals } from '../live-queries/totals.ts'

t.test('a node asks the leader when a token is ahead of it, and does not trust the token', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 2, { replicas: 1, partitions: 1, queries: [totals()] })
    const remote = nodes.find(({ parts }) => !parts.isLocal(1))
    world.network.setFate(({ kind }) => (kind === 'gossip' ? 'lost' : 1))
    for (let total = 1; total <= 5; total += 1) {
      const { token: after } = await add(remote, 'c-1')
      t.equal(await remote.query('totals', 'of', { id: 'c-1' }, { after, timeoutMs: 100 }), total)
    }

    const head = remote.parts.feed.heads().get(1)
    const ahead = remote.query('totals', 'of', { id: 'c-1' }, { after: `1:${head + 50}`, timeoutMs: 100 })
    await t.rejects(ahead, { code: 'QUERY_LAGGING' })
    t.equal(remote.parts.feed.heads().get(1), head)
  }),
)
