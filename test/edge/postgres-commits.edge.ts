// The store acknowledges only what the synchronous standbys have, and every unknown outcome is retryable.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { Client } from 'pg'
import t, { type Test } from 'tap'
import { postgresStore } from '../../src/store/postgres/postgres-store.ts'
import type { SharedStore } from '../../src/store/shared-store.ts'
import { binding, deposit } from '../store/shared-appends.ts'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)
const server = await startPostgres()
const admin = new Client({
  connectionString: server.connectionString,
  options: '-c synchronous_commit=local',
})
await admin.connect()
t.teardown(async () => {
  await admin.end()
  await server.stop()
})

const unavailable = { code: 'UNAVAILABLE', retryable: true }
const waiting = `from pg_stat_activity where wait_event = 'SyncRep'`
const isWaiting = async (): Promise<boolean> => (await admin.query(`select ${waiting}`)).rowCount === 1
const cancelWait = (): Promise<unknown> => admin.query(`select pg_cancel_backend(pid) ${waiting}`)

let schemas = 0
async function openStore(t: Test, connectionString: string) {
  schemas += 1
  const schema = `s${schemas}`
  const store = postgresStore({ connectionString, schema, connectTimeoutMs: 60_000 })
  t.teardown(() => store.close())
  await store.open(binding)
  return { store, schema }
}

/** The checkpointer publishes the setting, so a checkpoint shows that it has taken effect. */
async function configure(name: string, value: string): Promise<void> {
  await admin.query(`alter system set ${name} = '${value}'`)
  await admin.query('select pg_reload_conf()')
  await eventually(() => server.sql(`show ${name}`) === value, 'the setting is reloaded')
  await admin.query('checkpoint')
}

function protocolError(severity: string, code: string): Buffer {
  const message = Buffer.from(`E....S${severity}\0C${code}\0Mthe backend is gone\0\0`)
  message.writeInt32BE(message.length - 1, 1)
  return message
}

const readyForQuery = Buffer.from('Z\0\0\0\x05I', 'latin1')

/** Like a pooler, it reports a process id of its own. `replaceNext` replaces the result of the next append. */
async function startPooler(t: Test) {
  let next: Buffer | undefined
  const pooler = createServer(near => {
    const far = connect(server.port, '127.0.0.1')
    let replacement: Buffer | undefined
    near.on('error', () => far.destroy()).on('close', () => far.destroy())
    far.on('error', () => near.destroy())
    near.on('data', data => {
      if (next !== undefined && data.includes('Deposited')) [replacement, next] = [next, undefined]
      far.write(data)
    })
    far.on('data', (data: Buffer) => {
      const backendKey = data.indexOf('K\0\0\0\x0c', 0, 'latin1')
      if (backendKey !== -1) data.writeInt32BE(1, backendKey + 5)
      if (replacement === undefined) near.write(data)
      else if (data.includes(readyForQuery)) near.end(replacement)
    })
  }).listen(0, '127.0.0.1')
  await once(pooler, 'listening')
  t.teardown(() => void pooler.close())
  return {
    url: `postgres://glyn@127.0.0.1:${(pooler.address() as AddressInfo).port}/postgres`,
    replaceNext(reply: Buffer): void {
      next = reply
    },
  }
}

/** Cancels the commit's wait for the standby, and expects that the call fails. */
async function checkCancelled(t: Test, call: Promise<unknown>, name: string): Promise<void> {
  let isSettled = false
  const outcome = call.catch((error: unknown) => error).finally(() => (isSettled = true))
  await eventually(async () => isSettled || (await isWaiting()), 'the commit waits for the standby')
  await cancelWait()
  t.match(await outcome, { ...unavailable, message: /wait for a synchronous standby was cancelled/ }, name)
}

