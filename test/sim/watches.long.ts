// Live queries in clusters with faults.
import t from 'tap'
import { simulate } from '../../src/testing/index.ts'
import { worlds } from './worlds.ts'

const seeds = 8
t.setTimeout(900_000)

t.test('a watch never gets an older answer, and the last one arrives', async t => {
  for (let seed = 1; seed <= seeds; seed += 1) {
    const { violation, story } = await simulate(worlds.watches(seed))
    t.equal(violation, null, `seed ${seed}`, { story })
  }
})
