// The sweeper on a partition that is in trouble. `ends.test.ts` covers it with real nodes.
import t, { type Test } from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { startSweeper } from '../../../src/features/retention/sweeper.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** The store has five entries. `broken`: what of the host fails. */
function sweep(
  t: Test,
  partition: { broken?: string; commitIndex: number; events: readonly object[]; stop?: object },
) {
  const clock = createManualClock()
  const closing = new AbortController()
  t.teardown(() => closing.abort())
  const unlessBroken = (name: string, answer: unknown) => async () => {
    if (name === partition.broken) throw new Error('a block is damaged')
    return answer
  }
  const { commitIndex, events } = partition
  const heldUp = startSweeper({
    clock,
    log: silentLog,
    closed: closing.signal,
    state: () => ({ writes: { stop: partition.stop ?? null } }),
    dataPartitions: () => [7],
    engine: { status: () => ({ role: 'leader', canServe: true, term: 1, commitIndex, durableIndex: 5 }) },
    host: {
      load: unlessBroken('load', { state: { ageMs: 0, rules: {} } }),
      execute: unlessBroken('execute', {}),
    },
    store: { readPartition: () => ({ events, throughIndex: 5 }) },
    rules: () => [{ key: 'order', owner: 'order', keepMs: 1000, filter: {}, matches: () => true }],
  } as unknown as Parameters<typeof startSweeper>[0])
  return { clock, heldUp }
}

for (const broken of ['load', 'execute']) {
  t.test(
    `while ${broken} of its notes fails, the events count as held up, since the first failure`,
    async t => {
      const partition = { broken, commitIndex: 5, events: [{ index: 5 }] }
      const { clock, heldUp } = sweep(t, partition)
      const sinceMs = clock.wallTime()
      await clock.advance(5000)
      t.same(heldUp(), [
        { owner: 'order', id: null, by: [{ text: 'partition 7: a block is damaged', nodes: [] }], sinceMs },
      ])
      partition.broken = 'nothing'
      await clock.advance(1000)
      t.same(heldUp(), [])
    },
  )
}

t.test('a leader that writes later than its followers is no failure', async t => {
  const { clock, heldUp } = sweep(t, { commitIndex: 6, events: [] })
  await clock.advance(5000)
  t.same(heldUp(), [])
})

t.test('it attempts no write while writes are stopped, and so reports no failure', async t => {
  const { clock, heldUp } = sweep(t, { broken: 'execute', commitIndex: 5, events: [{ index: 5 }], stop: {} })
  await clock.advance(5000)
  t.same(heldUp(), [])
})
