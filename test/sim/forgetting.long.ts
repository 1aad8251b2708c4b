// The guarantees of `forget` hold during deletions, rollouts, rebuilds, failovers, absences and regroupings.
import t from 'tap'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { simulateForgetting } from './forgetting/simulate-forgetting.ts'
import { seedCount } from './test-seeds.ts'
import { optionsOf } from './worlds.ts'

t.setTimeout(hangDeadlineMs)

/** The first seed of both engines is enough for these. */
const common = ['forgotten', 'duringRollouts', 'duringAbsences', 'deleted', 'keptAmounts', 'reusedAddresses']
const rare = ['duringBuilds', 'erasedCalls', 'unknownCalls', 'blockedRebuilds']

t.test('with both engines', async t => {
  const seeds = seedCount(1, 20)
  const totals = Object.fromEntries([...common, ...(seeds > 1 ? rare : [])].map(name => [name, 0]))
  for (const engine of ['raft', 'database'] as const)
    for (let seed = 1; seed <= seeds; seed += 1) {
      const report = await simulateForgetting(optionsOf('forgetting', seed, engine))
      t.equal(report.violation, null, `${engine}, seed ${seed}`, { story: report.story })
      for (const name of Object.keys(totals)) totals[name] += report[name]
    }
  for (const [name, total] of Object.entries(totals)) t.ok(total > 0, `${name}: ${total}`)
})
