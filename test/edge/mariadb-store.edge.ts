// examples/store, unchanged, on a real MariaDB: its check passes, and three nodes survive a kill and a freeze.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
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
  t.equal(stdout.match(/^✓ /gm)?.length, 8)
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
