// G6 with the production memory limit: a question that needs too much memory fails, and its node keeps running.
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { systemPorts } from '../../../src/node/node-ports.ts'
import { startNode } from '../../../src/node/start-node.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { root } from '../../support/snippets.ts'

t.setTimeout(180_000)

const query = `
  import { defineQuery } from 'glyn-node'
  const rows = 'with recursive n(i) as (select 1 union all select i + 1 from n limit ?) ' +
    'select i, hex(zeroblob(2000)) || i as text from n'
  export default defineQuery({ name: 'large', version: 1, init() {}, handle() {}, answer: {
    rows: (db, { count }) => db.prepare(rows).all(count),
  } })`

// On a slow, busy machine, the time limit of a question would otherwise expire before the memory limit is reached.
const patientClock: typeof systemPorts.clock = {
  ...systemPorts.clock,
  after: (ms, work) => systemPorts.clock.after(ms === queryLimits.batchMsMax ? 50_000 : ms, work),
}

t.test('a question that needs too much memory fails alone', async t => {
  const configDirectory = directoryOf(t)
  cpSync(join(root, 'config', 'aggregates'), join(configDirectory, 'aggregates'), { recursive: true })
  mkdirSync(join(configDirectory, 'queries'))
  writeFileSync(join(configDirectory, 'queries', 'large.mjs'), query)
  const node = await startNode(
    { topic: 'bank', dataDirectory: null, partitions: 1, configDirectory },
    {},
    { ...systemPorts, clock: patientClock },
  )
  const ask = (count: number) => node.query('large', 'rows', { count }, { timeoutMs: 60_000 })
  try {
    for (const [what, count] of [
      ['the rows do not fit', 1_000_000],
      ['the rows fit, but not together with their JSON', 110_000],
    ] as const) {
      await t.rejects(ask(count), { code: 'QUERY_FAILED', message: /MiB of memory.* allowed: 512/ }, what)
      const outcome = await node.execute('bank_account', `acc-${count}`, { type: 'OpenAccount', data: {} })
      t.equal(outcome.type, 'accepted')
      t.match(await ask(2), [{ i: 1 }, { i: 2 }], 'the query answers again')
    }
  } finally {
    await node.close()
  }
})
