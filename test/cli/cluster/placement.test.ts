// `placement` explains why the cluster differs from its plan.
import t from 'tap'
import { createServedWorld } from '../../support/served-world.ts'

t.test('a member that is down is named, and no transfer to it is announced', async t => {
  const world = await createServedWorld(t)
  for (const name of ['a', 'b', 'c']) await world.start(name, { partitions: 3 })
  await world.advance(30_000)
  t.notMatch((await world.cli('placement --data-dir a')).out, 'cannot be reached')
  await world.stop('c')
  await world.advance(10_000)
  const { out } = await world.cli('placement --data-dir a')
  t.match(out, /^c cannot be reached/m)
  t.notMatch(out, /being transferred|as planned/)
})
