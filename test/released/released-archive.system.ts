// The compressed history, the archive and the key copy of a release open whole. `record-archive.ts` records them.
import { chmodSync, cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { startNode } from '../../src/node/start-node.ts'
import type { NodeOptions } from '../../src/options/node-options.ts'
import { eventually, repository } from '../e2e/real-node.ts'
import { directoryOf } from '../support/directory-of.ts'
import { runCli } from '../support/memory-io.ts'
import { type ObservedHistory, observeHistory } from './observe-history.ts'

const released = join(repository, 'test/released')
const configDirectory = join(released, 'config')
const releases = readdirSync(released).filter(name => existsSync(join(released, name, 'history')))
t.ok(releases.includes('0.4.0'))

function copyRecording(t: Test, release: string) {
  const folder = directoryOf(t)
  cpSync(join(released, release, 'history'), folder, { recursive: true })
  // Git does not keep these modes.
  chmodSync(join(folder, 'node'), 0o700)
  for (const name of ['identity.key', 'keys.db', 'keys.bin']) chmodSync(join(folder, 'node', name), 0o600)
  const expected = JSON.parse(readFileSync(join(folder, 'expected.json'), 'utf8')) as ObservedHistory
  const archive = pathToFileURL(join(folder, 'archive')).href
  const keys = pathToFileURL(join(folder, 'keys')).href

  async function cli(...args: readonly string[]): Promise<string> {
    const { code, out, err } = await runCli(folder, args)
    t.equal(code, 0, `glyn-node ${args[0]} succeeds`, { out, err })
    return out
  }

  async function start(name: string, options: Partial<NodeOptions> = {}): Promise<GlynNode> {
    const dataDirectory = join(folder, name)
    const node = await startNode(
      { topic: 'bank_events', dataDirectory, configDirectory, ...options },
      { archiveEveryMs: 200 },
    )
    t.teardown(() => node.close())
    return node
  }

  async function check(node: GlynNode): Promise<void> {
    t.strictSame(await observeHistory(node), expected, 'all events and states are as the release saw them')
    t.match(await node.loadAggregate('person', 'ann'), { state: { name: 'ann 𝄞' } }, 'keys decrypt')
    t.strictSame(
      (await node.loadAggregate('person', 'bob')).state,
      // Earlier releases stored no stand-ins.
      { name: release === '0.13.0' ? 'erased' : null, visits: 6 },
      'bob stays forgotten',
    )
    t.notMatch(JSON.stringify(await node.loadEvents('person', 'eve')), /Visited/, 'eve stays deleted')
    const deposit = { type: 'Deposit', data: { amount: 5 } }
    const retried = await node.execute('account', 'ann', deposit, { commandId: 'deposit-0' })
    t.match(retried, { type: 'accepted', sequence: 1 }, 'a retry of an old command gets its first outcome')
  }

  return { archive, keys, cli, start, check }
}

for (const release of releases) {
  t.test(`${release}: a cluster is restored from the archive and the key copy`, async t => {
    const { archive, keys, cli, start, check } = copyRecording(t, release)
    await cli('backup', 'verify', archive, '--keys', keys)
    await cli('restore', archive, '--keys', keys, '--data-dir', 'restored')
    await check(await start('restored'))
  })

  t.test(
    `${release}: the node reads its compressed and offloaded events, and continues the archive`,
    async t => {
      const { archive, keys, cli, start, check } = copyRecording(t, release)
      const report = await cli('doctor', '--deep', '--data-dir', 'node', '--config', configDirectory)
      t.match(report, /the indexes of \d+ blocks are complete/)
      const node = await start('node', { archive, keysTo: keys })
      t.ok(((await node.status()).archive?.left?.entries ?? 0) > 0, 'some events are offloaded')
      await check(node)

      await node.execute('person', 'new', { type: 'Register', data: { name: 'New' } })
      const writtenAtMs = Date.now()
      await eventually(
        async () => Date.parse((await node.status()).archive?.completeUntil ?? '') > writtenAtMs,
        'the new event is archived',
      )
      await node.close()
      await cli('restore', archive, '--keys', keys, '--data-dir', 'restored')
      const restored = await start('restored')
      t.match(await restored.loadAggregate('person', 'new'), { state: { name: 'New' } })
      t.match(await restored.loadAggregate('person', 'ann'), { state: { name: 'ann 𝄞', visits: 6 } })
    },
  )
}
