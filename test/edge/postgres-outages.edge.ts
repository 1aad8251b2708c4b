// The database goes away and comes back: nothing acknowledged is lost, nothing happens twice, and callers are told the truth.
import t from 'tap'
import { createConfirmations } from '../../src/store/postgres/confirmations.ts'
import { createConnections } from '../../src/store/postgres/connections.ts'
import { checkPostgresOptions } from '../../src/store/postgres/postgres-options.ts'
import { logOf } from '../log-engine/log-store-conformance.ts'
import { eventually } from '../support/eventually.ts'
import { newSchema, openLeader } from '../support/postgres-log.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)

t.test('kill -9 of PostgreSQL, twice in the middle of commits', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  const options = {
    connectionString: server.connectionString,
    connectTimeoutMs: 1000,
    statementTimeoutMs: 5000,
  }
  const leaders = [await openLeader(t, options, 1), await openLeader(t, options, 2)]
  const acknowledged = [0, 0]
  let isEnough = false
  const writing = Promise.all(
    leaders.map(async ({ write }, at) => {
      for (; !isEnough; acknowledged[at] += 1) await write()
    }),
  )
  const untilMore = (count = Math.max(...acknowledged) + 30) =>
    Promise.race([writing, eventually(() => Math.min(...acknowledged) >= count, 'entries are committed')])
  for (const outlastsCall of [true, false]) {
    await untilMore()
    await server.kill()
    if (outlastsCall) await t.rejects(leaders[0].store.confirm(), { code: 'UNAVAILABLE' })
    await server.start()
  }
  await untilMore()
  isEnough = true
  await writing
  t.equal(
    server.sql('select count(*), max(sequence) from glyn.history group by partition order by partition'),
    acknowledged.map(count => `${count}|${count}`).join('\n'),
    'each acknowledged entry is stored once, and no other',
  )
})

t.test('outages of connections', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  const { connectionString } = server
  const open = (t, more: object = {}) => openLeader(t, { connectionString, schema: newSchema(), ...more })

  await t.test('connections that the server ends while nobody uses them are replaced', async t => {
    const { store, next, commit } = await open(t)
    await Promise.all(Array.from({ length: 8 }, () => store.note(1)))
    const pids = server.sql(
      `select string_agg(pid::text, ',') from pg_stat_activity where application_name = 'glyn-node'`,
    )
    const ours = `from pg_stat_activity where pid in (${pids})`
    server.sql(`select pg_terminate_backend(pid) ${ours}`)
    // They are told to end, and do a moment later.
    await eventually(() => server.sql(`select count(*) ${ours}`) === '0', 'the connections are ended')
    await Promise.all(Array.from({ length: 8 }, () => store.note(1)))
    t.ok(await commit(next()))
  })

  await t.test('a server that stands still costs a call its deadline, not the process', async t => {
    const { store, next, commit, write } = await open(t, { statementTimeoutMs: 2000, connectTimeoutMs: 2000 })
    const append = next()
    server.signal('SIGSTOP')
    const outcomes = await Promise.allSettled([commit(append), store.note(1)])
    server.signal('SIGCONT')
    for (const outcome of outcomes) {
      t.match(outcome, { status: 'rejected', reason: { code: 'UNAVAILABLE', retryable: true } })
    }
    await t.resolves(write(append), 'the same entry is stored once the server is back')
  })

  await t.test('a node that freezes in a transaction does not keep its locks', async t => {
    const { write } = await open(t, { schema: 'frozen' })
    const frozen = createConnections(checkPostgresOptions({ connectionString }))
    t.teardown(() => frozen.close())
    let release = (): void => {}
    const thawed = new Promise<void>(resolve => {
      release = resolve
    })
    const { promise: isLocked, resolve: locked } = Promise.withResolvers<void>()
    const holding = frozen.run(session =>
      session.transaction(async () => {
        await session.query('select 1 from frozen.partitions where partition = 1 for update')
        locked()
        await thawed
        await session.query('select 1 as one')
      }),
    )
    holding.catch(() => {})
    await isLocked
    await t.resolves(write(), 'the other continues')
    release()
    await t.rejects(holding, { code: 'UNAVAILABLE' }, 'who held it is told that it lost it')
  })

  await t.test('more callers than connections wait for each other', async t => {
    const { store, write } = await open(t, { poolSize: 1 })
    const [, ...logs] = await Promise.all([write(), ...Array.from({ length: 100 }, () => logOf(store, 2))])
    t.same(new Set(logs.map(log => log.length)), new Set([1]))
  })

  await t.test('a Unix socket leads to the database', async t => {
    const place = `host=${server.folder}&port=${server.port}`
    const { store, next, commit } = await open(t, {
      connectionString: `postgres://glyn@/postgres?${place}`,
      schema: 'socket',
    })
    t.equal(store.location, `postgres:///postgres?${place}&schema=socket`)
    t.ok(await commit(next()))
  })

  await t.test('waiting for a connection is no sign of a standby that is away', async t => {
    const connections = createConnections(
      checkPostgresOptions({ connectionString, poolSize: 1, connectTimeoutMs: 60_000 }),
    )
    t.teardown(() => connections.close())
    const busy = connections.run(session => session.query('select pg_sleep(5.5)'))
    const confirmations = createConfirmations(connections)
    // The second shares the commit that comes after the first one's.
    await t.resolves(Promise.all([confirmations.confirm(), confirmations.confirm()]))
    await busy
  })
})
