// A node fits a plan with few connections, and shares the driver with its application.
import pg from 'pg'
import t from 'tap'
import { openKeyDatabase } from '../../src/features/erasure/index.ts'
import { createNode, defineHandler, postgresLog, postgresStore } from '../../src/index.ts'
import { storeFromText } from '../../src/node/store-from-text.ts'
import { hashEntry } from '../../src/store/hash-entry.ts'
import { keyOf } from '../features/erasure/key-database-conformance.ts'
import { clusterId, first, logOf, reportOf, settings, takeOver } from '../log-engine/log-store-conformance.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { newSchema, openLogStore } from '../support/postgres-log.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)
const server = await startPostgres()
const { connectionString } = server
const admin = new pg.Client({ connectionString })
await admin.connect()
t.teardown(async () => {
  await admin.end()
  await server.stop()
})

const options = { topic: 'bank', dataDirectory: null, partitions: 2, aggregates: [counter], mdns: false }
const add = (node, id: string) =>
  node.execute('counter', id, { type: 'Add', data: { by: 1 } }, { timeoutMs: 60_000 })
const sessions = (where: string): number =>
  Number(server.sql(`select count(*) from pg_stat_activity where ${where}`))

for (const [parameter, most] of [
  ['', 4],
  ['&poolSize=1', 2],
] as const)
  t.test(`a busy node with "${parameter}" holds at most ${most} connections`, async t => {
    const schema = newSchema()
    const store = await storeFromText(
      `${connectionString}?schema=${schema}&application_name=${schema}${parameter}`,
      '.',
    )
    const handlers = [defineHandler({ name: 'nothing', handle() {} })]
    const node = await createNode({ ...options, partitions: 16, store, handlers })
    t.teardown(() => node.close())
    await Promise.all(Array.from({ length: 100 }, (_, id) => add(node, `c${id}`)))
    await eventually(
      () =>
        server.sql(
          `select count(distinct greatest(partition, -1 - partition)) from ${schema}.partitions where note is not null`,
        ) === '16',
      'all notes are saved',
    )
    const count = sessions(`application_name = '${schema}'`)
    t.ok(count >= 2 && count <= most, `${count} connections`)
  })

t.test('slow reads take neither the connection of commits nor that of heartbeats', async t => {
  server.sql('create role slow login; create schema slow authorization slow')
  const store = openLogStore(t, {
    connectionString: `${server.url({ user: 'slow' })}?poolSize=3`,
    schema: 'slow',
  })
  await store.form(settings, first)
  const leader = await takeOver(store, 1)
  // The policy makes every read of a page wait for the lock.
  await admin.query(`select pg_advisory_lock(1); alter table slow.log enable row level security, force row level security;
    create policy reads on slow.log for select using (
      case when current_query() like '%as page%' then pg_advisory_xact_lock_shared(1)::text = '' else true end);
    create policy writes on slow.log for insert with check (true)`)
  let finished = 0
  const range = { partition: 2, after: 0, through: 1 }
  const reads = Array.from({ length: 6 }, () => store.read([range], 1000).finally(() => (finished += 1)))
  await eventually(() => sessions(`wait_event = 'advisory'`) >= 2, 'reads wait')
  t.same([...(await store.commit('a', [leader.next()]))], [1])
  await store.heartbeat(clusterId, 'a', reportOf('a'))
  t.equal(finished, 0)
  await admin.query('select pg_advisory_unlock(1)')
  await Promise.all(reads)
})

t.test('the URL sets the timeouts, and calls that wait for a connection fail with the cause', async t => {
  const schema = newSchema()
  await openLogStore(t, { connectionString, schema }).form(settings, first)
  const url = `${connectionString}?statementTimeoutMs=2000&connectTimeoutMs=1900&poolSize=2`
  const store = openLogStore(t, { connectionString: url, schema, connectTimeoutMs: undefined })
  // The connection is opened first, because a busy machine can exceed the short limit for connecting.
  const isConnected = (): Promise<boolean> =>
    store.note(1).then(
      () => true,
      error => (error.code === 'UNAVAILABLE' ? false : Promise.reject(error)),
    )
  await eventually(isConnected, 'the store has a connection')
  await admin.query(`begin; lock ${schema}.partitions`)
  const errors = await Promise.all([1, 2, 3].map(() => store.note(1).catch(error => error)))
  await admin.query('rollback')
  t.match(errors[0], { code: 'UNAVAILABLE', message: /timed out/ })
  t.equal(new Set(errors).size, 1, 'only one of them was sent')
  await t.rejects(storeFromText(`${connectionString}?poolSize=few`, '.'), {
    message: /poolSize .* allowed: a whole number/,
  })
})

