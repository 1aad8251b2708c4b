// Without `secret`, a new cluster admits only its own account. One that an earlier release formed without a secret stays open.
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { connect } from '../../src/client/connect.ts'
import { silentLog } from '../../src/core/log.ts'
import { sharedSqliteStore } from '../../src/index.ts'
import { chooseSecret } from '../../src/node/choose-secret.ts'
import { createNode } from '../../src/node/create-node.ts'
import { openDataDirectory, secretSetting } from '../../src/platform/data-directory.ts'
import { createSwarmKey } from '../../src/platform/swarm-key.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { asAccount } from '../support/as-account.ts'
import { counter } from '../support/counter.ts'
import { withToken } from '../support/http-token.ts'
import { createFolder, runCli } from '../support/memory-io.ts'

t.setTimeout(300_000)

const add = { type: 'Add', data: { by: 1 } }
const unreachable = { code: 'PEER_UNREACHABLE', message: /--secret-file .* swarm\.key in its data directory/ }

async function start(t: Test, dataDirectory: string, options = {}) {
  const node = await createNode({
    topic: 'bank',
    partitions: 1,
    aggregates: [counter],
    dataDirectory,
    ...options,
  })
  t.teardown(() => node.close())
  return node
}

async function read(node, options = {}): Promise<number> {
  const client = await connect(node.addresses()[0], options)
  try {
    return (await client.loadAggregate('counter', 'a')).sequence
  } finally {
    await client.close()
  }
}

/** Makes the directory of a stopped node what 0.12.0 has left. */
async function asOfEarlierRelease(path: string): Promise<void> {
  const { store, close } = await openDataDirectory(path, silentLog)
  await store.write({ partitions: [], snapshots: [], settings: { [secretSetting]: null } })
  await close()
  rmSync(join(path, 'swarm.key'))
}

t.test('nodes and clients of the same account need no option, and another account reads nothing', async t => {
  const folder = await createFolder(t)
  const first = await start(t, join(folder, 'a'))
  await first.execute('counter', 'a', add)
  const second = await start(t, join(folder, 'b'), { bootstrap: first.addresses() })
  t.equal(await read(second), 1)
  asAccount(t)
  await t.rejects(read(second), unreachable)
  t.equal(await read(first, { secret: readFileSync(join(folder, 'a', 'swarm.key')) }), 1)
})

t.test('with the log in a database, a new cache is open only if its members are', async t => {
  const folder = await createFolder(t)
  const inDatabase = (file: string) => ({ store: sharedSqliteStore({ path: join(folder, file) }) })
  const secretBeside = (level: number) =>
    chooseSecret({
      options: { bootstrap: [], log: silentLog },
      directory: { path: folder, store: createMemoryStore() },
      members: [{ level, addresses: [] }],
    })
  t.equal(await secretBeside(12), undefined, 'a member of 0.12.0 may return without a secret')
  t.type(await secretBeside(13), Uint8Array)
  await (await start(t, join(folder, 'b'), inDatabase('new.db'))).close()
  const replaced = await start(t, join(folder, 'c'), inDatabase('new.db'))
  asAccount(t)
  await t.rejects(read(replaced), unreachable)
})

t.test('a start that was refused leaves a directory into which a backup can be restored', async t => {
  const folder = await createFolder(t)
  await start(t, join(folder, 'a'), { control: true })
  t.match(await runCli(folder, ['backup', 'bank.backup', '--data-dir', 'a']), { code: 0 })
  const flags = ['--topic', 'bank', '--data-dir', 'b', '--join-only', '--http', '127.0.0.1:0']
  t.match(await runCli(folder, ['start', ...flags]), { err: /--join-only/ })
  t.match(await runCli(folder, ['restore', 'bank.backup', '--data-dir', 'b']), { code: 0 })
})

t.test('a node refuses to join through an HTTP port', async t => {
  const folder = await createFolder(t)
  const first = await start(t, join(folder, 'a'), { http: { port: 0, ...withToken } })
  const joining = { bootstrap: [new URL(first.http).host], signal: AbortSignal.timeout(60_000) }
  await t.rejects(start(t, join(folder, 'b'), joining), {
    code: 'INVALID_CONFIGURATION',
    message: /is an HTTP port\. Pass --bootstrap/,
  })
})

t.test('a cluster that was formed without a secret stays open, until all its nodes get one', async t => {
  const folder = await createFolder(t)
  const [a, b, backup] = ['a', 'b', 'bank.backup'].map(name => join(folder, name))
  const formed = await start(t, a)
  await formed.execute('counter', 'a', add)
  await formed.close()
  await asOfEarlierRelease(a)

  const warnings: string[] = []
  const log = { ...silentLog, warn: (_, text) => warnings.push(text) }
  const old = await start(t, a, { log, control: true })
  t.match(warnings, [/formed without a secret.* stop all nodes, and start each with --secret-file/])
  t.equal(await read(old), 1, 'a client finds out that it must not use the secret of its account')
  t.match(await runCli(folder, ['backup', backup, '--data-dir', a]), { code: 0 })
  await (await start(t, b, { bootstrap: old.addresses() })).close()
  const joined = await start(t, b)
  asAccount(t)
  t.equal(await read(joined), 1, 'a new member stays without the secret')

  const secret = createSwarmKey()
  await old.close()
  await (await start(t, a, { secret })).close()
  const reverted = await start(t, a)
  t.equal(await read(reverted), 1, 'a node that alone got a secret can return to the others')
  await joined.close()
  await reverted.close()

  const closed = await Promise.all([a, b].map(path => start(t, path, { secret })))
  t.equal(await read(closed[1], { secret }), 1)
  await Promise.all(closed.map(node => node.close()))
  const [withoutOption] = await Promise.all([a, b].map(path => start(t, path)))
  asAccount(t)
  await t.rejects(read(withoutOption), unreachable, 'it stays closed if the option is left out')

  t.match(await runCli(folder, ['restore', backup, '--data-dir', 'restored']), { code: 0 })
  const restored = await start(t, join(folder, 'restored'))
  t.equal(await read(restored), 1)
  asAccount(t)
  await t.rejects(read(restored), unreachable, 'a restore makes a new cluster')
})
