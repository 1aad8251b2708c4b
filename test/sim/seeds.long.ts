// More seeds than `npm test` has time for, see seeds.test.ts, and every seed that ever failed.
import t from 'tap'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { readFailedSeeds } from './failed-seeds.ts'
import { seedCount } from './test-seeds.ts'
import { optionsOf, simulateIn } from './worlds.ts'

const more = Array.from({ length: seedCount(3, 18) }, (_, place) => ({ seed: 5 + place }))

t.setTimeout(hangDeadlineMs)

t.test('every seed passes', async t => {
  let accepted = 0
  for (const { seed, world = 'any', engine } of [...more, ...readFailedSeeds()]) {
    const report = await simulateIn(world, optionsOf(world, seed, engine))
    accepted += report.accepted
    if (!report.ok) t.fail(`seed ${seed}: ${report.violation}`, { story: report.story })
  }
  t.ok(accepted > 500, `${accepted} commands were accepted: a world without traffic proves nothing`)
})
