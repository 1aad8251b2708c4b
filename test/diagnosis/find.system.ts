// A search on SQLite, which stores a commit index only with the next write.
import t from 'tap'
import { createPlace } from '../readers/reactions/on-a-node.ts'
import { aggregates, callsOf } from '../readers/workflow/shop.ts'

t.test('a search by prefix finds the aggregates of the last commit', async t => {
  const node = await createPlace(t).start({ aggregates })
  const ids = ['xy1', 'xy2', 'xy3']
  await Promise.all(ids.map(id => callsOf(node).emit('Placed', id)))
  const { found } = await node.find('xy')
  t.strictSame(
    found.map(({ aggregate }) => aggregate.id),
    ids,
  )
})
