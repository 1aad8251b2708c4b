// A short run of the disaster drill. `SEED=7` runs that seed at full length, and disaster-drill.long.ts runs many.
import t from 'tap'
import { runDrill } from './disaster-drill.ts'

const seed = process.env['SEED']

t.setTimeout(300_000)
t.test(`seed ${seed ?? 1}`, { timeout: 120_000 }, async t => {
  const counts = seed === undefined ? await runDrill(t, 1, 55_000) : await runDrill(t, Number(seed))
  for (const [what, count] of Object.entries(counts))
    t.ok(count > 0, `the drill has exercised ${what}: ${count}`)
})
