// The one order of all events under all that could disturb it, see `worlds.ts`; and wrong clocks change nothing of it.
import t from 'tap'
import { simulate } from '../../src/testing/index.ts'
import { worlds } from './worlds.ts'

t.setTimeout(600_000)

t.test('it holds through an upgrade, a partition that stands still, and a restore', async t => {
  for (const seed of [1, 2, 3, 4]) {
    const all = { upgrades: true, standstill: true, restores: true, reacts: seed % 2 === 0 }
    const { violation, story } = await simulate({ ...worlds.order(seed), ...all })
    t.equal(violation, null, `seed ${seed}`, { story })
  }
})

t.test(
  'with clocks that jump by hours and years, each event comes where it does with right ones',
  async t => {
    const orders = new Set<string>()
    for (const seed of [1, 2, 3, 4]) {
      // Timers of processes go by the calendar, and so does the history from before the first cut.
      const world = { ...worlds.order(seed), reacts: false, upgrades: false, restores: false }
      const right = await simulate({ ...world, clockJumps: false })
      const wrong = await simulate({ ...world, clockJumps: true })
      t.same([right.violation, wrong.violation], [null, null])
      t.equal(wrong.orderHash, right.orderHash, `seed ${seed}`)
      t.not(wrong.traceHash, right.traceHash, 'clocks have jumped')
      orders.add(right.orderHash)
    }
    t.equal(orders.size, 4, 'other events have another hash')
  },
)
