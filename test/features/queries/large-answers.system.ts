// G6 with the production memory limit: a question that needs too much memory fails, and its node keeps running.
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createNode } from '../../../src/index.ts'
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

t.test('a question that needs too much memory fails alone', async t => {
  const configDirectory = directoryOf(t)
  cpSync(join(root, 'config', 'aggregates'), join(configDirectory, 'aggregates'), { recursive: true })
  mkdirSync(join(configDirectory, 'queries'))
  writeFileSync(join(configDirectory, 'queries', 'large.mjs'), query)
  const node = await createNode({ topic: 'bank', dataDirectory: null, partitions: 1, configDirectory })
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
