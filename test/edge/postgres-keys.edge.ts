// The key database on a real PostgreSQL.
import pg from 'pg'
import t from 'tap'
import { type KeyDatabase, openKeyDatabase } from '../../src/features/erasure/index.ts'
import { keyOf, testKeyDatabase } from '../features/erasure/key-database-conformance.ts'
import { eventually } from '../support/eventually.ts'
import { startPgBouncer } from '../support/pgbouncer.ts'
import { startPostgres } from '../support/postgres-server.ts'

const server = await startPostgres()
t.teardown(() => server.stop())
const open = (schema: string): Promise<KeyDatabase> =>
  openKeyDatabase(`${server.connectionString}?schema=${schema}`)
const owner = { id: 'store-1', clusterId: 'ours' }
const everything = { after: 0, limit: 10 }

await t.test('the PostgreSQL adapter conforms', t => testKeyDatabase(t, open))

await t.test('it conforms behind PgBouncer', async t => {
  const pooler = await startPgBouncer(server)
  t.teardown(() => pooler.stop())
  await testKeyDatabase(t, name => openKeyDatabase(`${pooler.connectionString}?schema=pooled_${name}`))
})

await t.test('foreign tables and a newer format are refused', async t => {
  server.sql('create schema taken; create table taken.subject_keys (id integer)')
  const [taken, newer] = [await open('taken'), await open('newer')]
  t.teardown(() => Promise.all([taken.close(), newer.close()]))
  await t.rejects(taken.create(owner), { code: 'STORE_FORMAT', message: /tables of another program/ })
  await newer.create(owner)
  server.sql('update newer.key_store set format = 2')
  await t.rejects(newer.owner(), { code: 'STORE_FORMAT', message: /Use a newer glyn-node/ })
})

await t.test('a writer that freezes before the end of its statement does not block an erasure', async t => {
  const database = await open('frozen')
  t.teardown(() => database.close())
  await database.create(owner)
  const frozen = new pg.Client({ connectionString: server.connectionString })
  frozen.on('error', () => {})
  await frozen.connect()
  t.teardown(() => frozen.end())
  // The driver's last message of a statement is withheld.
  Object.assign(frozen.connection, { sync() {} })
  const ended = t.rejects(frozen.query('update frozen.key_store set id = $1', [1]))
  const lockers = `select count(*) from pg_locks where relation = 'frozen.key_store'::regclass`
  await eventually(() => server.sql(lockers).trim() === '1', 'the frozen writer has the lock')
  const forgotten = [keyOf('ann').subject]
  t.same(await database.join('ours', { keys: [], forgotten }), { forgotten, added: 1 })
  await ended
})

await t.test('a key that no synchronous standby has is neither acknowledged nor returned', async t => {
  const database = await open('unconfirmed')
  t.teardown(() => database.close())
  await database.create(owner)
  const setStandbys = async (names: string): Promise<void> => {
    server.sql(`alter system set synchronous_standby_names = '${names}'`)
    server.sql('select pg_reload_conf()')
    await eventually(() => server.sql('show synchronous_standby_names') === names, 'the setting is reloaded')
    server.sql('checkpoint')
  }
  await setStandbys('away')
  // The first value after a checkpoint is written to the WAL, which would make the poll itself wait.
  server.sql(`set synchronous_commit = local; select nextval('unconfirmed.key_polls')`)
  const key = keyOf('ann')
  let isAcknowledged = false
  const known = { keys: [key], forgotten: [] }
  const joining = database.join('ours', known).then(() => {
    isAcknowledged = true
  })
  // On a slow machine the call may time out, which acknowledges nothing either.
  const joined = Promise.allSettled([joining])
  // The row becomes visible although only the primary has it.
  const cancel = `select count(pg_cancel_backend(pid)) from pg_stat_activity where wait_event = 'SyncRep'`
  await eventually(() => server.sql(cancel) !== '0', 'a commit has waited')
  await eventually(
    () => server.sql('select count(*) from unconfirmed.subject_keys') === '1',
    'the row is visible',
  )
  await t.rejects(database.changes('ours', everything), { code: 'UNAVAILABLE' })
  t.notOk(isAcknowledged)
  await setStandbys('')
  await joined
  t.same((await database.changes('ours', everything)).keys, [key])
})

await t.test('after a reset of the sequence, polling nodes miss neither an erasure nor a key', async t => {
  const database = await open('moved')
  t.teardown(() => database.close())
  await database.create(owner)
  await database.join('ours', { keys: ['ann', 'bob', 'cat'].map(name => keyOf(name)), forgotten: [] })
  for (const firstWrite of [
    { keys: [], forgotten: [keyOf('ann').subject] },
    { keys: [keyOf('dan')], forgotten: [] },
  ]) {
    const { revision: after } = await database.changes('ours', everything)
    server.sql('alter sequence moved.key_revisions restart')
    await database.join('ours', firstWrite)
    const { keys, forgotten } = await database.changes('ours', { after, limit: 10 })
    t.same({ keys, forgotten }, firstWrite)
  }
})

await t.test('the epoch changes when the server restarts', async t => {
  const database = await open('restarted')
  t.teardown(() => database.close())
  await database.create(owner)
  const { epoch } = await database.changes('ours', everything)
  t.equal((await database.changes('ours', everything)).epoch, epoch)
  await server.shutDown()
  await server.start()
  t.not((await database.changes('ours', everything)).epoch, epoch)
})
