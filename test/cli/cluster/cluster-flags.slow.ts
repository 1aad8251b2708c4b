// The flags of `start` that take several nodes or minutes to show their effect. `start` turns them into options for nodes on virtual time.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { createStartCommand } from '../../../src/cli/commands/start.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { customer, note } from '../../features/archive/customers.ts'
import { createFolder, createMemoryIo } from '../../support/memory-io.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const cwd = await createFolder(t)

/** Runs `start` up to the point where it would create its node. */
async function optionsOf(flags: readonly string[]): Promise<NodeOptions> {
  let found: NodeOptions | undefined
  const command = createStartCommand({ io: createMemoryIo(cwd), setExitCode() {} }, async options => {
    found = options
    throw new Error('the test starts this node')
  })
  const argv = ['--topic', 'bank', '--partitions', '8', ...flags]
  const failure = await command
    .exitOverride()
    .parseAsync(argv, { from: 'user' })
    .catch((error: unknown) => error)
  if (found === undefined) throw failure
  return found
}

async function start(
  world: World,
  name: string,
  flags: readonly string[],
  code: Partial<NodeOptions> = {},
): Promise<GlynNode> {
  const options = await world.outside(() => optionsOf(flags))
  // These belong to a real process, and the virtual cluster supplies its own.
  const { dataDirectory, listen, bootstrap, log, signal, ownProcess, onFatal, onLeft, onProgress, ...rest } =
    options
  return await world.start(name, { ...rest, aggregates: [customer], ...code })
}

/** The names of each partition's voters. */
async function votersOf(node: GlynNode): Promise<string[]> {
  const { partitions } = await node.status()
  return partitions.filter(({ id }) => id > 0).map(({ voters }) => voters.toSorted().join(' '))
}

t.test('--zone keeps the voters of each partition in different zones', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, 'a1', ['--zone', 'a'])
    for (const name of ['a2', 'b', 'c']) await start(world, name, ['--zone', name.slice(0, 1)])
    await world.advance(60_000)
    t.strictSame(new Set(await votersOf(node)), new Set(['a1 b c', 'a2 b c']))
  }),
)

t.test('--hold-level makes the member hold the cluster level', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, 'a', [])
    await start(world, 'b', ['--hold-level'])
    await world.advance(1000)
    t.same((await node.status()).cluster.levelHeldBy, ['b'])
  }),
)

t.test('--replace-after sets when other nodes take the replicas of a missing one', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, 'a', ['--replace-after', '30s'])
    for (const name of ['b', 'c', 'd']) await start(world, name, [])
    await world.advance(30_000)
    world.kill('d')
    await world.advance(25_000)
    t.match((await votersOf(node)).join(), /d/, 'not yet after 25 s')
    await world.advance(45_000)
    t.strictSame(new Set(await votersOf(node)), new Set(['a b c']), 'long before the default of 10 minutes')
  }),
)

t.test('--replicas limits the voters of each partition', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, 'a', ['--replicas', '1'])
    for (const name of ['b', 'c']) await start(world, name, [])
    await world.advance(30_000)
    const voters = await votersOf(node)
    t.match(voters.join(), /^[abc](,[abc])+$/)
    t.ok(new Set(voters).size > 1, 'the partitions are spread')
  }),
)

t.test('--keys-to copies the keys that a restore needs to decrypt events', t =>
  onVirtualTime(t, async world => {
    const [archive, keys] = ['s3://archive', 's3://keys']
    const node = await start(world, 'a', ['--archive', archive, '--keys-to', keys])
    await note(node, 'ann')
    await world.stop('a')
    await world.restore('restored', { archive, keys })
    const restored = await start(world, 'restored', [])
    t.match(await restored.loadEvents('customer', 'ann'), [{ data: { text: 'secret of ann' } }])
  }),
)

t.test('--answer-mb-max limits the size of an answer of a query', t =>
  onVirtualTime(t, async world => {
    const letters = defineQuery({
      name: 'letters',
      handle() {},
      answer: { repeat: (_db, { count }: { count: number }) => 'a'.repeat(count) },
    })
    const node = await start(world, 'a', ['--answer-mb-max', '1'], { queries: [letters] })
    t.equal((await node.query(letters, 'repeat', { count: 1_000_000 })).length, 1_000_000)
    await t.rejects(node.query(letters, 'repeat', { count: 1_100_000 }), { message: /allowed: 1048576/ })
  }),
)
