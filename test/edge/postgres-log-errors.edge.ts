// A node that cannot use its log says why in one message, without the password, and changes nothing.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { createNode, postgresLog } from '../../src/index.ts'
import { createWorkplace, type Run, run, runHere } from '../e2e/real-node.ts'
import { checkOut, hasRelease } from '../released/check-out.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { freePort, startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)
const server = await startPostgres()
const place = createWorkplace()
t.teardown(async () => {
  await place.close()
  await server.stop()
})

const password = 'hunter2-secret'
const urlOf = (user: string, query: string, database = 'postgres'): string =>
  `${server.url({ user, password, database })}?${query}`
const nodeOptions = { topic: 'bank', dataDirectory: null, partitions: 2, aggregates: [counter], mdns: false }

/** Every schema and relation, and every row outside the catalog with the transaction that wrote it. */
const contents = (): string =>
  server.sql(`select nspname from pg_namespace order by 1;
    select oid::regclass from pg_class where oid >= 16384 order by oid;
    select query_to_xml(format('select xmin, * from %I.%I', schemaname, tablename), true, true, '')
    from pg_tables where schemaname not in ('pg_catalog', 'information_schema') order by schemaname, tablename`)

async function formCluster(schema: string): Promise<void> {
  const node = await createNode({
    ...nodeOptions,
    store: postgresLog({ connectionString: server.connectionString, schema }),
  })
  await node.execute('counter', 'c', { type: 'Add', data: { by: 1 } }, { timeoutMs: 60_000 })
  await node.close()
}
await formCluster('log')

let directories = 0
const startArguments = (url: string, ...flags: string[]): string[] => [
  ...['start', '--topic', 'bank', '--log-level', 'error', '--store', url, ...flags],
  ...['--data-dir', join(place.folder, `node-${directories++}`)],
]

async function checkRefused(
  t: Test,
  name: string,
  command: () => Promise<Run>,
  message: RegExp,
): Promise<void> {
  const before = contents()
  const { code, stdout, stderr } = await command()
  await t.test(name, async t => {
    t.ok(Number(code) > 0, `it exits with ${code}`)
    // `start` reports in a line of JSON.
    t.match(stderr.replaceAll('\\"', '"'), message)
    t.equal(stderr.trim().split('\n').length, 1, 'in one line', { stderr })
    t.notMatch(stdout + stderr, 'hunter2')
    t.ok(contents() === before, 'the database is unchanged')
  })
}

const checkStart = (t: Test, name: string, url: string, message: RegExp): Promise<void> =>
  checkRefused(t, name, () => runHere(startArguments(url), place.folder), message)

t.test('a wrong URL', async t => {
  await checkStart(t, 'a mistyped mode', urlOf('glyn', 'mode=logs'), /unknown mode/)
  await checkStart(t, 'no such database', urlOf('glyn', '', 'absent'), /database does not exist/)
  await checkStart(t, 'no such role', urlOf('absent', ''), /check the user .*connection string/)
  await checkStart(t, 'a bad schema', urlOf('glyn', 'schema=A-b'), /schema is "A-b"; allowed/)
  await checkStart(t, 'any server', urlOf('glyn', 'target_session_attrs=any'), /needs the primary/)
  const cut = `postgres://glyn:${password}/x@127.0.0.1:${server.port}/postgres`
  await checkStart(t, 'a password that is not escaped', cut, /special characters of user and password/)
})

t.test('missing privileges', async t => {
  server.sql('create role guest login')
  const [empty, existing] = [urlOf('guest', ''), urlOf('guest', 'schema=log')]
  await checkStart(t, 'to create the tables', empty, /create schema "glyn" authorization <role>/)
  await checkStart(t, 'to use the schema', existing, /lacks a privilege.*permission denied for schema log/)
  server.sql(`grant usage on schema log to guest; grant select, insert, update on all tables in schema log to guest;
    revoke insert on log.log from guest`)
  await checkStart(
    t,
    'to write two tables',
    existing,
    /guest lacks insert on log.log, delete on log.nodes.*grant/,
  )
})

