// A version of a process manager does work only while it is the cluster's active one.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { describeState } from '../../../src/api/readers/describe-calls.ts'
import type { NodeTuning } from '../../../src/node/node-tuning.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { after, send } from '../../../src/readers/process/actions.ts'
import { type AnyProcess, defineProcess } from '../../../src/readers/process/define-process.ts'
import { add, required, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const orders = ['order-1', 'order-2', 'order-3', 'order-4', 'order-5', 'order-6']

/** Adds its version to the counter `seen-<order>` for each event of an order, and 1 to `late-<order>` two minutes later. */
const billing = (version: number, fields: Partial<AnyProcess> = {}): AnyProcess => ({
  ...defineProcess({
    name: 'billing',
    filter: { eventTypes: ['Added'] },
    correlate: ({ aggregate: { id } }) => (id.startsWith('order-') ? id : null),
    emptyState: {},
    react: (_, { aggregate: { id } }) => [
      send('counter', `seen-${id}`, add(version)),
      after('2m', send('counter', `late-${id}`, add(1))),
    ],
  }),
  version,
  migrations: Array.from({ length: version - 1 }, (_, index) => ({ to: index + 2 })),
  ...fields,
})

const start = (
  world: World,
  name: string,
  process: AnyProcess,
  more: Partial<NodeOptions> = {},
  tuning?: NodeTuning,
) => startMember(world, name, { partitions: 6, processes: [process], ...more }, tuning)

async function restart(...args: Parameters<typeof start>) {
  await args[0].stop(args[1])
  return await start(...args)
}

async function startThree(world: World): Promise<void> {
  for (const name of ['a', 'b', 'c']) await start(world, name, billing(1))
  await settle(world)
}

const nodeOf = (world: World, name: string): GlynNode =>
  required(world.nodes().find(({ peerId }) => peerId === name))
const statusOf = async (node: GlynNode) => required((await node.status()).reactions[0])
const leadersOf = async (node: GlynNode) =>
  new Set((await node.status()).partitions.map(({ leader }) => leader))

async function orderAll(node: GlynNode): Promise<void> {
  for (const id of orders) await node.execute('counter', id, add(1))
}

/** Returns the distinct totals of the counters with this prefix. */
async function totals(node: GlynNode, prefix: 'seen' | 'late'): Promise<readonly number[]> {
  const found = new Set<number>()
  for (const id of orders) {
    const loaded = await node
      .loadAggregate('counter', `${prefix}-${id}`)
      .catch((error: { code?: string }) => {
        if (error.code !== 'ENTITY_NOT_FOUND') throw error
      })
    found.add((loaded?.state as { total: number } | undefined)?.total ?? 0)
  }
  return [...found]
}

t.test('the previous version does all the work until the last member has loaded the new one', t =>
  onVirtualTime(t, async world => {
    await startThree(world)
    await start(world, 'reader', billing(1), { role: 'query' })
    const a = await restart(world, 'a', billing(2))
    await restart(world, 'b', billing(2))
    await world.advance(6000)
    t.same(await leadersOf(a), new Set(['c']))
    t.ok(a.readiness().isReady, 'a node that waits for the activation is ready')
    t.match(await statusOf(a), { version: 2, activeVersion: 1 })
    t.match(await a.status(), { problems: { length: 0 } })
    t.match((await a.status()).notes.join('\n'), /billing: version 2 is not active yet: c has not loaded it/)
    await orderAll(a)
    await world.advance(1000)
    t.same(await totals(a, 'seen'), [1])

    await restart(world, 'c', billing(2))
    await orderAll(a)
    await settle(world)
    t.match(await statusOf(a), { version: 2, activeVersion: 2 }, 'a query node does not count')
    t.same(await totals(a, 'seen'), [3])
    t.same(await leadersOf(a), new Set(['a', 'b', 'c']))
    t.notMatch((await a.status()).notes.join('\n'), /not active/)
  }),
)

t.test('without a leader of the active version, events and timers wait, and a rollback loses nothing', t =>
  onVirtualTime(t, async world => {
    await startThree(world)
    await orderAll(nodeOf(world, 'a'))
    await world.advance(1000)
    world.kill('c')
    await world.stop('a')
    await world.stop('b')
    // This version would skip the events if it read them.
    const blind = billing(2, { correlate: () => null })
    const [a] = await Promise.all([start(world, 'a', blind), start(world, 'b', blind)])
    await orderAll(a)
    await world.advance(125_000)
    t.same([await totals(a, 'seen'), await totals(a, 'late')], [[1], [0]])
    const held = await statusOf(a)
    t.same([held.waits, describeState(held)], [{ version: 0 }, 'held: version 2 is not active'])
    const { problemDetails } = await a.status()
    t.match(
      problemDetails.find(({ promise }) => promise === 'process-versions'),
      {
        what: /billing is held in \d partitions? .*: c \(not reachable\) has not loaded it/,
        isPassing: false,
      },
    )
    t.notMatch(JSON.stringify(problemDetails), /no definition/)

    await restart(world, 'a', billing(1))
    await world.advance(10_000)
    const rolledBack = nodeOf(world, 'a')
    t.same([await totals(rolledBack, 'seen'), await totals(rolledBack, 'late')], [[2], [1]])
    t.same(await rolledBack.processes.refused('billing'), [])
  }),
)

t.test('an input for an instance whose leader holds the process is retried, and not parked', t =>
  onVirtualTime(t, async world => {
    const single = { replicas: 1 }
    // In the causal order, the events would wait for the held partitions, and never be sent.
    const unordered = { order: 'partition' } as const
    const a = await start(world, 'a', billing(1, unordered), single)
    await start(world, 'b', billing(2, unordered), single)
    await world.until(async () => (await leadersOf(a)).has('b'), 'b leads')
    await settle(world)
    for (let number = 1; number <= 20; number += 1) await a.execute('counter', `order-${number}`, add(1))
    await world.until(async () => (await statusOf(a)).waits?.version !== undefined, 'a waits for b', {
      everyMs: 50,
    })
    await world.advance(90_000)
    t.same(await a.processes.refused('billing'), [])
    const b = await restart(world, 'b', billing(1), single)
    await world.until(async () => (await totals(b, 'seen')).join() === '1', 'each order is seen once')
  }),
)

t.test(
  'a member that has loaded the version and then crashed does not block it, and removing an old member ends the wait',
  t =>
    onVirtualTime(t, async world => {
      await startThree(world)
      await restart(world, 'a', billing(2))
      await world.advance(1000)
      world.kill('a')
      await restart(world, 'b', billing(2))
      const c = await restart(world, 'c', billing(2))
      await world.advance(5000)
      t.match(await statusOf(c), { activeVersion: 2 })

      await start(world, 'a', billing(3))
      await restart(world, 'b', billing(3))
      await world.advance(5000)
      world.kill('c')
      await world.advance(15_000)
      const a = nodeOf(world, 'a')
      t.match(await statusOf(a), { activeVersion: 2 })
      await a.removeMember('c')
      await world.advance(2000)
      t.match(await statusOf(a), { activeVersion: 3 })
    }),
)

t.test('a node that is rolled back after the activation is not ready, and leads nothing', t =>
  onVirtualTime(t, async world => {
    for (const name of ['a', 'b', 'c']) await start(world, name, billing(3))
    await settle(world)
    const a = await restart(world, 'a', billing(2))
    await world.advance(65_000)
    t.match(a.readiness(), {
      isReady: false,
      reason: /1 of its process managers is older than the active version; deploy the version/,
    })
    t.same(await leadersOf(a), new Set(['b', 'c']))
    t.match((await nodeOf(world, 'b').status()).problems, [
      /on node a, which has version 2, because version 3 is active/,
    ])
    await orderAll(a)
    await world.advance(1000)
    t.same(await totals(a, 'seen'), [3], 'the first version of a cluster may be any')
    const reader = await start(world, 'reader', billing(2), { role: 'query' })
    await world.advance(5000)
    t.ok(reader.readiness().isReady, 'a query node runs no process')
  }),
)

t.test('parked events are retried when a new version becomes active', t =>
  onVirtualTime(t, async world => {
    const failing = billing(1, { attempts: 1, react: () => JSON.parse('{') })
    const first = await start(world, 'a', failing)
    await orderAll(first)
    await world.until(async () => (await first.processes.refused('billing')).length === 6, 'all are parked')
    const a = await restart(world, 'a', billing(2))
    await world.advance(10_000)
    t.same(await totals(a, 'seen'), [2])
  }),
)

t.test('a reloaded version becomes active, and the held events are then delivered', t =>
  onVirtualTime(t, async world => {
    const a = await startMember(world, 'a', { partitions: 2 })
    const reload = (version: number): void =>
      a.parts.reactions.reloadProcess({ definition: billing(version), file: 'billing.ts' })
    reload(1)
    await orderAll(a)
    await world.advance(1000)
    reload(2)
    await orderAll(a)
    await world.advance(1000)
    t.same(await totals(a, 'seen'), [3])
  }),
)

t.test('a restored cluster does not let older code decide for newer instances', t =>
  onVirtualTime(t, async world => {
    const archive = 's3://archive'
    await orderAll(await start(world, 'old', billing(2), { archive }))
    await world.advance(2000)
    await world.stop('old')
    await world.restore('a', { archive })
    const a = await start(world, 'a', billing(1))
    await orderAll(a)
    await world.advance(5000)
    t.match(await statusOf(a), { version: 1, activeVersion: 2 })
    const fixed = await restart(world, 'a', billing(2))
    await world.advance(5000)
    t.same(await totals(fixed, 'seen'), [4])
  }),
)
