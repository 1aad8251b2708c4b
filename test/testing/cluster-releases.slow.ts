// A test cluster restarts one node, or all of them, with other definitions.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { defineQuery } from '../../src/index.ts'
import { createTestCluster, type TestCluster, type TestRelease } from '../../src/testing/index.ts'
import { directoryOf } from '../support/directory-of.ts'
import { note, reminders, typesOf, write } from './cluster-application.ts'

const aggregates = [note]

/** A release whose only query is named after it. */
const release = (name: string): TestRelease => ({ queries: [defineQuery({ name, handle() {} })] })

const releasesOf = (cluster: TestCluster): Promise<string[]> =>
  Promise.all(cluster.nodes.map(async node => (await node.status()).queries.map(({ name }) => name).join()))

function directoryWith(parent: string, query: string, source = 'export default async () => {}'): string {
  const directory = join(parent, query)
  mkdirSync(join(directory, 'queries'), { recursive: true })
  writeFileSync(join(directory, 'queries', `${query}.js`), source)
  return directory
}

t.test('a node keeps its release through restarts, until it is rolled back', async t => {
  await using cluster = await createTestCluster({ nodes: 3, aggregates, ...release('one') })
  await cluster.restart('b', release('two'))
  t.strictSame(await releasesOf(cluster), ['one', 'two', 'one'])
  cluster.kill('b')
  await cluster.restart('b')
  t.strictSame(await releasesOf(cluster), ['one', 'two', 'one'])
  await cluster.restart('b', {})
  t.strictSame(await releasesOf(cluster), ['one', 'one', 'one'])
})

t.test('deploy keeps a quorum, the stored timers and the options that the release omits', async t => {
  await using cluster = await createTestCluster({ nodes: 3, aggregates, processes: [reminders] })
  await write(cluster.nodes[0], 'n', 'RemindOnce')
  const isUp = (node: (typeof cluster.nodes)[number]) => node.heads().then(Boolean, () => false)
  let isDeploying = true
  const deployed = cluster.deploy(release('two')).finally(() => {
    isDeploying = false
  })
  const counts = new Set<number>()
  for (; isDeploying; await cluster.sleep('5ms'))
    counts.add((await Promise.all(cluster.nodes.map(isUp))).filter(Boolean).length)
  await deployed
  t.equal(Math.min(...counts), 2)
  t.strictSame(await releasesOf(cluster), ['two', 'two', 'two'])
  await cluster.advance('25h')
  t.strictSame(await typesOf(cluster.nodes[0], 'n'), ['RemindOnce', 'Reminded'])
})

t.test('deploy starts a cluster whose nodes are all down', async t => {
  await using cluster = await createTestCluster({ nodes: 3, aggregates, ...release('one') })
  await write(cluster.nodes[0], 'n')
  for (const name of ['a', 'b', 'c'] as const) cluster.kill(name)
  await cluster.deploy(release('two'))
  t.strictSame(await releasesOf(cluster), ['two', 'two', 'two'])
  t.strictSame(await typesOf(cluster.nodes[2], 'n'), ['Write'])
})

t.test('deploy stops at a node that does not become ready', async t => {
  await using cluster = await createTestCluster({ nodes: 3, aggregates, ...release('one') })
  cluster.cut('b')
  await t.rejects(cluster.deploy(release('two')), {
    code: 'TIMEOUT',
    message: /the deployment stopped .*: node b is not ready: it cannot reach a quorum/,
  })
  cluster.heal()
  t.strictSame(await releasesOf(cluster), ['two', 'two', 'one'])
})

const version2 = { processes: [{ ...reminders, version: 2, migrations: [{ to: 2 }] }] }
const activeVersionsOf = (cluster: TestCluster) =>
  Promise.all(cluster.nodes.map(async node => (await node.status()).reactions[0]?.activeVersion))

for (const nodes of [1, 3] as const)
  t.test(`settle waits for an activation only when each of ${nodes} nodes has the version`, async t => {
    await using cluster = await createTestCluster({ nodes, aggregates, processes: [reminders] })
    for (const name of (['a', 'b', 'c'] as const).slice(0, nodes)) {
      t.strictSame(new Set(await activeVersionsOf(cluster)), new Set([1]))
      await cluster.restart(name, version2)
      await cluster.settle()
    }
    t.strictSame(new Set(await activeVersionsOf(cluster)), new Set([2]))
  })

t.test('deploy waits for the activation, and settle explains why older code then does no work', async t => {
  await using cluster = await createTestCluster({ aggregates, processes: [reminders] })
  const [node] = cluster.nodes
  await write(node, 'before', 'RemindOnce')
  await cluster.settle()
  await cluster.deploy(version2)
  await cluster.deploy({})
  await cluster.advance('30d')
  t.strictSame(await typesOf(node, 'before'), ['RemindOnce'])
  await write(node, 'after', 'RemindOnce')
  await t.rejects(cluster.settle(), {
    code: 'TIMEOUT',
    message: /process reminders has not caught up \(this node has version 1, and version 2 is active\)/,
  })
  await cluster.deploy(version2)
  await cluster.settle()
  t.strictSame(await typesOf(node, 'before'), ['RemindOnce', 'Reminded'])
})

t.test('a release from a directory takes no virtual time to load, so a seed repeats its run', async t => {
  const parent = directoryOf(t)
  const [one, two] = [directoryWith(parent, 'one'), directoryWith(parent, 'two')]
  async function traceOf(): Promise<unknown> {
    await using cluster = await createTestCluster({ nodes: 3, aggregates, configDirectory: one })
    await Promise.all([
      cluster.sleep('1s'),
      cluster.restart('a', { configDirectory: two }),
      cluster.restart('b', {}),
    ])
    t.strictSame(await releasesOf(cluster), ['two', 'one', 'one'])
    return [[...cluster.logs], cluster.steps()]
  }
  t.strictSame(await traceOf(), await traceOf())
})

t.test('a release that does not load stops no node', async t => {
  await using cluster = await createTestCluster({ aggregates, ...release('one') })
  const broken = { configDirectory: directoryWith(directoryOf(t), 'broken', 'export default {') }
  const refused = (message: RegExp) => ({ code: 'INVALID_ARGUMENT', message })
  await t.rejects(cluster.restart('a', broken), { code: 'PLUGIN_FAILED', message: /broken\.js/ })
  await t.rejects(cluster.deploy(broken), { code: 'PLUGIN_FAILED' })
  await t.rejects(cluster.deploy({ seed: 2 } as object), refused(/"seed"; allowed: configDirectory, agg/))
  await t.rejects(cluster.deploy('config' as never), refused(/the release is "config"; allowed: an object/))
  await t.rejects(cluster.deploy(undefined as never), refused(/the release is undefined/))
  await t.rejects(cluster.restart('b', {}), refused(/node is "b"; allowed: a/))
  t.strictSame(await releasesOf(cluster), ['one'])
  await cluster.deploy(release('two'))
  t.strictSame(await releasesOf(cluster), ['two'])
})
