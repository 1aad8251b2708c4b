// Nodes with --keep-local rely on a voter that keeps all events. Placement retains that voter, and status reports its loss.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const note = defineAggregate({
  type: 'note',
  emptyState: {},
  handle: (_state, { data }: { type: 'Add'; data: { text: string } }) => ({ type: 'Added', data }),
  apply: state => state,
})
const keeping = { aggregates: [note], partitions: 4, archive: 's3://archive', compressAfter: 0 }
const offloading = { ...keeping, keepLocalMs: 5000 }
const pace = { blocks: { charactersMin: 300 }, newestEntries: 2 }

/** Starts offloading nodes with these names, and the node `keeper`, which keeps all events. */
async function startCluster(world: World, names: readonly string[], options: Partial<NodeOptions> = {}) {
  const a = await world.start('a', { ...offloading, ...options }, pace)
  for (const name of names) await world.start(name, { ...offloading, ...options }, pace)
  const keeper = await world.start('keeper', keeping, pace)
  await settle(world, a)
  return { a, keeper }
}

async function settle(world: World, node: GlynNode): Promise<void> {
  await world.advance(2000)
  await world.until(async () => (await node.placement()).asWanted, 'replicas are in place')
}

async function offload(world: World, node: GlynNode): Promise<void> {
  for (let number = 0; number < 200; number += 1)
    await node.execute('note', `n-${number}`, { type: 'Add', data: { text: '.'.repeat(200) } })
  await world.advance(15_000)
  await node.execute('note', 'late', { type: 'Add', data: { text: '' } })
  await world.until(
    async () => ((await node.status()).archive?.left?.entries ?? 0) > 0,
    'events are offloaded',
  )
}

const dataPartitions = async (node: GlynNode) =>
  (await node.placement()).partitions.filter(({ id }) => id > 0)
const votesEverywhere = async (node: GlynNode, name: string): Promise<boolean> =>
  (await dataPartitions(node)).every(({ voters }) => voters.includes(name))
const fullCopyProblems = async (node: GlynNode): Promise<readonly string[]> =>
  (await node.status()).problems.filter(text => text.includes('keeps all events'))

t.test('lowering replicas retains the node that keeps all events', t =>
  onVirtualTime(t, async world => {
    const { a } = await startCluster(world, ['b'])
    await offload(world, a)
    await a.changeSettings({ replicas: 1 })
    await settle(world, a)
    t.strictSame(
      (await dataPartitions(a)).map(({ voters }) => voters),
      Array.from({ length: 4 }, () => ['keeper']),
    )
    t.strictSame(await fullCopyProblems(a), [])
  }),
)

t.test('new nodes do not displace it, and a second such node takes over when it leaves', t =>
  onVirtualTime(t, async world => {
    const { a, keeper } = await startCluster(world, ['b', 'c', 'd'])
    t.ok(await votesEverywhere(a, 'keeper'))
    await world.start('second', keeping, pace)
    await settle(world, a)
    await keeper.leave()
    await settle(world, a)
    t.ok(await votesEverywhere(a, 'second'))
  }),
)

t.test('with --archive-alone, placement ignores it, and its removal is no problem', t =>
  onVirtualTime(t, async world => {
    const { a, keeper } = await startCluster(world, ['b'], { archiveAlone: true })
    await offload(world, a)
    await a.changeSettings({ replicas: 1 })
    await settle(world, a)
    t.notOk(await votesEverywhere(a, 'keeper'))
    await keeper.leave()
    await settle(world, a)
    t.strictSame(await fullCopyProblems(a), [])
  }),
)

t.test('its removal is a problem until a new node has all events', t =>
  onVirtualTime(t, async world => {
    const { a } = await startCluster(world, ['b'])
    await offload(world, a)
    t.strictSame(await fullCopyProblems(a), [])
    world.kill('keeper')
    await world.advance(15_000)
    await a.removeMember('keeper')
    await settle(world, a)
    t.match(await fullCopyProblems(a), [
      /no voter of partition .* keeps all events, .* that this node has offloaded/,
      /no voter of partition .* keeps all events, .* that node b has offloaded/,
    ])

    await world.stop('a')
    const restarted = await world.start('a', keeping, pace)
    await settle(world, restarted)
    t.not((await fullCopyProblems(restarted)).length, 0, 'dropping --keep-local brings no events back')

    await world.start('new', keeping, pace)
    await settle(world, restarted)
    t.ok(await votesEverywhere(restarted, 'new'))
    t.strictSame(await fullCopyProblems(restarted), [])
  }),
)

t.test('while it is missing, others take its votes, but its replicas stay', t =>
  onVirtualTime(t, async world => {
    const { a } = await startCluster(world, ['b', 'c'], { replaceAfterMs: 30_000 })
    await offload(world, a)
    world.kill('keeper')
    await world.until(
      async () => (await dataPartitions(a)).every(({ voters }) => !voters.includes('keeper')),
      'others vote in its place',
    )
    await settle(world, a)
    t.ok((await dataPartitions(a)).every(({ learners }) => learners.includes('keeper')))
    t.not((await fullCopyProblems(a)).length, 0)

    await world.start('keeper', keeping, pace)
    await world.until(() => votesEverywhere(a, 'keeper'), 'it votes again')
    await settle(world, a)
    t.strictSame(await fullCopyProblems(a), [])
    t.notMatch(
      world.logs.join('\n'),
      /keeper info cluster: deleted the log of a replica that moved to another node/,
    )
  }),
)