t.test('the privileges that the messages name are enough', async t => {
  server.sql(`create role owner login; create schema owned authorization owner;
    create role writer login; grant usage on schema log to writer;
    grant select, insert, update, delete on all tables in schema log to writer`)
  for (const [user, schema] of Object.entries({ owner: 'owned', writer: 'log' })) {
    const node = await createNode({
      ...nodeOptions,
      store: postgresLog({ connectionString: server.url({ user }), schema }),
    })
    const outcome = await node.execute(
      'counter',
      'c',
      { type: 'Add', data: { by: 1 } },
      { timeoutMs: 60_000 },
    )
    await node.close()
    t.match(outcome, { type: 'accepted' }, user)
  }
})

t.test('a password that changes while a node runs', async t => {
  const rules = server.sql('show hba_file').trim()
  writeFileSync(rules, `host all rotated all scram-sha-256\n${readFileSync(rules, 'utf8')}`)
  server.sql(`create role rotated login superuser password '${password}'; select pg_reload_conf()`)
  const connectionString = server.url({ user: 'rotated', password })
  const node = await createNode({
    ...nodeOptions,
    store: postgresLog({ connectionString, schema: 'rotated' }),
  })
  server.sql("alter role rotated password 'another'")
  server.sql("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'rotated'")
  let problem: string | undefined
  await eventually(async () => {
    problem = (await node.status()).problems.find(text => text.includes('user or password is wrong'))
    return problem?.includes('refuses the statements') === true
  }, 'status reports the login')
  await node.close()
  t.match(problem, /restart it if its connection string must change/)
  t.notMatch(problem, /privilege|hunter2/)
  await checkStart(t, 'at the next start', urlOf('rotated', 'schema=rotated'), /user or password is wrong/)
})

t.test('a read-only server', async t => {
  server.sql('create role reader login superuser; alter role reader set default_transaction_read_only = on')
  for (const schema of ['empty', 'log'])
    await checkStart(t, schema, urlOf('reader', `schema=${schema}`), /database is read-only.*Turn that/)
})

// These may pass by themselves, so a start reports them at once and then waits for a minute.
t.test('a standby, and an address at which nothing listens', async t => {
  const standby = await startPostgres({ standbyOf: server })
  t.teardown(() => standby.stop())
  async function firstReport(connectionString: string): Promise<string> {
    const stop = new AbortController()
    const reports: string[] = []
    const starting = createNode({
      ...nodeOptions,
      store: postgresLog({ connectionString }),
      signal: stop.signal,
      onProgress(text) {
        reports.push(text)
        stop.abort()
      },
    })
    await t.rejects(starting)
    return reports.join()
  }
  const closed = `postgres://glyn:${password}@127.0.0.1:${await freePort()}/postgres`
  const reports = await Promise.all([standby.url({ password }), closed].map(firstReport))
  t.match(reports, [
    /waiting for the database.*the server is a standby/,
    /waiting for the database.*nothing listens/,
  ])
  t.notMatch(reports.join(), 'hunter2')
})

t.test('a schema that holds something else', async t => {
  server.sql('create schema other; create table other.log (line text)')
  await checkStart(t, 'foreign tables', urlOf('glyn', 'schema=other'), /tables of another program/)
  await formCluster('newer')
  server.sql('update newer.store set format = 4; alter table newer.nodes rename to members')
  const newer = urlOf('glyn', 'schema=newer')
  await checkStart(t, 'a newer format', newer, /format 4; this version reads format 3. Use a newer glyn-node/)
  server.sql(
    'update newer.store set format = 2; alter table newer.members rename to nodes; delete from newer.cluster',
  )
  await checkStart(t, 'an interrupted restore', newer, /table cluster is empty.*restore --store again/)
})

t.test('options that a log cannot use', async t => {
  const url = urlOf('glyn', 'schema=log')
  const withReplicas = () => runHere(startArguments(url, '--replicas', '3'), place.folder)
  await checkRefused(t, 'start --replicas', withReplicas, /--replicas\) cannot be used/)
})

t.test(
  'release 0.5.0 refuses a log',
  { skip: !hasRelease('0.5.0') && 'this clone lacks its commit' },
  async t => {
    const { folder: checkout, close } = checkOut('0.5.0', { sharesPackages: true })
    t.teardown(close)
    const start = () =>
      run(startArguments(urlOf('glyn', 'mode=log&schema=log')), { checkout, cwd: place.folder })
    await checkRefused(t, 'start', start, /it has format [23]; .* Use a newer glyn-node/)
  },
)
