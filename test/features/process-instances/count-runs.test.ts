// Each leader reports only its most common steps, and the sums are exact nevertheless.
import t from 'tap'
import { createRunCounts } from '../../../src/features/process-instances/count-runs.ts'
import { createRunIndexes } from '../../../src/features/process-instances/run-indexes.ts'
import { RunTable } from '../../../src/features/process-instances/run-table.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

t.test('a step that is rare on one leader counts in full', async t => {
  const items = Array.from({ length: 150 }, (_, at) => `item ${at}`)
  const tables = [
    ['pay', 'pay'],
    [...items, 'pay'],
  ].map(steps => {
    const table = new RunTable()
    t.teardown(() => table.close())
    for (const [at, step] of steps.entries())
      table.replace(`run-${at}`, undefined, { runStatus: 'running', steps: [step], sequence: 2, version: 1 })
    return table
  })
  const needs = {
    clock: systemClock,
    host: { head: async () => 1 },
    dataPartitions: () => [0, 1],
    table: { leaderOf: partition => ({ leader: `node-${partition}` }) },
    members: { method: (_name, _outage, handle) => ({ on: (_peer, request) => handle(request) }) },
  }
  const count = createRunCounts(needs, async (_, heads, read) => read(tables[heads.has(0) ? 0 : 1], heads))
  const { runs } = await count('fulfil', { timeoutMs: 60_000 })
  t.strictSame([runs.steps[0], runs.steps.length], [{ step: 'pay', runs: 3, failing: 0 }, 100])
  t.strictSame([runs.statuses.running, runs.hasMoreSteps], [153, true])
})

t.test('an index shares the thread with commands while it lists the ids of removed runs', async t => {
  const calls = []
  const pages = [['a'], ['b'], []]
  const closed = new AbortController()
  t.teardown(() => closed.abort())
  const useIndex = createRunIndexes({
    clock: createManualClock(),
    closed: closed.signal,
    readBudget: { nextPage: async () => calls.push('budget') },
    store: {
      aggregates({ type }) {
        calls.push('list')
        return pages.shift().map(id => ({ type, id, sequence: 0 }))
      },
    },
  })
  await useIndex('fulfil', new Map([[1, 0]]), () => {})
  t.match(calls.join(' '), /^(budget list ?){3}/)
})
