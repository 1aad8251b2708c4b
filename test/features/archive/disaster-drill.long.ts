// Many seeds of the disaster drill. To replay one: `SEED=7 node test/features/archive/disaster-drill.long.ts`.
import t from 'tap'
import { seedCount } from '../../sim/test-seeds.ts'
import { hangDeadlineMs } from '../../support/hang-deadline.ts'
import { runDrill } from './disaster-drill.ts'

const chosen = process.env['SEED']
const seeds =
  chosen === undefined ? Array.from({ length: seedCount(3, 14) }, (_, index) => index + 1) : [Number(chosen)]

t.setTimeout(hangDeadlineMs)
t.test('a short drill exercises every step', async t => {
  for (const [what, count] of Object.entries(await runDrill(t, 1, 55_000)))
    t.ok(count > 0, `the drill has exercised ${what}: ${count}`)
})

for (const seed of seeds)
  t.test(`seed ${seed}`, async t => {
    t.ok((await runDrill(t, seed)).checkedEvents > 0)
  })
