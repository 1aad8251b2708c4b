// examples/store, unchanged, on a real MariaDB: its check passes, and three nodes survive a kill and a freeze.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { createConnection } from 'mysql2/promise'
import t, { type Test } from 'tap'
import { mariadbStore } from '../../examples/store/mariadb-store.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { checkStore } from '../../src/testing/store/check-store.ts'
import {
  askInWords,
  createWorkplace,
  eventually,
  type RealNode,
  repository,
  settled,
} from '../e2e/real-node.ts'
import { createSteadyClient } from '../e2e/steady-client.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { startMariadb } from './start-mariadb.ts'

t.setTimeout(600_000)

const example = join(repository, 'examples/store')
const server = await startMariadb()
const place = createWorkplace()
t.teardown(() => place.close().finally(server.stop))
process.env['MARIADB_URL'] = server.url

t.test('the example passes checkStore', async t => {
  const resolver = new URL('../support/resolve-glyn-node.ts', import.meta.url).href
  const { stdout } = await promisify(execFile)(
    ...withoutTapHooks(process.execPath, ['--import', resolver, join(example, 'check.ts')]),
  )
  t.equal(stdout.match(/^✓ /gm)?.length, 9)
})

const range = { from: 'a', to: 'b', limit: 10 }

/** Returns the URL of a new database, and a connection to it. */
async function createDatabase(t: Test, name: string) {
  const admin = await createConnection(server.url)
  t.teardown(() => admin.end())
  await admin.query(`create database ${name}`)
  await admin.query(`use ${name}`)
  return { admin, url: new URL(name, server.url) }
}

t.test('it opens the table of release 0.13.0, whatever the sql_mode of the server', async t => {
  const { admin, url } = await createDatabase(t, 'earlier')
  await admin.query(`create table glyn (id varchar(255) character set ascii collate ascii_bin primary key,
    value longtext character set utf8mb4 not null) engine = InnoDB`)
  await admin.query(`insert into glyn values ('a1', 'old')`)
  await admin.query(`set global sql_mode = 'NO_BACKSLASH_ESCAPES,EMPTY_STRING_IS_NULL'`)
  const store = mariadbStore(url.href)
  t.teardown(() => store.close())
  const rows = [
    { key: 'a2', value: String.raw`{"it's":"a\\b"}` },
    { key: 'a3', value: '' },
  ]
  const isWritten = await store.write(rows).finally(() => admin.query('set global sql_mode = default'))
  t.strictSame([isWritten, await store.read(range)], [true, [{ key: 'a1', value: 'old' }, ...rows]])
})

t.test('it refuses a server that could show a commit and then lose it', async t => {
  const { admin, url } = await createDatabase(t, 'unsafe')
  await admin.query('set global sync_binlog = 0')
  const store = mariadbStore(url.href)
  t.teardown(() => store.close())
  await t.rejects(store.read(range), /settings are unsafe. Start it with sync_binlog=1$/)
  await admin.query('set global sync_binlog = 1')
  t.strictSame(await store.read(range), [])
})

t.test('without a binary log, a call returns only when all that it has seen is on disk', async t => {
  const plain = await startMariadb({ hasBinaryLog: false })
  const admin = await createConnection(plain.url)
  const store = mariadbStore(plain.url)
  t.teardown(() => Promise.all([admin.end(), store.close()]).finally(plain.stop))
  t.equal((await checkStore(() => mariadbStore(plain.url))).length, 9)
  const lsnOf = async (name: string) =>
    Number((await admin.query(`show status like 'Innodb_lsn_${name}'`))[0][0].Value)
  await store.read(range)
  await admin.query('set global innodb_flush_log_at_timeout = 2700')
  for (const [key, call] of Object.entries({
    a1: async () => (await store.read(range)).length === 1,
    a2: () => store.write([{ key: 'a2', value: 'new', expected: 'new' }]),
  })) {
    // This commit stays in the state that every commit passes through: it is visible, but not on disk.
    await admin.query('set global innodb_flush_log_at_trx_commit = 0')
    await admin.query(`insert into glyn values (?, 'new')`, [key])
    await admin.query('set global innodb_flush_log_at_trx_commit = 1')
    const written = await lsnOf('current')
    t.ok(await call())
    t.ok((await lsnOf('flushed')) >= written, `${key} is on disk`)
  }
})

t.test('one abandoned call replaces all connections that have gone silent', async t => {
  const { url } = await createDatabase(t, 'silent')
  const serverPort = Number(url.port)
  const links = new Map<Socket, Socket>()
  const proxy = createServer(client => {
    const upstream = connect(serverPort, '127.0.0.1').on('error', () => client.destroy())
    links.set(client, upstream)
    client.on('error', () => upstream.destroy()).on('close', () => links.delete(client))
    client.pipe(upstream).pipe(client)
  }).listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  url.port = String(proxy.address().port)
  const store = mariadbStore(url.href)
  t.teardown(() => store.close().finally(() => proxy.close()))
  await Promise.all(Array.from({ length: 20 }, () => store.read(range)))
  t.equal(links.size, 10)
  for (const [client, upstream] of links) {
    client.unpipe().resume()
    upstream.unpipe().destroy()
  }
  await t.rejects(store.read(range, { signal: AbortSignal.timeout(100) }), { name: 'TimeoutError' })
  t.strictSame(await store.read(range), [])
  await eventually(() => links.size === 1, 'the silent connections are closed')
})

t.test('three nodes lose and double nothing through a kill, a freeze and the loss of all disks', async t => {
  const secretFile = join(place.folder, 'swarm.key')
  await askInWords(['keygen', secretFile])
  const store = join(example, 'store.ts')
  const flags = ['--store', store, '--keys-store', store, '--secret-file', secretFile, '--partitions', '6']
  function clientOf(node: RealNode) {
    const client = createControlClient({ socketPath: node.ready.control })
    t.teardown(() => client.close())
    return client
  }
  const [a, b, c] = await Promise.all(['a', 'b', 'c'].map(name => place.start(name, flags)))
  await settled(a, 3, /key store|backup/)
  const client = clientOf(a)
  const leads = async (node: RealNode) =>
    (await client.status()).partitions.some(({ id, leader }) => id > 0 && leader === node.ready.peerId)

  /** The number of acknowledged commands of each account. */
  const sent = new Map<string, number>()
  const steady = createSteadyClient(async ({ type, id, command, data, commandId }) => {
    const outcome = await client.execute(type, id, { type: command, data }, { commandId, timeoutMs: 60_000 })
    sent.set(id, (sent.get(id) ?? 0) + 1)
    return outcome
  })
  for (const [node, signal] of [
    [b, 'SIGKILL'],
    [c, 'SIGSTOP'],
  ] as const) {
    await eventually(() => leads(node), 'the victim leads a partition')
    await steady.afterMore(100)
    node.process.kill(signal)
  }
  await steady.afterMore(200)
  c.process.kill('SIGCONT')
  await steady.afterMore(100)
  await steady.stop()
  t.strictSame(steady.take().failures, [])

  await Promise.all([a, c].map(node => node.kill('SIGKILL')))
  const empty = clientOf(await place.start('empty', flags))
  const stored = new Map<string, number>()
  for (const id of sent.keys())
    stored.set(id, (await empty.loadAggregate('bank_account', id, { timeoutMs: 60_000 })).sequence)
  t.equal(sent.size, 64)
  t.strictSame(stored, sent)
})
