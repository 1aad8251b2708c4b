// The ways in which PostgreSQL can show or acknowledge what is not durable, or hold a lock indefinitely.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { Client } from 'pg'
import t, { type Test } from 'tap'
import { type Log, silentLog } from '../../src/core/log.ts'
import type { LogStore } from '../../src/log-engine/log-store.ts'
import { readPages } from '../../src/log-engine/read-pages.ts'
import { clusterId, first, logOf, reportOf, settings, takeOver } from '../log-engine/log-store-conformance.ts'
import { eventually } from '../support/eventually.ts'
import { startPgBouncer } from '../support/pgbouncer.ts'
import { newSchema, openLogStore } from '../support/postgres-log.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)
const server = await startPostgres()
const pooler = await startPgBouncer(server)
const admin = new Client({
  connectionString: server.connectionString,
  options: '-c synchronous_commit=local',
})
await admin.connect()
t.teardown(async () => {
  await admin.end()
  await pooler.stop()
  await server.stop()
})

const unavailable = { code: 'UNAVAILABLE', retryable: true }
const routes = Object.entries({
  directly: server.connectionString,
  'behind PgBouncer': pooler.connectionString,
})
const count = async (from: string): Promise<number | null> => (await admin.query(`select ${from}`)).rowCount
const failure = (call: Promise<unknown>): Promise<unknown> =>
  call.then(() => 'resolved').catch(error => error)

async function formed(t: Test, connectionString: string, log?: Log) {
  const schema = newSchema()
  const store = openLogStore(t, { connectionString, schema }, log)
  await store.form(settings, first)
  return { store, schema }
}

/** The checkpointer publishes the setting, so a checkpoint shows that it has taken effect. */
async function configure(name: string, value: string): Promise<void> {
  await admin.query(`alter system set ${name} = '${value}'`)
  await admin.query('select pg_reload_conf()')
  await eventually(() => server.sql(`show ${name}`) === value, 'the setting is reloaded')
  await admin.query('checkpoint')
}

/**
 * A proxy that applies one fault to the next statement that contains `text`. `freeze` withholds its Sync message, as if
 * the node had stopped just before it. `loseReply` closes the connection when the server has committed.
 */
async function startProxy(t: Test, target: string) {
  const url = new URL(target)
  let port = Number(url.port)
  let armed: { readonly fault: 'freeze' | 'loseReply'; readonly text: string } | undefined
  const sync = Buffer.from('S\0\0\0\x04', 'latin1')
  const proxy = createServer(near => {
    const far = connect(port, '127.0.0.1')
    let fault: string | undefined
    near.on('error', () => far.destroy()).on('close', () => far.destroy())
    far.on('error', () => near.destroy()).on('close', () => near.destroy())
    near.on('data', (data: Buffer) => {
      if (armed !== undefined && data.includes(armed.text)) [fault, armed] = [armed.fault, undefined]
      far.write(fault === 'freeze' && data.subarray(-5).equals(sync) ? data.subarray(0, -5) : data)
    })
    far.on('data', (data: Buffer) => {
      if (fault !== 'loseReply') near.write(data)
      else if (data.includes('Z\0\0\0\x05I', 0, 'latin1')) near.destroy()
    })
  }).listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  t.teardown(() => void proxy.close())
  url.port = `${(proxy.address() as AddressInfo).port}`
  return {
    url: url.href,
    arm(fault: 'freeze' | 'loseReply', text: string): void {
      armed = { fault, text }
    },
    /** Only new connections reach the other server, as after a change of DNS. */
    redirect(other: string): void {
      port = Number(new URL(other).port)
    },
  }
}

const frozen = `from pg_stat_activity where state = 'active' and wait_event = 'ClientRead' and backend_xid is not null`
const untilFrozen = (): Promise<void> =>
  eventually(async () => (await count(frozen)) === 1, 'a statement waits for its Sync')

