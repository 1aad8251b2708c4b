// A node of this release meets real processes of older ones. It leaves a running cluster alone, and raises a stopped one.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { oldestLevel } from '../../src/core/level.ts'
import { ask, createWorkplace, type RealNode, repository, run, settled } from '../e2e/real-node.ts'
import { createFolder } from '../support/memory-io.ts'
import { checkOut, hasRelease } from './check-out.ts'

t.setTimeout(600_000)
const skip = !hasRelease('0.12.0') && 'this clone lacks the releases'
const tooOld = { message: /its cluster is below level 13.* Upgrade all members to 0\.13\.0 first/ }

function useRelease(release: string): string {
  const { folder, close } = checkOut(release, { onlyRuns: true })
  t.teardown(close)
  return folder
}
const [released, previous] = skip ? [] : ['0.12.0', '0.13.0'].map(useRelease)

/** Returns the commands of a cluster whose first member runs this checkout. */
async function startCluster(t: Test, checkout: string) {
  const place = createWorkplace()
  t.teardown(() => place.close())
  const config = await createFolder(t)
  cpSync(join(checkout, 'config'), config, { recursive: true })
  const flags = ['--config', config, '--partitions', '2']
  const a = await place.start('a', flags, { checkout })
  const bootstrap = ['--bootstrap', a.ready.addresses[0]]
  let opened = 0
  const on = (node: RealNode): string[] => ['--data-dir', node.dataDir, '--json']
  return {
    a,
    add: (name: string, release = checkout) =>
      place.start(name, [...flags, ...bootstrap], { checkout: release }),
    /** Each node is asked with the command line of its own release. */
    async open(node: RealNode, release = checkout): Promise<number | null> {
      const command = ['send-command', 'bank_account', `acc-${++opened}`, 'OpenAccount', ...on(node)]
      return (await run(command, { checkout: release })).code
    },
    status: async (node: RealNode) => JSON.parse((await run(['status', ...on(node)], { checkout })).stdout),
  }
}

t.test(
  'a cluster of 0.12.0 keeps running beside a new node, and rises without its third member',
  { skip },
  async t => {
    const { a, add, open, status } = await startCluster(t, released)
    const [b, c] = [await add('b'), await add('c')]
    await settled(a, 3)

    await t.rejects(add('d', repository), tooOld, 'a new node does not join')
    t.equal(await open(a), 0)
    await c.kill('SIGTERM')
    await t.rejects(c.restart(repository), tooOld, 'nor does it replace a member')
    t.equal(await open(b), 0)
    await c.restart(released)
    t.equal(await open(c), 0, 'whose directory the old release still opens')
    t.match(await status(a), { cluster: { level: 12 }, members: [{}, {}, {}] })

    await Promise.all([a, b, c].map(node => node.kill('SIGKILL')))
    await Promise.all([a, b].map(node => node.restart(repository)))
    t.equal(await open(a, repository), 0)
    t.equal((await ask(['status', '--data-dir', b.dataDir])).cluster.level, oldestLevel)
    await t.rejects(c.restart(released), { message: /runs a release that reads level 12/ })
    await c.restart(repository)
    const total = ['query', 'balance', 'total', '--after', 'now', '--data-dir', c.dataDir]
    t.match(await ask(total), { accounts: 4 })
  },
)

t.test(
  'a cluster below level 13 is older even on 0.13.0, and one at that level is joined',
  { skip },
  async t => {
    const older = await startCluster(t, released)
    await older.a.kill('SIGTERM')
    await older.a.restart(previous)
    await t.rejects(older.add('b', repository), tooOld)
    t.equal(await older.open(older.a, previous), 0)

    const current = await startCluster(t, previous)
    t.equal(await current.open(await current.add('b', repository), repository), 0)
  },
)
