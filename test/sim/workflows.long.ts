// The guarantees of workflows hold through failovers, releases, erasures, a restore and a regrouping.
import t from 'tap'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { seedCount } from './test-seeds.ts'
import { simulateWorkflows } from './workflows/simulate-workflows.ts'
import { optionsOf } from './worlds.ts'

t.setTimeout(hangDeadlineMs)

const counted = ['repeatedCalls', 'approvals', 'timeouts', 'cancellations', 'refunds', 'heldErasures']

t.test('with both engines', async t => {
  const totals = Object.fromEntries(counted.map(name => [name, 0]))
  for (const engine of ['raft', 'database'] as const)
    for (let seed = 1; seed <= seedCount(1, 20); seed += 1) {
      const report = await simulateWorkflows(optionsOf('workflows', seed, engine))
      t.equal(report.violation, null, `${engine}, seed ${seed}`, { story: report.story })
      for (const name of counted) totals[name] += report[name]
    }
  for (const [name, total] of Object.entries(totals)) t.ok(total > 0, `${name}: ${total}`)
})