/** A slow machine can make one call fail, and a node then calls again. */
async function persistently<Result>(call: () => Promise<Result>): Promise<Result> {
  let outcome: { readonly result: Result } | undefined
  await eventually(async () => {
    outcome = await call().then(
      result => ({ result }),
      error => (error.code === 'UNAVAILABLE' ? undefined : Promise.reject(error)),
    )
    return outcome !== undefined
  }, 'the call succeeds')
  return (outcome as { readonly result: Result }).result
}

t.test('no call resolves before the synchronous standby has confirmed it', async t => {
  const calls: [string, () => Promise<unknown>][] = []
  for (const [route, connectionString] of routes) {
    const { store } = await formed(t, connectionString)
    const leader = await takeOver(store, 1)
    const named: Record<string, () => Promise<unknown>> = {
      append: () => store.commit('a', [leader.next()]),
      'append without entries': () => store.commit('a', [leader.next(() => {})]),
      takeover: () => store.assign({ clusterId, partition: 2, term: 1, leader: 'a' }),
      heartbeat: () => store.heartbeat(clusterId, 'a', reportOf('a')),
      note: () => store.saveNote({ partition: 1, term: 2, leader: 'a' }, 'note'),
      // These change no row, but their callers rely on what they found.
      view: () => store.confirm(),
      'formation that loses': () => store.form(settings, first),
      'removal that finds nothing': () => store.removeEntries(1, [{ ...first, kind: 'removed' }]),
      'halt of another cluster': () => store.halt('another', 'reason'),
    }
    for (const [name, call] of Object.entries(named)) calls.push([`${route}: ${name}`, call])
  }
  await configure('synchronous_commit', 'local')
  await configure('client_min_messages', 'error')
  await configure('synchronous_standby_names', 'absent')
  const waiting = `from pg_stat_activity where wait_event = 'SyncRep'`
  for (const [name, call] of calls) {
    let isSettled = false
    const outcome = failure(call()).finally(() => (isSettled = true))
    await eventually(
      async () => isSettled || (await count(waiting)) === 1,
      'the commit waits for the standby',
    )
    await admin.query(`select pg_cancel_backend(pid) ${waiting}`)
    t.match(await outcome, { ...unavailable, message: /wait for a synchronous standby was cancelled/ }, name)
  }
  await configure('synchronous_standby_names', '')
  await configure('synchronous_commit', 'on')
})

for (const [route, connectionString] of routes)
  t.test(`${route}: a takeover ends a statement that is frozen before its Sync`, async t => {
    const warnings: string[] = []
    const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) }
    const { store, schema } = await formed(t, connectionString, log)
    const proxy = await startProxy(t, connectionString)
    const old = openLogStore(t, { connectionString: proxy.url, schema })
    const leader = await takeOver(old, 1)
    proxy.arm('freeze', 'CustomerDepositedCash')
    const append = failure(old.commit('a', [leader.next()]))
    await untilFrozen()
    const view = await persistently(() => old.heartbeat(clusterId, 'a', reportOf('a')))
    t.equal(view.partitions[1]?.end.index, 1, 'a heartbeat waits neither for the statement nor for its row')

    const row = await persistently(() => store.assign({ clusterId, partition: 1, term: 2, leader: 'b' }))
    t.match(row, { term: 3, leader: 'b', end: { index: 1 } })
    t.match(await append, unavailable)
    t.equal((await logOf(store, 1)).length, 1)
    t.match(warnings, [/terminated the database session of a frozen node/])
  })

t.test('a frozen heartbeat does not block the removal of its node', async t => {
  const { store, schema } = await formed(t, server.connectionString)
  const proxy = await startProxy(t, server.connectionString)
  const old = openLogStore(t, { connectionString: proxy.url, schema })
  await old.heartbeat(clusterId, 'a', reportOf('a'))
  proxy.arm('freeze', 'isCutOff')
  const heartbeat = failure(old.heartbeat(clusterId, 'a', reportOf('a')))
  await untilFrozen()
  await persistently(() => store.deleteNodes(['a']))
  t.same((await store.confirm()).nodes, [])
  t.match(await heartbeat, unavailable)
})

