// A synchronous standby is away. Whatever is answered as accepted has been confirmed, also when the primary was restarted meanwhile and
// shows rows that no standby has; and a node says that nothing is taken.
import t from 'tap'
import { createNode } from '../../src/index.ts'
import { postgresStore } from '../../src/store/postgres/postgres-store.ts'
import { binding, deposit } from '../store/shared-appends.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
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

t.test('rows that no standby has are no answer to a command that comes again', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  server.sql('create role bank login; grant create on database postgres to bank')
  const store = postgresStore({
    connectionString: server.url({ user: 'bank' }),
    connectTimeoutMs: 60_000,
  })
  t.teardown(() => store.close())
  await store.open(binding)
  const [first, second] = [deposit('a', 0, 'first'), deposit('a', 1, 'second')]
  await store.append([first])
  await setStandbys(server, 'away')
  const appended = store.append([second])
  const isWaiting = `select count(*) from pg_stat_activity where wait_event = 'SyncRep'`
  await eventually(() => server.sql(isWaiting) === '1', 'a commit waits')
  t.match(await store.readCommand(second.aggregate, 'second'), [], 'and until then nobody sees it')
  const isDoubted = async (): Promise<boolean> =>
    await store.heads().then(
      () => false,
      () => true,
    )
  await eventually(isDoubted, 'after a while it is asked whether anything is confirmed')
  await t.rejects(store.heads(), {
    ...unavailable,
    message: /has not confirmed a commit for 5000 ms.*standby/,
  })

  server.sql(`select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'`)
  await t.rejects(appended, unavailable, 'that somebody ended the wait by hand confirms nothing')

  await restart(server)
  t.match(await store.sequences([second.aggregate]), [2], 'now everybody sees it')
  const answers: string[] = []
  const again = store.append([second]).finally(() => answers.push('append'))
  const claimed = store.cluster('c').finally(() => answers.push('claim'))
  await t.rejects(store.readCommand(second.aggregate, 'second'), unavailable)
  t.same(answers, [], 'nobody was told anything meanwhile')

  await setStandbys(server, '')
  t.match(await store.readCommand(second.aggregate, 'second'), [{ sequence: 2 }])
  t.match(await again, [{ type: 'duplicate' }])
  t.equal(await claimed, 'c')
  t.equal((await store.heads()).get(second.partition), 2)
})

t.test('a node whose database is away, or takes nothing, is not ready, and says why', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  const node = await createNode({
    topic: 'standby',
    dataDirectory: null,
    store: postgresStore({ connectionString: server.connectionString, connectTimeoutMs: 1000 }),
    aggregates: [counter],
    partitions: 2,
  })
  t.teardown(() => node.close())
  const add = (commandId: string) =>
    node.execute('counter', 'x', { type: 'Add', data: { by: 1 } }, { commandId, timeoutMs: 120_000 })
  const isReady = (): boolean => node.readiness().isReady
  t.match(await add('first'), { type: 'accepted' })
  await eventually(isReady, 'it is ready')

  server.signal('SIGSTOP')
  await eventually(() => !isReady(), 'a database that stands still')
  t.match(node.readiness(), { reason: 'it cannot write to the shared store' })
  server.signal('SIGCONT')
  await eventually(isReady, 'it is back')

  await setStandbys(server, 'away')
  const waiting = add('second')
  // The last failure is told, and in between that is the deadline of the append.
  const saysWhy = async (): Promise<boolean> =>
    /has not confirmed a commit/.test((await node.status()).problems.join())
  await eventually(saysWhy, 'a database that answers, and takes nothing')
  t.match(node.readiness(), { isReady: false, reason: 'it cannot write to the shared store' })
  await setStandbys(server, '')
  t.match(await waiting, { type: 'accepted', sequence: 2 })
  await eventually(isReady, 'it takes commands again')
})
