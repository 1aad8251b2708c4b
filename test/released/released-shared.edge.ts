// The shared stores that earlier releases wrote to PostgreSQL move to a log, and no node opens them.
import { readFileSync } from 'node:fs'
import t from 'tap'
import { postgresStore } from '../../src/index.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { checkMovedStore, readRecorded, recordedPath, sharedReleases } from './check-moved-store.ts'

t.setTimeout(600_000)
const server = await startPostgres()
t.teardown(() => server.stop())
server.sql('create role reader login; alter role reader set default_transaction_read_only = on')

for (const [number, release] of sharedReleases.entries())
  t.test(`the dump of ${release}`, async t => {
    const folder = await createFolder(t)
    const database = `shop${number}`
    server.sql(`create database ${database}`)
    server.sql(readFileSync(recordedPath(release, 'store.sql'), 'utf8'), database)
    server.sql(
      'grant usage on schema glyn to reader; grant select on all tables in schema glyn to reader',
      database,
    )
    const url = server.url({ database, password: 'hunter2' })
    const tables = (): string =>
      server.sql(`select tablename from pg_tables where schemaname = 'glyn' order by 1`, database)
    const before = tables()
    const backUp = (source: string) =>
      runCli(folder, ['backup', 'moved.backup', '--from-shared-store', source, '--topic', 'shop'])
    const restore = (store: string) =>
      runCli(folder, ['restore', 'moved.backup', '--data-dir', 'new', '--store', store])

    t.match(await backUp(`${url}?schema=absent`), { code: 1, err: /holds no shared store/ })
    t.match(await backUp(server.url({ user: 'reader', database })), { code: 0 }, 'reading suffices')
    for (const { code, err } of [
      await runCli(folder, ['start', '--topic', 'shop', '--store', url]),
      await runCli(folder, ['store', 'adopt', '--yes', '--store', url]),
      await restore(url),
    ]) {
      t.not(code, 0)
      t.match(
        err,
        /holds a shared store.*glyn-node backup moved.backup --from-shared-store <the same URL>.*glyn-node restore/s,
      )
      t.notMatch(err, 'hunter2')
    }
    t.equal(tables(), before)

    t.match(await restore(`${url}?schema=log`), { code: 0 })
    await checkMovedStore(t, readRecorded(release, 'postgres'), () => ({
      dataDirectory: null,
      store: postgresStore({ connectionString: url, schema: 'log' }),
    }))
    const again = ['backup', 'log.backup', '--from-shared-store', `${url}?schema=log`, '--topic', 'shop']
    t.match(await runCli(folder, again), { code: 1, err: /holds no shared store/ })
  })
