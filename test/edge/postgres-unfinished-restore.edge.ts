// A failed `restore --store` guards the schema, because other nodes never see the marker in its directory.
import { join } from 'node:path'
import { Readable } from 'node:stream'
import t from 'tap'
import { createNode, postgresLog } from '../../src/index.ts'
import { bytesOf } from '../features/backup/some-backup.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(120_000)
const cwd = await createFolder(t)
const server = await startPostgres()
t.teardown(() => server.stop())
server.sql('create role shop login; grant create on database postgres to shop')
const bytes = await bytesOf()
const store = `${server.url({ user: 'shop' })}`
const restore = (input, directory) =>
  runCli(cwd, ['restore', '-', '--data-dir', directory, '--store', store, '--json'], {
    stdin: Readable.from([input]),
  })
const start = name =>
  createNode({
    topic: 'test',
    dataDirectory: join(cwd, name),
    store: postgresLog({ connectionString: store }),
  })

t.test('no node forms a cluster on the schema until the restore has succeeded', async t => {
  t.match(await restore(bytes.subarray(0, bytes.length >> 1), 'first'), { err: 'FILE_DAMAGED' })
  await t.rejects(
    start('second').then(node => node.close()),
    { code: 'STORE_FORMAT', message: /run restore --store again/ },
  )
  const { clusterId } = JSON.parse((await restore(bytes, 'first')).out)
  const node = await start('second')
  t.teardown(() => node.close())
  t.equal(node.clusterId, clusterId)
})