t.test('a commit waits for the standby, and a cancelled wait is not acknowledged', async t => {
  const pooler = await startPooler(t)
  const stores = new Map<string, SharedStore>()
  stores.set('settings that change later', (await openStore(t, server.connectionString)).store)
  for (const [route, url] of [
    ['direct', server.connectionString],
    ['pooled', pooler.url],
  ])
    for (const level of ['off', 'local']) {
      const options = encodeURIComponent(`-c synchronous_commit=${level} -c client_min_messages=error`)
      stores.set(`${route}, ${level}`, (await openStore(t, `${url}?options=${options}`)).store)
    }
  await configure('synchronous_commit', 'local')
  await configure('client_min_messages', 'error')
  await configure('synchronous_standby_names', 'absent')
  const append = deposit('a', 0, 'c')
  for (const [name, store] of stores) {
    await checkCancelled(t, store.append([append]), `${name}: an append`)
    await checkCancelled(t, store.append([append]), `${name}: its retry`)
  }

  const [store] = [...stores.values()] as [SharedStore]
  let isSettled = false
  const lookup = store.readCommand(append.aggregate, 'c').catch((error: unknown) => error)
  void lookup.finally(() => (isSettled = true))
  await eventually(async () => {
    await cancelWait()
    return isSettled
  }, 'the lookup gives up')
  t.match(await lookup, unavailable, 'a cancelled confirmation confirms nothing')

  await configure('synchronous_standby_names', '')
  for (const one of stores.values()) t.match(await one.append([append]), [{ type: 'duplicate' }])
})

t.test('every level below `on` is raised, and `remote_apply` is kept', async t => {
  await admin.query(`create table levels (level text);
    create function note_level() returns trigger language plpgsql as
      $$ begin insert into public.levels values (current_setting('synchronous_commit')); return null; end $$`)
  for (const level of ['remote_write', 'remote_apply']) {
    const url = `${server.connectionString}?options=-c%20synchronous_commit%3D${level}`
    const { store, schema } = await openStore(t, url)
    await admin.query(`create trigger note after insert on ${schema}.events execute function note_level()`)
    await store.append([deposit('a', 0, 'c')])
  }
  t.same((await admin.query('table levels')).rows, [{ level: 'on' }, { level: 'remote_apply' }])
})

t.test('an append whose result is lost fails with a retryable error', async t => {
  const pooler = await startPooler(t)
  const { store } = await openStore(t, pooler.url)
  for (const [severity, code] of [
    ['FATAL', 'XX000'],
    ['ERROR', 'XX000'],
    ['FATAL', '58000'],
    ['ERROR', '40003'],
    ['PANIC', '53100'],
    ['PANIK', '58030'],
    ['FATAL', 'P0001'],
  ] as const) {
    const append = deposit(`${severity}-${code}`, 0, 'c')
    pooler.replaceNext(protocolError(severity, code))
    const expected = { ...unavailable, message: /may have been written/, details: { postgres: code } }
    await t.rejects(store.append([append]), expected, `${severity} ${code}`)
    t.match(await store.append([append]), [{ type: 'duplicate' }], 'the retry finds it')
  }
})

t.test('a refusal is final only if nothing of the call was written', async t => {
  const { store, schema } = await openStore(t, server.connectionString)
  await admin.query(`alter table ${schema}.events add check (aggregate_id <> 'refused')`)
  const refused = deposit('refused', 0, 'c')
  await t.rejects(store.append([refused]), { code: 'EVENT_STORE_ERROR', retryable: false })
  const fillsOneStatement = [0, 1].map(number => deposit(`a${number}`, 0, 'c', { events: 1000 }))
  await t.rejects(store.append([...fillsOneStatement, refused]), unavailable)
  t.equal((await store.statistics()).events, 2000)
})

t.test('a stored command whose confirmation is refused has an unknown outcome', async t => {
  const overloads = server.sql(
    `select string_agg(oid::regprocedure::text, ', ') from pg_proc where proname = 'pg_logical_emit_message'`,
  )
  await admin.query(`create role app login; grant create on database postgres to app;
    revoke execute on function ${overloads} from public`)
  const { store } = await openStore(t, server.url({ user: 'app' }))
  const append = deposit('a', 0, 'c')
  await store.append([append])
  await t.rejects(store.readCommand(append.aggregate, 'c'), {
    ...unavailable,
    message: /grant execute on function pg_logical_emit_message/,
  })
})
