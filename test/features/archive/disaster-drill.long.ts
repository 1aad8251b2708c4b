// Many seeds of the disaster drill, at full length. To replay one: `SEED=7 node test/features/archive/disaster-drill.test.ts`.
import t from 'tap'
import { runDrill } from './disaster-drill.ts'

t.setTimeout(900_000)
for (let seed = 1; seed <= 14; seed += 1)
  t.test(`seed ${seed}`, { timeout: 120_000 }, async t => {
    t.ok((await runDrill(t, seed)).checkedEvents > 0)
  })
