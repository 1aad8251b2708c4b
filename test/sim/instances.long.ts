// Under faults, the instances of process managers receive their inputs in the causal order, and every wait ends.
import t from 'tap'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { simulate } from './scenarios/simulate.ts'
import { seedCount } from './test-seeds.ts'
import { optionsOf } from './worlds.ts'

t.setTimeout(hangDeadlineMs)

/** With these faults, clients still get many commands through. */
const faults = ['crash', 'pause', 'restart', 'slow-link'] as const

for (const engine of ['raft', 'database'] as const)
  t.test(`through elections, pauses, upgrades and restores, with the engine ${engine}`, async t => {
    const options = engine === 'database' ? { faults, databaseFaults: [] } : { faults }
    // The first three seeds include a pause, a restore and an upgrade.
    for (let seed = 1; seed <= seedCount(3, 20); seed += 1) {
      const report = await simulate({ ...optionsOf('instances', seed, engine), ...options })
      t.equal(report.violation, null, `seed ${seed}`, { story: report.story })
      t.ok(report.accepted > 0, `${report.accepted} commands were accepted`)
    }
  })

t.test('while one partition stalls for some seconds', async t => {
  const stall = { ordered: true, standstill: true, upgrades: false, restores: false, faults: [] }
  const report = await simulate({ ...optionsOf('instances', 2), ...stall, seconds: 0.5, clients: 6 })
  t.equal(report.violation, null, 'seed 2', { story: report.story })
})
