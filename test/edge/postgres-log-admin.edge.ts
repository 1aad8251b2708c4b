// The procedures of docs/runbooks/database.md, through the command line and on real servers: a cluster moves in, survives
// the promotion of a standby that lags, and moves out.
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createWorkplace, type RealNode, repository, runHere } from '../e2e/real-node.ts'
import { eventually } from '../support/eventually.ts'
import { runCli } from '../support/memory-io.ts'
import { type PostgresServer, startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)

const workplace = createWorkplace()
const servers: PostgresServer[] = []
t.teardown(async () => {
  await workplace.close()
  await Promise.all(servers.map(server => server.stop()))
})

const application = ['--config', join(repository, 'examples/erasure/config'), '--partitions', '2']
const keyCopy = `file://${join(workplace.folder, 'key-copy')}`
const storeOf = (server: PostgresServer): string[] => ['--store', `${server.url({ user: 'shop' })}`]
const storesOf = (server: PostgresServer): string[] => [
  ...storeOf(server),
  '--keys-store',
  `${server.url({ user: 'shop' })}?schema=keys`,
]
const start = (name: string, more: readonly string[] = []): Promise<RealNode> =>
  workplace.start(name, [...application, ...more])

/** Returns the output, and fails unless the command exits with `code`. */
async function cli(args: readonly string[], code = 0): Promise<string> {
  const result = await runHere(args, workplace.folder)
  const output = `${result.stdout}${result.stderr}`
  if (result.code !== code)
    throw new Error(`glyn-node ${args.join(' ')} exited with ${result.code}: ${output}`)
  return output
}

const on = ({ dataDir }: RealNode): string[] => ['--data-dir', dataDir]
const send = (node: RealNode, id: string, type: string, data: object): Promise<string> =>
  cli(['send-command', 'customer', id, type, '--data', JSON.stringify(data), '--timeout', '60s', ...on(node)])
const register = (node: RealNode, id: string): Promise<string> =>
  send(node, id, 'Register', { name: `Name of ${id}` })

async function namesOf(node: RealNode, ids: readonly string[]): Promise<unknown[]> {
  const names: unknown[] = []
  for (const id of ids)
    names.push(
      JSON.parse(await cli(['state', 'customer', id, '--json', '--timeout', '60s', ...on(node)])).state.name,
    )
  return names
}

const primary = await startPostgres()
servers.push(primary)
primary.sql('create role shop login; grant create on database postgres to shop')

await t.test('a Raft cluster moves in with its keys', async t => {
  const archive = `file://${join(workplace.folder, 'archive')}`
  for (const location of [archive, keyCopy]) mkdirSync(new URL(location))
  const raft = await start('raft', ['--archive', archive, '--keys-to', keyCopy])
  for (const id of ['ann', 'bob']) await register(raft, id)
  await cli(['forget', 'customer-bob', '--yes', '--timeout', '60s', ...on(raft)])
  await cli(['archive', 'sync', ...on(raft)])
  await cli(['token', 'create', 'till', '--may', 'events', ...on(raft)])
  await cli(['backup', 'shop.backup', ...on(raft)])
  await raft.kill('SIGTERM')

  const url = primary.url({ user: 'shop' })
  const trial = ['--store', `${url}?schema=trial`, '--keys-store', `${url}?schema=trial`]
  await cli(['restore', archive, '--keys', keyCopy, '--data-dir', 'trial', ...trial])
  t.equal(
    primary.sql('select count(secret) from trial.subject_keys'),
    '1',
    'the keys of a key copy are uploaded',
  )

  const restore = ['restore', 'shop.backup', '--data-dir']
  t.match(
    await cli([...restore, 'first', ...storeOf(primary)], 2),
    /name a database for their keys with --keys-store/,
  )
  t.match(await cli(['store', 'status', ...storeOf(primary)], 5), /it has no cluster/)
  const withTokens = [...restore, 'first', '--tokens-from', raft.dataDir]
  t.match(await cli([...withTokens, ...storesOf(primary)]), /^store +postgres:/m)
  t.match(await cli([...restore, 'again', ...storesOf(primary)], 2), /already has a cluster/)
  t.equal(primary.sql(`select count(*) from glyn.history where type = 'Registered'`), '2')
})

