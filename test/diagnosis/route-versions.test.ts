// A node reports the current code of its routes, apart from the version of its other code.
import t from 'tap'
import { trackCodeVersion } from '../../src/diagnosis/code-version.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

t.test('a reloaded route is reported, and the code then settles again', async t => {
  const clock = createManualClock()
  let hook = 'first'
  const describe = trackCodeVersion({
    clock,
    aggregates: new Map(),
    reactions: { code: () => [] },
    queries: { host: { code: () => [] } },
    routes: { code: () => ({ hook }) },
  })
  const { version } = describe([])
  await clock.advance(1000)
  t.has(describe([]), { routes: { hook: 'first' }, settledForMs: 1000 })
  hook = 'second'
  t.has(describe([]), { version, routes: { hook: 'second' }, settledForMs: 0 })
  await clock.advance(500)
  t.has(describe([]), { settledForMs: 500 })
})
