// `check` and `doctor` warn about values that change when they are stored, and still succeed.
import { join } from 'node:path'
import t from 'tap'
import { createNode } from '../../../src/index.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { createConfigs, textsOf } from './shop.ts'

const purse = (type: string, fields: string) => `import { defineAggregate } from 'glyn-node'
  export default defineAggregate({ type: '${type}', ${fields} emptyState: { count: 0 },
    handle: (_, { data }) => ({ type: 'Used', data }),
    apply: ({ count }, { data }) => ({ count: count + 1, owners: count < 30 ? {} : { [data.owner]: { usedAt: new Date(0) } } }) })`

t.test('they name a state that turns snapshots off, and a whole number in a text column', async t => {
  const folder = await createFolder(t)
  const config = createConfigs(folder)({
    'aggregates/purse.js': purse('purse', 'snapshotEvery: 10,'),
    'aggregates/bag.js': purse('bag', ''),
    'queries/uses.js': `import { defineQuery } from 'glyn-node'
      export default defineQuery({ name: 'uses', init: db => db.exec('create table if not exists uses (id text, number text)'),
        handle(id, events, { db }) { for (const { sequence } of events) db.prepare('insert into uses values (?, ?)').run(id, sequence) } })`,
  })
  const node = await createNode({
    topic: 't',
    partitions: 1,
    dataDirectory: join(folder, 'data'),
    configDirectory: config,
  })
  t.teardown(() => node.close())
  for (const type of ['purse', 'bag'])
    for (let count = 0; count < 40; count += 1)
      await node.execute(type, 'a', { type: 'Use', data: { owner: 'ann@example.org' } })
  await node.close()
  const run = async (...words: string[]) => {
    const { code, out } = await runCli(folder, [...words, '--config', config, '--data-dir', 'data', '--json'])
    t.equal(code, 0, `${words[0]} succeeds`)
    return JSON.parse(out)
  }

  const report = await run('check', '--against', config, '--strict', '--fail-on-risk')
  t.strictSame(textsOf(report, 'warning'), [
    'aggregate purse: a state that is not JSON turns snapshots off: the field owners.*.usedAt is a Date after purse/a/40',
    "query uses: stores whole numbers as text with a fraction, such as '666.0' for 666, in uses.number",
  ])
  t.match(textsOf(report, 'ok').join('\n'), 'aggregate purse: replayed 1 aggregate')
  const { checks } = await run('doctor', '--deep')
  t.match(
    checks.filter(({ name, state }) => name === 'snapshots' && state === 'warning'),
    [{ text: 'state.owners["ann@example.org"].usedAt is a Date', remedy: 'Use an ISO 8601 string' }],
  )
})
