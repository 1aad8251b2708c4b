// Runs in its own process: the test helpers bind the imports of node:crypto, which a program that embeds a node never does.
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import t from 'tap'
import { createNode } from '../../../src/index.ts'
import { createWorkplace, runHere } from '../../e2e/real-node.ts'
import { eventually } from '../../support/eventually.ts'
import { writeProject } from '../../support/write-project.ts'

t.setTimeout(300_000)
const timeoutMs = 60_000

t.test('the files of an embedded node are replayed code, and the program keeps its globals', async t => {
  const before = [Date, Math.random, randomUUID]
  const folder = writeProject(t, {
    'config/aggregates/invoice.js': `import { randomUUID } from 'node:crypto'
      export default { type: 'invoice', emptyState: {},
        handle: (_state, { type }) => ({ type, data: { link: randomUUID() } }),
        apply: (_state, { type }) => (type === 'Link' ? { link: randomUUID() } : {}) }`,
    'config/queries/invoices.js': `const { random } = Math
      export default { name: 'invoices',
        init: db => db.exec("create table if not exists invoices (issued, luck, created default (datetime('now')))"),
        handle: (_id, _events, { db }) => void db.prepare('insert into invoices (issued, luck) values (?, ?)').run(new Date().toISOString(), random()),
        answer: { all: db => db.prepare('select * from invoices').all() } }`,
    'config/queries/links.js': `import { createRequire } from 'node:module'
      const { randomBytes } = createRequire(import.meta.url)('node:crypto')
      export default { name: 'links', handle: () => void randomBytes(8) }`,
  })
  const node = await createNode({
    topic: 'test',
    partitions: 1,
    dataDirectory: join(folder, 'data'),
    configDirectory: join(folder, 'config'),
  })
  t.teardown(() => node.close())
  const send = (type: string) => node.execute('invoice', 'i-1', { type, data: {} }, { timeoutMs })
  await t.rejects(send('Link'), { code: 'AGGREGATE_FAILED', message: /crypto.randomUUID would give another/ })
  const { events } = await send('Issue')
  const [{ time }] = events
  t.match(await node.query('invoices', 'all', {}, { after: 'now', timeoutMs }), [
    { issued: time, created: time.slice(0, 19).replace('T', ' ') },
  ])
  t.match(await node.queries.verify('invoices'), { result: 'equal' })
  const errorOfLinks = async () => (await node.queries.list()).find(({ name }) => name === 'links').lastError
  await eventually(errorOfLinks, 'the query fails', timeoutMs)
  t.match(await errorOfLinks(), { message: /crypto.randomBytes would give another/ })
  t.ok([Date, Math.random, randomUUID].every((one, index) => one === before[index]))
})

t.test(
  'in the process of a node, a subclass of Date and a kept reference get the time of the event',
  async t => {
    const folder = writeProject(t, {
      'config/aggregates/invoice.js': `class Day extends Date {}
      const { now } = Date
      export default { type: 'invoice', emptyState: {},
        handle: () => ({ type: 'Issued', data: {} }),
        apply: () => ({ times: [new Day().getTime(), Day.now(), now()] }) }`,
    })
    const workplace = createWorkplace()
    t.teardown(() => workplace.close())
    const node = await workplace.start('a', ['--config', join(folder, 'config'), '--partitions', '1'])
    const ask = async (line: string) =>
      JSON.parse((await runHere([...line.split(' '), '--json', '--data-dir', node.dataDir])).stdout)
    const { events } = await ask('send-command invoice i-1 Issue')
    await node.kill('SIGTERM')
    await node.restart()
    t.strictSame((await ask('state invoice i-1')).state.times, Array(3).fill(Date.parse(events[0].time)))
  },
)
