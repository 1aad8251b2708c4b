// The sweeper when its own notes fail, which no rule can know of. runtime/ends has it with real nodes.
import t from 'tap'
import { levelForRemovals } from '../../src/cluster/cluster-state.ts'
import { silentLog } from '../../src/core/log.ts'
import { startSweeper } from '../../src/runtime/removal/sweeper.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

for (const step of ['load', 'execute'] as const) {
  t.test(
    `while ${step} of its notes fails, the events count as held up, since the first failure`,
    async t => {
      const clock = createManualClock()
      const closing = new AbortController()
      t.teardown(() => closing.abort())
      let isBroken = true
      const unlessBroken = (name: string, answer: unknown) => async () => {
        if (isBroken && name === step) throw new Error('a block is damaged')
        return answer
      }
      const heldUp = startSweeper({
        clock,
        log: silentLog,
        closed: closing.signal,
        parts: {
          state: () => ({ level: levelForRemovals }),
          dataPartitions: () => [7],
          engine: { status: () => ({ role: 'leader', canServe: true, term: 1, commitIndex: 5 }) },
          host: {
            load: unlessBroken('load', { state: { ageMs: 0, rules: {} } }),
            execute: unlessBroken('execute', {}),
          },
        },
        store: { readPartition: () => ({ events: [{ index: 5 }], throughIndex: 5 }) },
        rules: () => [{ key: 'order', owner: 'order', keepMs: 1000, filter: {}, isMeant: () => true }],
      } as unknown as Parameters<typeof startSweeper>[0])
      const sinceMs = clock.wallTime()

      await clock.advance(5000)
      t.same(heldUp(), [
        { owner: 'order', id: null, by: [{ text: 'partition 7: a block is damaged', nodes: [] }], sinceMs },
      ])
      isBroken = false
      await clock.advance(1000)
      t.same(heldUp(), [])
    },
  )
}
