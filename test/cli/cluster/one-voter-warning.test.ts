// `members remove` warns before it leaves each partition with a single voter, also in a script.
import t from 'tap'
import { createServedWorld } from '../../support/served-world.ts'

t.test('members remove --yes warns only if too few members are left', async t => {
  const { start, stop, advance, cli } = await createServedWorld(t)
  for (const name of ['a', 'b', 'c', 'd']) await start(name, { partitions: 1 })
  async function remove(name: string) {
    await advance(10_000)
    await stop(name)
    await advance(2000)
    return await cli(`members remove ${name} --yes --data-dir a`)
  }
  t.match(await remove('d'), { code: 0, err: /^$/ })
  t.match(await remove('c'), { code: 0, err: /^warning: .* every partition will have 2, of which 1 votes/ })
})
