// Aggregates load from slow disks while leaders change.
import t from 'tap'
import { simulate } from '../../src/testing/index.ts'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { worlds } from './worlds.ts'

t.setTimeout(hangDeadlineMs)

t.test('loads that wait for the disk lose and repeat no command', async t => {
  for (const seed of [1, 2, 3, 4]) {
    const { violation, story } = await simulate(worlds.loads(seed))
    t.equal(violation, null, `seed ${seed}`, { story })
  }
})
