// Unknown fields in the files of a config directory, including those that run on threads, and in the options of real stores.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import {
  createNode,
  type GlynNode,
  type NodeOptions,
  postgresLog,
  sharedSqliteStore,
  sqliteStore,
} from '../../src/index.ts'
import { checkNodeOptions } from '../../src/options/check-node-options.ts'
import { eventually } from '../support/eventually.ts'
import { untyped } from '../support/field-warnings.ts'
import { createFolder, runCli } from '../support/memory-io.ts'

const filesWith = (
  names: Readonly<Record<'claims' | 'answer' | 'timeoutMs' | 'timeZone' | 'keepFor', string>>,
) => ({
  'aggregates/shop.js': `export default { type: 'shop', emptyState: {}, ${names.claims}: () => [],
    handle: () => ({ type: 'Planned', data: {} }), apply: state => state }`,
  'queries/shops.js': `export default { name: 'shops', handle() {}, ${names.answer}: {} }`,
  'handlers/mail.js': `export default { name: 'mail', handle() {}, ${names.timeoutMs}: 5000 }`,
  'processes/opening.js': `import { every, send } from 'glyn-node'
    export default { name: 'opening', emptyState: {}, correlate: () => 'all', ${names.keepFor}: '1d',
      react: () => [every('08:00', send('shop', 's', { type: 'Open' }), { name: 'open', ${names.timeZone}: 'Asia/Kolkata' })] }`,
})

const fieldProblems = async (node: GlynNode): Promise<readonly string[]> =>
  ((await node.status()).problemDetails ?? []).flatMap(({ promise, what }) =>
    promise === 'known-fields' ? what : [],
  )

function recordingLog() {
  const warnings: string[] = []
  const warn = (_fields: unknown, text: string): void => void warnings.push(text)
  return { warnings, log: { debug() {}, info() {}, error() {}, warn } }
}

t.test('doctor and status name the unknown fields of files, until the files are corrected', async t => {
  const folder = await createFolder(t)
  function write(files: Readonly<Record<string, string>>): void {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, 'config', name)), { recursive: true })
      writeFileSync(join(folder, 'config', name), text)
    }
  }
  write(
    filesWith({
      claims: 'claim',
      answer: 'answers',
      timeoutMs: 'timeout',
      timeZone: 'tz',
      keepFor: 'keepfor',
    }),
  )
  mkdirSync(join(folder, 'data'), { mode: 0o700 })

  const doctor = await runCli(folder, ['doctor'])
  for (const name of ['claims', 'answer', 'keepFor'])
    t.match(doctor.out, new RegExp(`id you mean ${name}\\?`))
  t.equal(doctor.code, 0, 'they are warnings')

  const node = await createNode({
    topic: 'shops',
    dataDirectory: join(folder, 'data'),
    configDirectory: join(folder, 'config'),
    partitions: 1,
    reload: true,
    log: recordingLog().log,
  })
  t.teardown(() => node.close())
  await node.execute('shop', 's', { type: 'Plan', data: {} })
  await eventually(async () => (await fieldProblems(node)).length === 5, 'all files have loaded and run')
  t.strictSame(await fieldProblems(node), [
    'aggregate shop: the unknown field claim is ignored',
    'query shops: the unknown field answers is ignored',
    'handler mail: the unknown field timeout is ignored',
    'process opening: the unknown field keepfor is ignored',
    'process opening: the unknown field tz in every() is ignored',
  ])

  write(
    filesWith({
      claims: 'claims',
      answer: 'answer',
      timeoutMs: 'timeoutMs',
      timeZone: 'timeZone',
      keepFor: 'keepFor',
    }),
  )
  let left: readonly string[] = []
  await eventually(
    async () => {
      left = await fieldProblems(node)
      return left.length === 0
    },
    () => `the problems are gone: ${left.join(', ')}`,
  )
})

t.test('each store passes its unknown options on to the node', async t => {
  const path = join(await createFolder(t), 'events')
  const namesOf = (store: NonNullable<NodeOptions['store']>) =>
    checkNodeOptions({ store }).map(({ within, name }) => `${within} ${name}`)
  t.strictSame(namesOf(sqliteStore(untyped({ path, wal: true }))), ['sqliteStore() wal'])
  t.strictSame(namesOf(sharedSqliteStore(untyped({ path, wal: true }))), ['sharedSqliteStore() wal'])
  // The store connects only when it is opened.
  const postgres = postgresLog(untyped({ connectionString: 'postgres://127.0.0.1:1/glyn', ssl: true }))
  t.strictSame(namesOf(postgres), ['postgresLog() ssl'])
})
