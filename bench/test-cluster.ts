// Measures the CPU time of a simulated day in a test cluster of three nodes, while one call of an activity keeps timing out.
import { defineActivity, defineAggregate } from '../src/index.ts'
import { createTestCluster } from '../src/testing/index.ts'
import { inSeconds, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const invoice = defineAggregate({
  type: 'invoice',
  emptyState: {},
  handle: () => ({ type: 'Issued', data: {} }),
  apply: state => state,
})

await runPart(async (_settings, cleanUp) => {
  let calls = 0
  const charge = defineActivity({
    name: 'charge',
    filter: { eventTypes: ['Issued'] },
    timeoutMs: 3000,
    async handle(): Promise<undefined> {
      calls += 1
      await cluster.waitFor(new Promise(() => {}))
    },
  })
  const cluster = await createTestCluster({ nodes: 3, aggregates: [invoice], handlers: [charge] })
  cleanUp(() => cluster.close())
  await cluster.nodes[0].execute(invoice, 'i-1', { type: 'Issue', data: {} })
  const before = process.cpuUsage()
  await cluster.advance('24h')
  const { user, system } = process.cpuUsage(before)
  return [
    row('test-cluster', 'a provider that never answers', {
      'CPU time': inSeconds((user + system) / 1e6),
      calls: plain(calls),
    }),
  ]
})