await t.test('a standby that lags is promoted, and the cluster halts until it is adopted', async t => {
  const first = await start('first', storesOf(primary))
  const old = await start('old', storesOf(primary))
  t.same(await namesOf(old, ['ann', 'bob']), ['Name of ann', 'Former customer'], 'an empty node has the keys')
  t.match(await cli(['token', 'list', ...on(old)]), /^till /m, 'and the access tokens')
  await register(old, 'eve')
  for (const node of [first, old])
    await eventually(
      async () => (await cli(['query', 'names', 'all', '--json', ...on(node)])).includes('Name of eve'),
      'the read model of each node has decrypted the new event',
    )

  const standby = await startPostgres({ standbyOf: primary })
  servers.push(standby)
  await standby.shutDown()
  await register(old, 'lost')
  t.match(await cli(['forget', 'customer-eve', '--yes', '--timeout', '60s', ...on(old)]), /WAL and backups/)
  t.equal(primary.sql('select count(secret) from keys.subject_keys'), '2')
  // It follows the erasure, which would otherwise wait for the query's rest after this rebuild.
  await send(old, 'gone', 'Order', { article: 'secret article' })
  t.match(
    await cli(['delete', 'customer', 'gone', '--yes', '--timeout', '60s', ...on(old)]),
    /WAL and backups/,
  )
  const rowsWithText = `select count(*) from glyn.log where position('secret article' in payload) > 0 or record like '%secret article%'`
  await eventually(() => primary.sql(rowsWithText) === '0', 'the deleted event has left its row')
  await Promise.all([first.kill('SIGKILL'), old.kill('SIGKILL')])
  await primary.kill()
  await standby.start()
  standby.sql('select pg_promote()')

  const status = ['store', 'status', ...storeOf(standby)]
  t.match(await cli(status, 4), /^state +unconfirmed$/m)
  t.match(await cli(['store', 'confirm-failover', ...storeOf(standby)]), /The server \d+\/2 is confirmed/)
  const halted = { message: /the cluster is halted, because the database has lost entry/ }
  await t.rejects(start('old', storesOf(standby)), halted)
  const empty = [
    'start',
    '--topic',
    'bank_events',
    '--data-dir',
    'empty',
    ...application,
    ...storesOf(standby),
  ]
  t.match(await cli(empty, 6), halted.message, 'an empty node does not hide the loss')
  t.match(await cli(status, 4), /^state +halted$/m)
  await cli(['export', 'lost.ndjson', '--json', ...on(old)])
  t.match(
    readFileSync(join(workplace.folder, 'lost.ndjson'), 'utf8'),
    /Name of lost/,
    'the old directory keeps the lost event',
  )

  t.match(await cli(['store', 'adopt', ...storesOf(standby)], 2), /add --yes/)
  const [, store = '', , keysStore = ''] = storesOf(standby)
  const env = { GLYN_STORE: store, GLYN_KEYS_STORE: keysStore }
  t.match(await runCli(workplace.folder, ['store', 'adopt', '--yes'], { env }), {
    code: 0,
    out: /is adopted/,
  })
  const fresh = await start('fresh', storesOf(standby))
  t.same(
    await namesOf(fresh, ['ann', 'eve']),
    ['Name of ann', 'Former customer'],
    'the halting node has rescued the erasure',
  )
  await register(fresh, 'new')
  t.match(await cli(status), /^nodes +fresh\nstate +ok$/m)

  await t.test('the cluster moves out', async t => {
    await cli(['backup', 'out.backup', ...on(fresh)])
    await fresh.kill('SIGTERM')
    await cli(['restore', 'out.backup', '--data-dir', 'out'])
    await standby.stop()
    const out = await start('out')
    t.same(await namesOf(out, ['ann', 'eve', 'new']), ['Name of ann', 'Former customer', 'Name of new'])
    await register(out, 'later')
  })
})
