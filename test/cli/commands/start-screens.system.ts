// What a person sees of `start`, `dev` and `status` on a terminal of 80 columns, with a real node and real files.
import { appendFile, cp, mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { run } from '../../../src/cli/main.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { withoutStalls } from '../../support/without-stalls.ts'

t.setTimeout(180_000)
const root = join(import.meta.dirname, '../../..')
const terminal = { isTTY: true, env: { NO_COLOR: '1' } }

async function createProject(t) {
  const cwd = await createFolder(t)
  await cp(join(root, 'config/aggregates'), join(cwd, 'config/aggregates'), { recursive: true })
  await mkdir(join(cwd, 'config/queries'))
  await mkdir(join(cwd, 'node_modules'))
  await symlink(join(root, 'node_modules/zod'), join(cwd, 'node_modules/zod'))
  await writeFile(join(cwd, 'package.json'), '{"type":"module"}')
  return cwd
}

async function start(cwd, args) {
  const io = createMemoryIo(cwd, terminal)
  const ended = run([...args, '--topic', 'bank', '--listen', '127.0.0.1:0', '--partitions', '2'], io)
  await eventually(() => io.out().includes('Try this'), 'the ready block')
  let seen = 0
  return {
    io,
    block: io.out().replaceAll(/127\.0\.0\.1:\d+/g, '127.0.0.1:4001'),
    /** Returns the log since the last call. A slow machine also announces builds and the forming of the cluster. */
    async logUntil(text) {
      await eventually(() => io.err().slice(seen).includes(text), text)
      const lines = io.err().slice(seen)
      seen += lines.length
      return withoutStalls(lines)
        .replaceAll(/^\d\d:\d\d:\d\d[+-]\d\d:\d\d /gm, '')
        .replaceAll(/^(forming cluster|waiting for a leader|query ids: ids\.ts has changed: the).*\n/gm, '')
        .replaceAll(/after [\d.]+ s/g, 'after 0.1 s')
    },
    stop() {
      io.signal('SIGINT')
      return ended
    },
  }
}

const query = ({ table = 'table', handle = '' }) => `import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'ids',
  init(db) {
    db.exec('create ${table} if not exists ids (id text)')
  },
  handle(id) {
    ${handle}
  },
  answer: { one: () => 1 },
})
`

t.test('start shows one block, a line for each change, and the source of each mistake', async t => {
  const cwd = await createProject(t)
  const node = await start(cwd, ['start'])
  t.teardown(node.stop)
  t.equal(
    node.block,
    `ready; Ctrl-C stops it

  topic       bank
  address     127.0.0.1:4001
  aggregates  bank_account
  queries     none
  watching    config/queries; drop a file there to add a query

Other nodes join with --bootstrap 127.0.0.1:4001.
Try this in another terminal:
  glyn-node send-command bank_account example-1 OpenAccount

`,
  )
  const suggested = node.block.trim().split('\n').at(-1).trim().split(' ').slice(1)
  t.match(await runCli(cwd, suggested), { code: 0, out: /^accepted/ }, 'the suggested command works')

  const file = join(cwd, 'config/queries/ids.ts')
  await writeFile(file, query({}))
  t.equal(
    await node.logUntil('is new'),
    'query ids: ids.ts is new, so the query starts\n',
    'no election is shown',
  )
  t.match(await runCli(cwd, ['query', 'ids', 'one']), { code: 0 })
  await writeFile(file, query({ handle: '// changed' }))
  t.equal(await node.logUntil('version answers'), 'query ids: the new version answers, after 0.1 s\n')

  await writeFile(file, query({ handle: 'const id = 1' }))
  t.equal(
    await node.logUntil('still answers'),
    `error: the new version of query ids: config/queries/ids.ts: syntax error at line 8: Identifier 'id' has already been declared; retrying in 30000 ms
    at config/queries/ids.ts:8:11
    8 |     const id = 1
      |           ^
    The previous version still answers.
`,
  )

  await writeFile(file, query({ table: 'tabel' }))
  t.equal(
    await node.logUntil('still answers'),
    `error: the new version of query ids: near "tabel": syntax error; retrying in 30000 ms
    at config/queries/ids.ts:5:8
    5 |     db.exec('create tabel if not exists ids (id text)')
      |        ^
    The previous version still answers.
`,
  )
  const problem = async options =>
    /^problem:.*?(?=^note:)/ms.exec((await runCli(cwd, ['status'], options)).out)?.[0]
  t.match(
    await problem(terminal),
    `
         at config/queries/ids.ts:5:8
         5 |     db.exec('create tabel if not exists ids (id text)')
           |        ^
         the old one keeps answering; correct the file
`,
  )
  t.match(await problem({}), /ids\.ts:5:8\n +the old one/, 'a pipe gets the position without the source')
  t.notMatch((await runCli(cwd, ['status', '--json'])).out, 'create tabel', 'the node sends no source')

  await writeFile(file, query({ handle: "throw new Error('no way')" }))
  t.match(
    await node.logUntil('still answers'),
    `warning: the new version of query ids: no way; retrying in 100 ms
    at config/queries/ids.ts:8:11
    8 |     throw new Error('no way')
      |           ^
    The previous version still answers.
`,
  )

  await rm(file)
  t.match(
    await node.logUntil('was deleted'),
    /^query ids: ids.ts was deleted, so the query stops; .* 24 h\n/m,
  )
})

t.test('dev suggests no write to a history, and shows the source of a broken aggregate', async t => {
  const cwd = await createProject(t)
  const target = ['--data-dir', 'my data']
  const first = await start(cwd, ['dev', ...target])
  await runCli(cwd, ['send-command', 'bank_account', 'a', 'OpenAccount', ...target])
  await first.stop()
  const node = await start(cwd, ['dev', ...target, '--http', '127.0.0.1:0'])
  t.teardown(node.stop)
  t.match(node.block, '\n  dashboard   http://127.0.0.1:4001\n')
  t.match(node.block, '\n  watching    config; each file that you save is reloaded\n')
  t.match(node.block, "\n  glyn-node stats --data-dir 'my data'\n")

  const api = /http:\S+/.exec(node.io.out())[0]
  const statusOf = async type => (await fetch(`${api}/v1/aggregates/${type}/a`)).status
  t.equal(await statusOf('other'), 404)
  const proxied = await fetch(`${api}/v1/status`, { headers: { 'x-forwarded-for': '192.0.2.1' } })
  t.equal(proxied.status, 401, 'dev is open only to local callers')
  await appendFile(join(cwd, 'config/aggregates/bank-account.ts'), 'null.x\n')
  const excerpt = /at config\/aggregates\/bank-account.ts:(\d+):6\n +\1 \| null\.x\n +\| {6}\^\n/
  const log = await node.logUntil('are refused')
  t.match(log, excerpt)
  t.match(log, '\n    The previous version no longer runs.\n')
  t.match((await runCli(cwd, ['status', ...target], terminal)).out, excerpt)
  t.equal(
    await statusOf('bank_account'),
    503,
    'a type whose file has not loaded is not answered with a final 404',
  )
})
