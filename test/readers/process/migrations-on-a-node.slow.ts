// Migrations of stored instances on a node that restarts with other releases.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import {
  type AnyProcess,
  after,
  cancel,
  defineProcess,
  every,
  type ProcessDefinition,
  send,
} from '../../../src/index.ts'
import type { InstanceState, Reacted } from '../../../src/readers/process/process-aggregate.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { add, reactionOf } from '../reactions/on-a-node.ts'

const bill = (id: string, by: number) => send('counter', `bills-${id}`, { type: 'Add', data: { by } })
const [start, touch, stop, poison] = [1, 2, 3, 4]

/** Bills every minute, from the event that adds `start` to a counter until the one that adds `stop`. */
const billing = (timer: string, rest: Partial<ProcessDefinition<{ inputs: number }>> = {}): AnyProcess =>
  defineProcess<{ inputs: number }>({
    name: 'billing',
    attempts: 1,
    correlate: ({ aggregate: { id } }) => (id.startsWith('bills') ? null : id),
    emptyState: { inputs: 0 },
    react({ inputs }, { aggregate: { id }, data }) {
      const { by } = data as { by: number }
      if (by === poison && rest.version === undefined) throw new Error('a bug')
      const actions =
        by === start ? [every('1m', bill(id, 1), { name: timer })] : by === stop ? [cancel(timer)] : []
      return { state: { inputs: inputs + 1 }, do: actions }
    },
    ...rest,
  })

const v1 = billing('bill')
const second = {
  version: 2,
  migrations: [
    {
      to: 2,
      state: ({ inputs }: { inputs: number }) => ({ inputs: inputs + 100 }),
      timer: (_: unknown, { id }: { id: string }) => ({ name: 'monthly', sends: bill(id, 2) }),
    },
  ],
} as const
const v2 = billing('monthly', second)
const throwing = billing('monthly', {
  version: 2,
  migrations: [
    {
      to: 2,
      state() {
        throw new Error('not yet')
      },
    },
  ],
})
const deleted = billing('monthly', { version: 2 })

async function deploy(world: World, process: AnyProcess): Promise<GlynNode> {
  if (world.nodes().length > 0) {
    await world.advance(1000)
    await world.stop('a')
  }
  const node = await world.start('a', { partitions: 1, aggregates: [counter], processes: [process] })
  await world.advance(2000)
  return node
}

const billsOf = async (node: GlynNode, id: string) =>
  (await node.loadEvents('counter', `bills-${id}`)).map(({ data }) => (data as { by: number }).by)
const instanceOf = async (node: GlynNode, id: string) =>
  (await node.loadAggregate('glyn.process.billing', id)).state as InstanceState
const stepsOf = async (node: GlynNode, id: string) =>
  (await node.loadEvents('glyn.process.billing', id)).map(({ data }) => data as Reacted)
const untilSecond = (world: World, second: number) => world.advance(second * 1000 - world.clock.now())

t.test('a renamed schedule keeps its due time across restarts, and the new name cancels it', t =>
  onVirtualTime(t, async world => {
    let node = await deploy(world, v1)
    for (const id of ['busy', 'idle', 'leaving']) await add(node, id, start)
    await untilSecond(world, 80)
    node = await deploy(world, v2)
    await add(node, 'busy', touch)
    await add(node, 'leaving', touch)
    await world.advance(1000)
    t.same(
      [(await instanceOf(node, 'busy')).version, (await instanceOf(node, 'idle')).version],
      [2, undefined],
    )
    node = await deploy(world, v2)
    await add(node, 'leaving', stop)
    await world.advance(1000)
    t.equal((await reactionOf(node, 'billing'))?.timers, 2)
    await untilSecond(world, 200)
    for (const id of ['busy', 'idle']) {
      t.same(await billsOf(node, id), [1, 2, 2], id)
      const times = (await node.loadEvents('counter', `bills-${id}`)).map(({ time }) => Date.parse(time))
      t.same(
        times.map(ms => Math.round((ms - (times[0] ?? 0)) / 2000) * 2),
        [0, 60, 120],
      )
      t.equal((await stepsOf(node, id)).filter(({ input }) => input.type === 'migration').length, 1)
    }
    t.same(await billsOf(node, 'leaving'), [1])
    t.same((await instanceOf(node, 'busy')).state, { inputs: 102 })
    t.equal((await reactionOf(node, 'billing'))?.timers, 2)
  }),
)

t.test('a firing that waits behind a parked event fires once after the release that renames it', t =>
  onVirtualTime(t, async world => {
    let node = await deploy(world, v1)
    await add(node, 'ann', start)
    await add(node, 'ann', poison)
    await untilSecond(world, 70)
    t.match((await instanceOf(node, 'ann')).waiting, [{ type: 'event' }, { type: 'timer', name: 'bill' }])
    node = await deploy(world, v2)
    await world.advance(3000)
    t.same(await billsOf(node, 'ann'), [2])
    await untilSecond(world, 130)
    t.same(await billsOf(node, 'ann'), [2, 2])
    t.equal((await reactionOf(node, 'billing'))?.timers, 1)
  }),
)

