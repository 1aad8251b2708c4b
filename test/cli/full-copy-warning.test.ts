// Commands warn before they take away the last node that keeps all events, and scripts continue without a question.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { thisRelease } from '../../src/core/level.ts'
import { silentLog } from '../../src/core/log.ts'
import type { NodeOptions } from '../../src/runtime/node-options.ts'
import { startNode } from '../../src/runtime/start-node.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { eventually } from '../e2e/real-node.ts'
import { createFolder, runCli } from '../support/memory-io.ts'

/** The node `a` offloads old events, and `keeper` keeps all of them. */
async function startPair(t: Test, { archiveAlone = false, keeperLevel = thisRelease.understood } = {}) {
  const folder = await createFolder(t)
  mkdirSync(join(folder, 'archive'))
  const archive = pathToFileURL(join(folder, 'archive')).href
  async function start(name: string, options: Partial<NodeOptions>, understood = thisRelease.understood) {
    const dataDirectory = join(folder, name)
    const node = await startNode(
      { topic: 'test', name, dataDirectory, partitions: 1, archive, compressAfter: 0, ...options },
      { release: { ...thisRelease, understood } },
    )
    const socketPath = join(dataDirectory, 'control.sock')
    const server = await createControlServer({ node, socketPath, log: silentLog })
    t.teardown(() => server.close().then(node.close))
    return node
  }
  const a = await start('a', { keepLocalMs: 60_000, archiveAlone })
  const keeper = await start('keeper', { bootstrap: a.addresses() }, keeperLevel)
  for (const node of [a, keeper])
    await eventually(async () => {
      const { members } = await node.status()
      return members.length === 2 && (await node.placement()).asWanted
    }, 'both nodes are members')
  const cli = (line: string) => runCli(folder, line.split(' '))
  return { cli, keeperId: (await keeper.status()).node.peerId }
}

t.test('members remove and leave warn about the only node that keeps all events', async t => {
  const { cli, keeperId } = await startPair(t)
  const warning = /warning: keeper is the only node that keeps all events, and the archive may then have/
  // The cluster refuses both removals, because it would lose its quorum. The warning comes first.
  t.match((await cli(`members remove ${keeperId} --data-dir a`)).err, warning)
  t.match((await cli(`members remove ${keeperId} --yes --data-dir a`)).err, warning)
  t.match(await cli('settings replicas=1 --data-dir a'), { code: 0, err: /^$/ })
  t.match(await cli('leave --data-dir keeper'), { code: 0, err: warning })
})

t.test('--archive-alone needs no warning', async t => {
  const { cli } = await startPair(t, { archiveAlone: true })
  const { code, err } = await cli('leave --data-dir keeper')
  t.equal(code, 0)
  t.notMatch(err, /keeps all events/)
})

t.test('lowering replicas warns while a member runs an older release', async t => {
  const { cli } = await startPair(t, { keeperLevel: 4 })
  t.match(await cli('settings replicas=5 --data-dir a'), { code: 0, err: /^$/ })
  t.match(await cli('settings replicas=1 --data-dir a'), {
    code: 0,
    out: /replicas +1/,
    err: /warning: with fewer replicas, a partition can lose the only voter that keeps all events/,
  })
})
