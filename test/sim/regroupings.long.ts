// Commands, events, workflows and readers continue exactly once through regroupings at random points.
import t from 'tap'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { simulateRegroupings } from './regrouping/simulate-regroupings.ts'
import { seedCount } from './test-seeds.ts'
import { optionsOf } from './worlds.ts'

t.setTimeout(hangDeadlineMs)

for (const engine of ['raft', 'database'] as const)
  t.test(`with the engine ${engine}`, async t => {
    let pending = 0
    for (let seed = 1; seed <= seedCount(1, 20); seed += 1) {
      const report = await simulateRegroupings(optionsOf('regroupings', seed, engine))
      t.equal(report.violation, null, `seed ${seed}`, { story: report.story })
      pending += report.pending
    }
    t.ok(pending > 0, `${pending} deliveries were pending at a regrouping`)
  })
