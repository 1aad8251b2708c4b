// `claims` on a node that lags behind the log.
import t from 'tap'
import { defineAggregate } from '../../../src/index.ts'
import { createServedWorld } from '../../support/served-world.ts'

const member = defineAggregate({
  type: 'member',
  emptyState: { email: null },
  handle: (_, { data }) => ({ type: 'Joined', data }),
  apply: (_, { data }) => data,
  claims: ({ email }) => (email === null ? [] : [`email:${email}`]),
})

t.test('`claims` covers every acknowledged aggregate, also on a node that lags', async t => {
  const world = await createServedWorld(t)
  const options = { aggregates: [member], partitions: 1 }
  const node = await world.start('a', options)
  await world.start('q', { ...options, role: 'query' })
  await world.advance(5000)
  world.network.setFate(({ kind }) => (kind === 'gossip' ? 'lost' : 1))
  for (const id of ['ann', 'bob']) await node.execute('member', id, { type: 'Join', data: { email: id } })
  const { out } = await world.cli('claims member --json --data-dir q')
  t.match(JSON.parse(out), { aggregates: 2, conflicts: [], failed: [] })
})
