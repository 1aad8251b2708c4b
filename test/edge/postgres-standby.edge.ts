// A synchronous standby is away. Whatever is answered as accepted has been confirmed, also when the primary was restarted meanwhile and
// shows rows that no standby has; and a node says that nothing is taken.
import t from 'tap'
import { createNode, postgresLog } from '../../src/index.ts'
import { logOf } from '../log-engine/log-store-conformance.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { openLeader } from '../support/postgres-log.ts'
import { type PostgresServer, startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)

const unavailable = { code: 'UNAVAILABLE', retryable: true }

/** A reload takes effect later, when the checkpointer has heard of it. */
async function setStandbys(server: PostgresServer, names: string): Promise<void> {
  server.sql(`alter system set synchronous_standby_names = '${names}'`)
  server.sql('select pg_reload_conf()')
  await eventually(() => server.sql('show synchronous_standby_names') === names, 'the setting is reloaded')
  server.sql('checkpoint')
}

async function restart(server: PostgresServer): Promise<void> {
  await server.shutDown()
  await server.start()
}

t.test('rows that no standby has are not confirmed after a restart of the primary', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  server.sql('create role bank login; grant create on database postgres to bank')
  const { store, next, commit, write } = await openLeader(t, {
    connectionString: server.url({ user: 'bank' }),
  })
  await write()
  await setStandbys(server, 'away')
  const committed = commit(next()).catch(error => error)
  const isWaiting = `select count(*) from pg_stat_activity where wait_event = 'SyncRep'`
  await eventually(() => server.sql(isWaiting) === '1', 'a commit waits')
  t.equal((await logOf(store, 1)).length, 2, 'and until then it is invisible')

  await restart(server)
  t.match(await committed, unavailable)
  t.equal((await logOf(store, 1)).length, 3, 'now it is visible')
  let isConfirmed = false
  const view = store.confirm().finally(() => (isConfirmed = true))
  await eventually(() => server.sql(isWaiting) === '1', 'the view waits for the standby')
  t.notOk(isConfirmed)

  await setStandbys(server, '')
  t.equal((await view).partitions[1].end.index, 3)
})

t.test('a node whose database is away, or takes nothing, is not ready, and says why', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  const node = await createNode({
    topic: 'standby',
    dataDirectory: null,
    store: postgresLog({ connectionString: server.connectionString, connectTimeoutMs: 1000 }),
    aggregates: [counter],
    partitions: 2,
    mdns: false,
  })
  t.teardown(() => node.close())
  const add = (commandId: string) =>
    node.execute('counter', 'x', { type: 'Add', data: { by: 1 } }, { commandId, timeoutMs: 120_000 })
  const isReady = (): boolean => node.readiness().isReady
  t.match(await add('first'), { type: 'accepted' })
  await eventually(isReady, 'it is ready')

  server.signal('SIGSTOP')
  await eventually(() => !isReady(), 'a database that stands still')
  t.match(node.readiness(), { reason: /database/ })
  server.signal('SIGCONT')
  await eventually(isReady, 'it is back')

  await setStandbys(server, 'away')
  const waiting = add('second')
  const saysWhy = async (): Promise<boolean> => /standby/.test((await node.status()).problems.join())
  await eventually(saysWhy, 'a database that answers, and takes nothing')
  await eventually(() => !isReady(), 'it is not ready')
  await setStandbys(server, '')
  t.match(await waiting, { type: 'accepted', sequence: 2 })
  await eventually(isReady, 'it takes commands again')
})
