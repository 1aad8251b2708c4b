// `import` names the handlers and process managers that will react to an export.
import t from 'tap'
import { createNode } from '../../../src/node/create-node.ts'
import { counter } from '../../support/counter.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'

const cwd = await createFolder(t)
async function start(more = {}) {
  const http = { port: 0, token: 'secret' }
  const node = await createNode({
    topic: 'a',
    partitions: 1,
    dataDirectory: null,
    aggregates: [counter],
    http,
    ...more,
  })
  t.teardown(() => node.close())
  return node
}
const cli = (node, line: string, { token = 'secret', ...more } = {}) =>
  runCli(cwd, [...line.split(' '), '--url', node.http], { env: { GLYN_HTTP_TOKEN: token }, ...more })

const source = await start()
await source.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
await cli(source, 'export all.ndjson')
const target = await start({
  handlers: [
    { name: 'mail', filter: { aggregateTypes: ['counter'] }, handle() {} },
    { name: 'unrelated', filter: { aggregateTypes: ['order'] }, handle() {} },
  ],
  processes: [{ name: 'dunning', emptyState: null, correlate: () => null, react: () => [] }],
})

t.test('it names those that read the types of the file', async t => {
  const err = /^warning: these will react .*: handler mail, process dunning\./
  t.match(await cli(target, 'import all.ndjson'), { code: 0, err, out: /1 command written/ })
})

t.test('it names all of them before it reads a stream', async t => {
  const { code, err } = await cli(target, 'import -', { stdin: 'no export\n' })
  t.not(code, 0)
  t.match(err, /^warning: .*handler mail, handler unrelated, process dunning\./)
})

t.test('it says nothing if nothing reacts', async t => {
  t.hasStrict(await cli(source, 'import all.ndjson'), { code: 0, err: '' })
})

t.test('a token that may not read the status still imports', async t => {
  const { token } = await target.tokens.create('importer', { may: ['append'] })
  t.match(await cli(target, 'import all.ndjson', { token }), { code: 0, err: /cannot be listed/ })
})
