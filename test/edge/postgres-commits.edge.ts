// The log acknowledges only what the synchronous standbys have, and every unknown outcome is retryable.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { Client } from 'pg'
import t, { type Test } from 'tap'
import { logOf } from '../log-engine/log-store-conformance.ts'
import { eventually } from '../support/eventually.ts'
import { newSchema, openLeader } from '../support/postgres-log.ts'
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

async function openStore(t: Test, connectionString: string) {
  const schema = newSchema()
  return { ...(await openLeader(t, { connectionString, schema })), schema }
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
      if (next !== undefined && data.includes('acc-1')) [replacement, next] = [next, undefined]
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
  const stores = new Map()
  stores.set('settings that change later', await openStore(t, server.connectionString))
  for (const [route, url] of [
    ['direct', server.connectionString],
    ['pooled', pooler.url],
  ])
    for (const level of ['off', 'local']) {
      const options = encodeURIComponent(`-c synchronous_commit=${level} -c client_min_messages=error`)
      stores.set(`${route}, ${level}`, await openStore(t, `${url}?options=${options}`))
    }
  await configure('synchronous_commit', 'local')
  await configure('client_min_messages', 'error')
  await configure('synchronous_standby_names', 'absent')
  for (const [name, { store, next, commit }] of stores) {
    await checkCancelled(t, commit(next()), `${name}: a commit`)
    await checkCancelled(t, store.confirm(), `${name}: the view that would show it`)
  }
  await configure('synchronous_standby_names', '')
  for (const { store } of stores.values()) t.equal((await store.confirm()).partitions[1].end.index, 2)
})

t.test('every level below `on` is raised, and `remote_apply` is kept', async t => {
  await admin.query(`create table levels (level text);
    create function note_level() returns trigger language plpgsql as
      $$ begin insert into public.levels values (current_setting('synchronous_commit')); return null; end $$`)
  for (const level of ['remote_write', 'remote_apply']) {
    const url = `${server.connectionString}?options=-c%20synchronous_commit%3D${level}`
    const { write, schema } = await openStore(t, url)
    await admin.query(`create trigger note after insert on ${schema}.log execute function note_level()`)
    await write()
  }
  t.same((await admin.query('table levels')).rows, [{ level: 'on' }, { level: 'remote_apply' }])
})

t.test('an append whose result is lost fails with a retryable error', async t => {
  const pooler = await startPooler(t)
  const { store, next, commit } = await openStore(t, pooler.url)
  for (const [severity, code] of [
    ['FATAL', 'XX000'],
    ['ERROR', 'XX000'],
    ['FATAL', '58000'],
    ['ERROR', '40003'],
    ['PANIC', '53100'],
    ['PANIK', '58030'],
    ['FATAL', 'P0001'],
  ] as const) {
    const append = next()
    pooler.replaceNext(protocolError(severity, code))
    const expected = { ...unavailable, message: /may have been written/, details: { postgres: code } }
    await t.rejects(commit(append), expected, `${severity} ${code}`)
    t.equal((await logOf(store, 1)).at(-1)?.index, append.entries[0].index, 'it was written')
  }
})