t.test("an operator's transaction is not terminated, and the blocked call says what to check", async t => {
  const { store, schema } = await formed(t, server.connectionString)
  await admin.query(`begin; update ${schema}.partitions set note = 'mine'`)
  const outcome = await failure(store.assign({ clusterId, partition: 1, term: 1, leader: 'a' }))
  t.match(outcome, { ...unavailable, message: /another session has locked a row.*open transaction/ })
  await admin.query('commit')
  t.equal(server.sql(`select note from ${schema}.partitions where partition = 1`), 'mine')
})

t.test('a write whose reply is lost is not resent', async t => {
  const proxy = await startProxy(t, server.connectionString)
  const { store } = await formed(t, proxy.url)
  const leader = await takeOver(store, 1)
  proxy.arm('loseReply', 'CustomerDepositedCash')
  // A resent statement would be refused, and the refusal would wrongly say that nothing was written.
  await t.rejects(store.commit('a', [leader.next()]), unavailable)
  proxy.arm('loseReply', 'successor')
  await t.rejects(store.assign({ clusterId, partition: 1, term: 2, leader: 'successor' }), unavailable)
  t.match((await store.confirm()).partitions[1], { term: 3, leader: 'successor', end: { index: 2 } })
})

t.test('a follower leaves a replaced primary that still answers reads', async t => {
  const promoted = await startPostgres()
  const proxy = await startProxy(t, server.connectionString)
  const { store: follower, schema } = await formed(t, proxy.url)
  const leader = openLogStore(t, { connectionString: promoted.connectionString, schema })
  t.teardown(() => promoted.stop())
  await leader.form(settings, first)
  const append = (await takeOver(leader, 1)).next()
  await leader.commit('a', [append])
  proxy.redirect(promoted.connectionString)

  const request = { partition: 1, after: first, confirmed: append.entries.at(-1) }
  t.same(await readPages(follower, [request]), [null], 'the old connection leads to the replaced primary')
  t.match(await readPages(follower, [request]), [{ length: append.entries.length }])
})

t.test('closing rejects a call that hangs', async t => {
  const proxy = await startProxy(t, server.connectionString)
  const { store } = await formed(t, proxy.url)
  const leader = await takeOver(store, 1)
  proxy.arm('freeze', 'CustomerDepositedCash')
  const append = failure(store.commit('a', [leader.next()]))
  await untilFrozen()
  await store.close()
  t.match(await append, { ...unavailable, message: /closed during the call/ })
})

t.test('a strict default isolation level causes no conflicts', async t => {
  const options = encodeURIComponent('-c default_transaction_isolation=serializable')
  const { store, schema } = await formed(t, `${server.connectionString}?options=${options}`)
  await admin.query(`create function ${schema}.refuse() returns trigger language plpgsql
    as $$ begin assert current_setting('transaction_isolation') = 'read committed'; return new; end $$;
    create trigger refuse before insert on ${schema}.nodes for each row execute function ${schema}.refuse()`)
  await t.resolves(store.heartbeat(clusterId, 'a', reportOf('a')))
})

t.test('a view reports the age of a long snapshot, also that of another role', async t => {
  server.sql('create role plain login; grant create on database postgres to plain')
  const { store } = await formed(t, server.url({ user: 'plain' }))
  const ageOf = async (store: LogStore) => (await store.confirm()).oldestSnapshotMs
  await admin.query('begin isolation level repeatable read; select from pg_class')
  await eventually(async () => Number(await ageOf(store)) > 1000, 'the age grows')
  await admin.query('commit')
  await eventually(async () => (await ageOf(store)) === null, 'the snapshot is gone')
  t.match((await store.confirm()).server.current, /^\d+\/1$/, 'an ordinary role may identify the server')
})

t.test('a role that may not identify the server can still write', async t => {
  server.sql('create role blind login; create database blind owner blind')
  server.sql('revoke execute on function pg_control_system() from public', 'blind')
  const { store } = await formed(t, server.url({ user: 'blind', database: 'blind' }))
  const { server: identity } = await store.heartbeat(clusterId, 'a', reportOf('a'))
  t.strictSame(identity, { recorded: null, current: null })
})
