// More seeds than `npm test` has time for, see seeds.test.ts, and every seed that ever failed.
import t from 'tap'
import { simulate } from '../../src/testing/simulate.ts'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { readFailedSeeds } from './failed-seeds.ts'
import { seedCount } from './test-seeds.ts'
import { optionsOf, worlds } from './worlds.ts'

const more = Array.from({ length: seedCount(3, 18) }, (_, place) => worlds.any(5 + place))
const failed = readFailedSeeds().map(({ seed, world = 'any', engine }) => optionsOf(world, seed, engine))

t.setTimeout(hangDeadlineMs)

t.test('every seed passes', async t => {
  let accepted = 0
  for (const options of [...more, ...failed]) {
    const report = await simulate(options)
    accepted += report.accepted
    if (!report.ok) t.fail(`seed ${options.seed}: ${report.violation}`, { story: report.story })
  }
  t.ok(accepted > 500, `${accepted} commands were accepted: a world without traffic proves nothing`)
})
