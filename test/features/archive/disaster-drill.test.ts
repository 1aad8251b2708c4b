// One seed of the disaster drill. `SEED=7` runs another one, and disaster-drill.long.ts runs many.
import t from 'tap'
import { runDrill } from './disaster-drill.ts'

t.setTimeout(300_000)
for (const seed of process.env['SEED'] === undefined ? [1] : [Number(process.env['SEED'])])
  t.test(`seed ${seed}`, { timeout: 120_000 }, async t => {
    const counts = await runDrill(t, seed)
    for (const [what, count] of Object.entries(counts))
      t.ok(count > 0, `the drill has exercised ${what}: ${count}`)
  })
