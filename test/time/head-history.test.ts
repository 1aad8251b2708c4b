// How long an entry has been waiting is known after a second, and after a month, in little memory.
import t from 'tap'
import { createHeadHistory } from '../../src/time/head-history.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

t.test('the age of an entry is known to a tenth, however old it is', async t => {
  const clock = createManualClock()
  const heads = new Map([[1, 0]])
  const history = createHeadHistory({ clock, heads: () => heads })
  const agoMs = (index: number): number => clock.now() - (history.firstSeenAt(1, index) ?? Number.NaN)
  const hourMs = 3600_000
  // An entry each second for three hours, and one each minute for a month.
  const heardAt: number[] = []
  for (const [stepMs, untilMs] of [
    [1000, 3 * hourMs],
    [60_000, 30 * 24 * hourMs],
  ] as const)
    while (clock.now() < untilMs) {
      await clock.advance(stepMs)
      heardAt.push(clock.now())
      heads.set(1, heardAt.length)
      history.advance()
    }
  for (const part of [0.05, 0.3, 0.6, 0.9, 0.99, 0.999]) {
    const seen = Math.floor(heardAt.length * part)
    const age = clock.now() - (heardAt[seen] ?? 0)
    t.ok(Math.abs(agoMs(seen) / age - 1) < 0.1, `${agoMs(seen)} ms for ${age} ms`)
  }
})