for (const [what, broken, reason] of [
  ['throws', throwing, /the migration to version 2 failed: not yet/],
  ['was deleted', deleted, /the code has no migration to version 2/],
] as const)
  t.test(`a migration that ${what} blocks only old instances, which lose nothing`, t =>
    onVirtualTime(t, async world => {
      let node = await deploy(world, v1)
      for (const id of ['event', 'timer']) await add(node, id, start)
      node = await deploy(world, broken)
      await add(node, 'event', touch)
      await add(node, 'event', touch)
      await add(node, 'new', start)
      await untilSecond(world, 90)
      t.same(await Promise.all(['event', 'timer', 'new'].map(id => billsOf(node, id))), [[], [], [1]])
      t.match(await node.processes.refused('billing'), {
        length: 1,
        0: { instance: 'event', message: reason },
      })
      t.match((await node.status()).problems.join('\n'), reason, 'status reports the timer')
      node = await deploy(world, v2)
      await world.advance(3000)
      t.same(await Promise.all(['event', 'timer'].map(id => billsOf(node, id))), [[2], [2]])
      t.same((await instanceOf(node, 'event')).state, { inputs: 103 })
      t.same(await node.processes.refused('billing'), [])
    }),
  )

t.test('decided commands are sent unchanged, and their rejection waits for a working migration', t =>
  onVirtualTime(t, async world => {
    const toLedger = (by: number) => send('ledger', 'ann', { type: 'Add', data: { by } })
    const rejected = ({ inputs }: { inputs: number }) => ({ state: { inputs: -inputs } })
    const react = () => ({ state: { inputs: 1 }, do: [toLedger(7), toLedger(-50), after('1h', toLedger(1))] })
    // The first release lacks the target, so its commands are still unsent when the next one starts.
    await add(await deploy(world, billing('bill', { react })), 'ann')
    const ledger = { ...counter, type: 'ledger' }
    async function deployWithLedger(rest: object): Promise<GlynNode> {
      await world.advance(1000)
      await world.stop('a')
      const process = billing('bill', { filter: { aggregateTypes: ['counter'] }, rejected, ...rest })
      const node = await world.start('a', { aggregates: [counter, ledger], processes: [process] })
      await world.advance(30_000)
      return node
    }
    let node = await deployWithLedger({ version: 2 })
    t.same((await node.loadAggregate('ledger', 'ann')).state, { total: 7 })
    t.same(await node.processes.refused('billing'), [])
    node = await deployWithLedger(second)
    t.same((await instanceOf(node, 'ann')).state, { inputs: -101 })
    t.same((await node.loadAggregate('ledger', 'ann')).state, { total: 7 })
  }),
)

t.test('an instance is migrated from its snapshot, under the former name of its process', t =>
  onVirtualTime(t, async world => {
    let node = await deploy(world, v1)
    await add(node, 'ann', start)
    for (let count = 1; count < 55; count += 1) await add(node, 'ann', touch)
    const renamed = billing('monthly', { ...second, name: 'invoices', formerly: 'billing' })
    node = await deploy(world, renamed)
    for (let count = 0; count < 50; count += 1) await add(node, 'ann', touch)
    node = await deploy(world, renamed)
    await untilSecond(world, 70)
    t.match(await instanceOf(node, 'ann'), { version: 2, state: { inputs: 205 } })
    t.same(await billsOf(node, 'ann'), [2])
  }),
)

t.test('a story follows a timer through its migration', t =>
  onVirtualTime(t, async world => {
    await add(await deploy(world, v1), 'ann', start)
    const node = await deploy(world, v2)
    await untilSecond(world, 70)
    const { boxes } = await node.story('counter/ann/1')
    t.match(
      boxes.flatMap(({ timers }) => timers),
      [
        { name: 'monthly', state: 'fired' },
        { name: 'monthly', state: 'waits' },
      ],
    )
  }),
)

t.test('a migrated instance is handed over with its new timer and commands, and is not migrated again', t =>
  onVirtualTime(t, async world => {
    await add(await deploy(world, v1), 'ann', start)
    await add(await deploy(world, v2), 'ann', touch)
    const node = await deploy(world, billing('monthly', { ...second, name: 'successor' }))
    t.match(await node.leftBehind.handOver('process', 'billing', { to: 'successor' }), { timers: 1 })
    await untilSecond(world, 70)
    t.same(await billsOf(node, 'ann'), [2])
    const { state } = await node.loadAggregate('glyn.process.successor', 'ann')
    t.match(state, { version: 2, state: { inputs: 102 }, timers: { monthly: {} } })
  }),
)
