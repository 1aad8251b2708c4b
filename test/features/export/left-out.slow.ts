// `export` and `consumers remove` name what stays behind.
import { join } from 'node:path'
import t from 'tap'
import { leftOutOfNode } from '../../../src/cli/history/count-running.ts'
import { createNode, defineActivity } from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { add } from '../../support/steering.ts'
import { catchUp, createMemoryDatabase } from '../projections/memory-database.ts'

const cwd = await createFolder(t)
let calls = 0
const carrier = defineActivity({
  name: 'carrier',
  handle() {
    calls += 1
    throw new Error('the service is down')
  },
})
const node = await createNode({
  topic: 'shop',
  partitions: 1,
  dataDirectory: join(cwd, 'data'),
  control: true,
  http: { port: 0, token: 'secret' },
  aggregates: [counter],
  handlers: [carrier],
})
t.teardown(() => node.close())
const cli = (line: string) => runCli(cwd, line.split(' '))
const withToken = (line: string, token: string) =>
  runCli(cwd, [...line.split(' '), '--url', node.http], { env: { GLYN_HTTP_TOKEN: token } })
const { token } = await node.tokens.create('shop-page', { may: ['events', 'status'] })
await node.consumers.create('accounting')
await node.execute('counter', 'a', add(1))
await eventually(() => calls > 0, 'the call has failed')

t.test('a running node names its unfinished calls, consumers and access tokens', async t => {
  const { code, err } = await cli('export all.ndjson')
  t.equal(code, 0)
  t.match(err, /^not exported: .*unfinished calls.*: activity carrier \(\d+ entr\w+ unfinished\)$/m)
  t.match(err, /^not exported: consumers.*: accounting/m)
  t.match(err, /^not exported: access tokens: shop-page$/m)
  t.match(err, /^not exported: the settings of the cluster/m)
  t.match(JSON.parse((await cli('export json.ndjson --json')).out).running.others, { 2: /shop-page/ })
})

t.test('readers with a backlog come first, and a lag that lacks partitions is unknown', async t => {
  const listing = (...items) => ({ list: async () => items })
  const client = {
    handlers: listing({ kind: 'handler', name: 'ship', lag: 0, isComplete: false }),
    processes: listing(),
    consumers: listing(
      { name: 'idle', lag: 0, unknown: [] },
      { name: 'unreported', lag: 0, unknown: [1] },
      { name: 'slow', lag: 2, unknown: [1] },
    ),
    tokens: listing(),
  }
  const [reactions, consumers] = await Array.fromAsync(leftOutOfNode(client))
  t.match(reactions, ': handler ship (unfinished entries unknown)')
  t.match(consumers, /: slow \(2 entries unfinished, and more unknown\), unreported \(.* unknown\), idle$/)
})

t.test('what the access token may not list is named as a kind', async t => {
  t.match(await withToken('export limited.ndjson', token), {
    code: 0,
    err: /access tokens, if there are any\. They cannot be listed/,
  })
})

t.test('the removal of a projection says where its checkpoint is', async t => {
  const operator = await node.tokens.create('operator', { may: ['operate'] })
  const remove = async (run: () => Promise<{ out: string }>) => {
    await catchUp(node, createMemoryDatabase())
    return (await run()).out
  }
  const line = 'consumers remove revenue'
  t.match(
    await remove(() => cli(line)),
    /Its checkpoint stays in your database, in the table glyn_checkpoints/,
  )
  t.same(JSON.parse(await remove(() => cli(`${line} --json`))), {
    removed: 'revenue',
    isCheckpointKept: true,
  })
  t.match(await remove(() => withToken(line, operator.token)), /checkpoint.* stays in your database/)
})

t.test('a stopped node names the kinds', async t => {
  await node.close()
  const { err } = await cli('export stopped.ndjson')
  for (const kind of ['unfinished calls', 'consumers', 'access tokens'])
    t.match(err, new RegExp(`^not exported: .*${kind}.*, if there are any$`, 'm'))
})