t.test('a node warns once of each parameter that nothing reads', async t => {
  const warnings = t.capture(process, 'emitWarning')
  const url = `${connectionString}?mode=log&schema=warned&sslmode=disable&connection_limit=3&sslmod=secret&poolSize=2`
  await (await createNode({ ...options, store: await storeFromText(url, '.'), keysStore: url })).close()
  t.same(
    warnings.args().map(([text]) => text.replace(/^store \S+ /, '')),
    [
      'the parameter "connection_limit" of the URL is ignored. Use poolSize',
      'the parameter "sslmod" of the URL is ignored. Correct its name, or remove it',
    ],
  )
})

t.test('racing takeovers and commits leave one chain, with exactly the acknowledged entries', async t => {
  const schema = newSchema()
  const [old, next] = [1, 2].map(() => openLogStore(t, { connectionString, schema }))
  await old.form(settings, first)
  let row = (await old.confirm()).partitions[1]
  for (let round = 0; round < 40; round += 1) {
    const { term, end } = await old.assign({ clusterId, partition: 1, term: row.term, leader: 'a' })
    let after = end
    let takeover: Promise<unknown> | undefined
    for (let count = 0; ; count += 1) {
      const draft = { index: after.index + 1, term, kind: 'noop', payload: new Uint8Array() } as const
      const entry = { ...draft, hash: hashEntry(after.hash, draft) }
      const commit = old.commit('a', [{ partition: 1, term, after, entries: [entry] }])
      if (count === round % 3) takeover = next.assign({ clusterId, partition: 1, term, leader: 'b' })
      if (!(await commit).has(1)) break
      after = { index: entry.index, hash: entry.hash }
    }
    row = await takeover
    t.same(
      [row.end.index, ...row.end.hash],
      [after.index, ...after.hash],
      'the takeover has the last acknowledged end',
    )
  }
  t.equal((await logOf(next, 1)).length, row.end.index)
})

t.test("the application's global settings of the driver do not reach a node", async t => {
  const changed = { binary: true, query_timeout: 1, options: '-c default_transaction_read_only=on' }
  const defaults = { ...pg.defaults }
  const parsers = Object.values(pg.types.builtins).map(oid => [oid, pg.types.getTypeParser(oid)])
  t.teardown(() => {
    Object.assign(pg.defaults, defaults)
    for (const [oid, parser] of parsers) pg.types.setTypeParser(oid, parser)
  })
  Object.assign(pg.defaults, changed)
  for (const [oid] of parsers) pg.types.setTypeParser(oid, () => 'parsed by the application')
  for (const store of [postgresLog, postgresStore]) {
    const node = await createNode({ ...options, store: store({ connectionString, schema: newSchema() }) })
    t.match(await add(node, 'c').finally(() => node.close()), { type: 'accepted' }, store.name)
  }
  const key = {
    ...keyOf('ann'),
    key: Uint8Array.from({ length: 32 }, (_, at) => [0, 92, 92, 49, 255][at % 5]),
  }
  for (const format of ['hex', 'escape']) {
    const keys = await openKeyDatabase(
      `${connectionString}?schema=${format}&options=-cbytea_output%3D${format}`,
    )
    t.teardown(() => keys.close())
    await keys.create({ id: 'keys', clusterId })
    await keys.join(clusterId, { keys: [key], forgotten: [] })
    t.same((await keys.changes(clusterId, { after: 0, limit: 9 })).keys, [key], format)
  }
  t.has(pg.defaults, changed, 'the application keeps them')
})
