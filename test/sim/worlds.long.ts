// More seeds of the worlds that other test files run with one seed.
import t from 'tap'
import { simulate } from '../../src/testing/index.ts'
import { useAllSeeds } from './test-seeds.ts'
import { worlds } from './worlds.ts'

const seeds = 20
t.setTimeout(900_000)

for (const [world, count] of [
  ['consumers', 'consumed'],
  ['erasure', 'forgotten'],
  ['migrations', 'migrated'],
] as const) {
  t.test(`${seeds} seeds of the world ${world}`, async t => {
    let total = 0
    for (let seed = 1; seed <= seeds; seed += 1) {
      const report = await simulate(worlds[world](seed))
      t.equal(report.violation, null, `seed ${seed}`, { story: report.story })
      total += report[count]
    }
    t.ok(total > seeds, `${count}: ${total}`)
  })
}

useAllSeeds()
await import('./parts.test.ts')
await import('./seeds.test.ts')
await import('./simulate.test.ts')
