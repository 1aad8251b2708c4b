// `--store` and `--keys-store` name a module that exports a `Store`.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { ask, createWorkplace, repository, run, runHere } from '../../e2e/real-node.ts'
import { createFolder } from '../../support/memory-io.ts'

t.setTimeout(600_000)

t.test('start, store status, store adopt and doctor work on a module', async t => {
  const place = createWorkplace()
  t.teardown(() => place.close())
  const module = join(place.folder, 'store.mts')
  const path = JSON.stringify(join(place.folder, 'log.db'))
  writeFileSync(
    module,
    `import { sharedSqliteStore } from 'glyn-node'\nexport default sharedSqliteStore({ path: ${path} })`,
  )
  const stores = ['--store', module, '--keys-store', module]
  const flags = [...stores, '--config', join(repository, 'config'), '--partitions', '2']
  const account = ['bank_account', 'acc-1']
  const first = await place.start('a', flags)
  await ask(['send-command', ...account, 'OpenAccount', '--data-dir', first.dataDir])
  const status = await run(['store', 'status', '--store', module])
  t.match(status, { code: 0, stdout: first.ready.clusterId })
  t.match(status.stdout, 'server   unknown, because the database does not reveal it.')
  t.equal(await first.kill('SIGTERM'), 0)

  const doctor = await run(['doctor', '--data-dir', first.dataDir], {
    through: ['env', `GLYN_STORE=${module}`],
  })
  t.match(doctor.stdout, `is reachable, and holds cluster ${first.ready.clusterId}`)
  t.match(await run(['store', 'adopt', '--yes', ...stores]), { code: 0, stdout: /log.db is adopted/ })
  const second = await place.start('b', flags)
  t.not(second.ready.clusterId, first.ready.clusterId)
  t.match(await ask(['state', ...account, '--data-dir', second.dataDir]), { state: { status: 'open' } })
})

t.test('advice about the wrong database does not assume PostgreSQL, or a URL with parameters', async t => {
  const folder = await createFolder(t)
  writeFileSync(
    join(folder, 'store.mjs'),
    "import { sharedMemoryStore } from 'glyn-node'\nexport default sharedMemoryStore()",
  )
  const { stderr } = await runHere(['store', 'status', '--store', 'store.mjs'], folder)
  t.match(stderr, 'it has no cluster. Check --store, including the schema of a PostgreSQL URL')
})

t.test('a module that is missing, throws or exports something else is named', async t => {
  const folder = await createFolder(t)
  for (const [name, source, message] of [
    ['absent.mjs', undefined, /absent.mjs does not exist/],
    ['throws.mjs', 'throw new Error("DATABASE_URL is not set")', /throws.mjs: DATABASE_URL is not set/],
    [
      'named.mjs',
      'export const store = {}',
      /named.mjs: its default export lacks location, read, write, close/,
    ],
    ['old.mjs', 'export default { location: "old", readLog() {} }', /is a shared store.*backUpSharedStore/s],
  ] as const) {
    if (source !== undefined) writeFileSync(join(folder, name), source)
    for (const command of [
      ['store', 'status'],
      ['start', '--topic', 'bank'],
    ])
      t.match(
        await runHere([...command, '--store', name], folder),
        { code: 2, stderr: message },
        `${command[0]} ${name}`,
      )
  }
})
