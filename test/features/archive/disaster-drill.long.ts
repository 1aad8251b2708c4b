// Many seeds of the disaster drill. To replay one: `SEED=7 node test/features/archive/disaster-drill.long.ts`.
import t from 'tap'
import { runDrill } from './disaster-drill.ts'

const chosen = process.env['SEED']
const seeds = chosen === undefined ? Array.from({ length: 14 }, (_, index) => index + 1) : [Number(chosen)]

t.setTimeout(900_000)
t.test('a short drill exercises every step', { timeout: 120_000 }, async t => {
  for (const [what, count] of Object.entries(await runDrill(t, 1, 55_000)))
    t.ok(count > 0, `the drill has exercised ${what}: ${count}`)
})

for (const seed of seeds)
  t.test(`seed ${seed}`, { timeout: 120_000 }, async t => {
    t.ok((await runDrill(t, seed)).checkedEvents > 0)
  })
