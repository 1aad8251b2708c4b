// After an import, instances count their steps from 1 again. Their new commands must not pass for the imported ones.
import { Readable } from 'node:stream'
import t from 'tap'
import { exportToStream, runImport, runningSource } from '../../../src/features/export/index.ts'
import {
  after,
  again,
  cancel,
  defineActivity,
  defineAggregate,
  defineProcess,
  defineWorkflow,
  every,
  reject,
  send,
} from '../../../src/index.ts'
import { importMark } from '../../../src/readers/process/import-mark.ts'
import { settle, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.setTimeout(120_000)

const signal = new AbortController().signal
const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: (_, { data }) => ({ type: 'Paid', data }),
  apply: state => state,
})
const wallet = defineAggregate({
  type: 'wallet',
  emptyState: {},
  handle: (_, { data }) => (data.cents < 0 ? reject('negative', 'no') : { type: 'Credited', data }),
  apply: state => state,
})
const closing = defineAggregate({
  type: 'wallet',
  emptyState: {},
  carry: { events: ['Closed'], keepFor: '1s' },
  handle: (_, { type, data }) => ({ type: type === 'Close' ? 'Closed' : 'Credited', data }),
  apply: state => state,
})
const base = { aggregates: [order, wallet], partitions: 2 }
const filter = { eventTypes: ['Paid'] }
const credit = (cents: number) => send('wallet', 'shop', { type: 'Credit', data: { cents } })
const payout = (react, fields = {}) => ({
  processes: [
    defineProcess({ name: 'payout', filter, emptyState: {}, correlate: () => 'o-1', react, ...fields }),
  ],
})
const payoutFlow = (run, fields = {}) => ({
  processes: [defineWorkflow({ name: 'payout', filter, startOn: 'Paid', run, ...fields })],
})
const sendCredit = (flow, cents: number) => flow.send(wallet, 'shop', { type: 'Credit', data: { cents } })
const replaying = { startFrom: 'beginning' }
const atOnce = (_, { data }) => credit(data.cents)
const creditsOf = async node => (await node.loadEvents('wallet', 'shop')).map(({ data }) => data.cents)

async function pay(world, node, cents: number, waitMs = 1000) {
  await node.execute('order', 'o-1', { type: 'Pay', data: { cents } })
  await world.advance(waitMs)
}

/** Runs a cluster with these readers, on an earlier one's export if there is one. Returns its own export. */
async function runCluster(t, earlier, readers, work) {
  const own = { text: '', endMs: 0 }
  await onVirtualTime(t, async world => {
    if (earlier !== null) {
      await world.advance(earlier.endMs + 1000 - world.clock.wallTime())
      const empty = await world.start('a', base)
      await runImport(Readable.from([earlier.text]), 'file', empty, { signal, timeoutMs: 10_000 })
      await world.stop('a')
    }
    const first = await world.start('a', { ...base, ...readers })
    await world.advance(1000)
    const node = (await work(world, first)) ?? first
    const put = async lines => {
      own.text += lines
    }
    await exportToStream(await runningSource(node), put, { format: 'ndjson', from: '', types: null, signal })
    own.endMs = world.clock.wallTime()
  })
  return own
}

for (const [kind, readers] of [
  ['a process manager', payout(atOnce)],
  ['a workflow', payoutFlow(({ data }, flow) => sendCredit(flow, data.cents))],
  ['a timer', payout((_, { data }) => after('100ms', credit(data.cents)))],
  [
    'an activity',
    { handlers: [defineActivity({ name: 'payout', filter, handle: ({ data }) => credit(data.cents) })] },
  ],
])
  t.test(`the command of ${kind} for a new event takes effect once, after each import`, async t => {
    const first = await runCluster(t, null, readers, (world, node) => pay(world, node, 1))
    const second = await runCluster(t, first, readers, async (world, node) => {
      await pay(world, node, 2)
      world.kill('a')
      const restarted = await world.start('a', { ...base, ...readers })
      await world.advance(3000)
      t.same(await creditsOf(restarted), [1, 2])
      return restarted
    })
    await runCluster(t, second, readers, async (world, node) => {
      await pay(world, node, 3)
      t.same(await creditsOf(node), [1, 2, 3])
      for (const about of ['order/o-1/3', 'wallet/shop/3'])
        t.match(
          JSON.stringify(await node.story(about)),
          /order\/o-1\/3.*wallet\/shop\/3/,
          `the story of ${about}`,
        )
    })
  })

const paying = (fields = {}) => ({
  handlers: [defineActivity({ name: 'payout', filter, handle: ({ data }) => credit(data.cents), ...fields })],
})
const withCarry = { aggregates: [order, closing] }
const amountsOf = async node => (await creditsOf(node)).filter(Boolean)
const mayRepeat = [{ command: 'Credit', code: 'answered_before_import' }]

/** Returns the states of the commands in the story of the order. */
async function statesInStory(node) {
  const { boxes } = await node.story('order/o-1')
  return boxes.flatMap(({ commands = [] }) => commands).map(({ state }) => state)
}

/** Returns once the wallet's earlier events are removed. */
async function closeBooks(world, node, waitMs = 90_000) {
  await node.execute('wallet', 'shop', { type: 'Close', data: {} })
  await world.advance(waitMs)
  if ((await amountsOf(node)).length > 0) throw new Error('the events are not removed')
}

/** Removes the wallet's events between the next step and the answer to its command, as a long stall of the sender can. */
function delayNextCredit(world, node, { isExecuted }: { isExecuted: boolean }): Promise<void> {
  const { host } = world.partsOf('a')
  const { execute } = host
  const removed = Promise.withResolvers<void>()
  let removal: Promise<void> | undefined
  host.execute = async (partition, envelope) => {
    if (envelope.command.type === 'Credit') {
      removal ??= (async () => {
        if (isExecuted) await execute(partition, envelope)
        await closeBooks(world, node)
      })().then(removed.resolve, removed.reject)
      await removal
    }
    return await execute(partition, envelope)
  }
  return removed.promise
}

for (const [kind, readers, replayed] of [
  ['a process manager', payout(atOnce), payout(atOnce, replaying)],
  ['an activity', paying(), paying(replaying)],
]) {
  const exportOne = t => runCluster(t, null, readers, (world, node) => pay(world, node, 1))

  t.test(`the command of ${kind} takes effect if the imported one with its id has been removed`, async t => {
    await runCluster(t, await exportOne(t), { ...readers, ...withCarry }, async (world, node) => {
      await closeBooks(world, node)
      await pay(world, node, 2)
      world.kill('a')
      const restarted = await world.start('a', { ...base, ...readers, ...withCarry })
      await world.advance(3000)
      t.same([await amountsOf(restarted), await restarted.processes.refused('payout')], [[2], []])
      t.same(await statesInStory(restarted), ['done'])
      return restarted
    })
  })

  t.test(`the command of ${kind} is refused if the imported target has been deleted`, async t => {
    await runCluster(t, await exportOne(t), readers, async (world, node) => {
      await node.deleteAggregate('wallet', 'shop')
      await pay(world, node, 2, 3000)
      t.match(await node.processes.refused('payout'), [{ command: 'Credit', code: 'AGGREGATE_ENDED' }])
    })
  })

  t.test(`the command of ${kind} is listed if the imported one is removed after its step`, async t => {
    await runCluster(t, await exportOne(t), { ...readers, ...withCarry }, async (world, node) => {
      const removed = delayNextCredit(world, node, { isExecuted: false })
      await pay(world, node, 2)
      await removed
      await world.advance(30_000)
      t.match(await node.processes.refused('payout'), mayRepeat)
      t.same(await statesInStory(node), ['refused'])
      await node.processes.retryRefused('payout', { all: true })
      t.same([await amountsOf(node), await node.processes.refused('payout')], [[2], []])
    })
  })

  t.test(`without an import, a removed command of ${kind} is neither listed nor repeated`, t =>
    runCluster(t, null, { ...readers, ...withCarry }, async (world, node) => {
      const removed = delayNextCredit(world, node, { isExecuted: true })
      await pay(world, node, 1)
      await removed
      await world.advance(30_000)
      t.same([await amountsOf(node), await node.processes.refused('payout')], [[], []])
    }),
  )

  t.test(`a replay by ${kind} repeats no removed command`, async t => {
    await runCluster(t, await exportOne(t), withCarry, async (world, first) => {
      await closeBooks(world, first)
      await world.stop('a')
      const node = await world.start('a', { ...base, ...replayed, ...withCarry })
      await world.advance(3000)
      await pay(world, node, 2)
      t.same(await amountsOf(node), [2])
      t.match(await node.processes.refused('payout'), kind === 'an activity' ? mayRepeat : [])
      return node
    })
  })
}

t.test(
  'in a cluster, an import marks the sender, and every node tells new commands from removed ones',
  async t => {
    const ids = ['o-1', 'o-2', 'o-3', 'o-4', 'o-5', 'o-6']
    const readers = payout(atOnce, { correlate: ({ aggregate }) => aggregate.id })
    async function payAll(world, node, cents: number) {
      for (const id of ids) await node.execute('order', id, { type: 'Pay', data: { cents } })
      await world.advance(3000)
    }
    const first = await runCluster(t, null, readers, (world, node) => payAll(world, node, 1))
    await onVirtualTime(t, async world => {
      const names = ['a', 'b', 'c']
      const options = { ...withCarry, partitions: 3 }
      for (const name of names) await startMember(world, name, options)
      await settle(world)
      const { aggregate } = importMark('payout')
      for (const node of world.nodes())
        await runImport(Readable.from([first.text]), 'file', node, { signal, timeoutMs: 10_000 })
      t.match(await world.nodes()[0].loadAggregate(aggregate.type, aggregate.id), { sequence: 1 })
      for (const name of names) await world.stop(name)
      const [node] = await Promise.all(
        names.map(name => startMember(world, name, { ...options, ...readers })),
      )
      await settle(world)
      await closeBooks(world, node)
      await payAll(world, node, 2)
      t.same(await amountsOf(node), [2, 2, 2, 2, 2, 2])
      t.match(await node.status(), { problems: [] })
    })
  },
)

t.test(
  'the retry of a listed command is not mistaken for an imported one that was removed meanwhile',
  async t => {
    const react = (_, __, timer) => (timer === undefined ? every('2m', again(), { name: 'bill' }) : credit(9))
    const first = await runCluster(t, null, payout(react), (world, node) => pay(world, node, 1, 122_000))
    await runCluster(t, first, { ...payout(react, replaying), ...withCarry }, async (world, node) => {
      await world.advance(121_000)
      await closeBooks(world, node)
      await node.processes.retryRefused('payout', { all: true })
      t.match(await node.processes.refused('payout'), mayRepeat)
      await node.processes.retryRefused('payout', { all: true })
      t.same([await amountsOf(node), await node.processes.refused('payout')], [[9], []])
    })
  },
)

for (const isRemoved of [false, true])
  t.test(
    `a replayed run stops if a new event leads to the id of ${isRemoved ? 'a removed' : 'an'} imported command`,
    async t => {
      const run = async (_, flow) => {
        const paid = await flow.waitFor('Paid', { timeout: '5m' })
        await sendCredit(flow, paid?.data.cents ?? 100)
      }
      const first = await runCluster(t, null, payoutFlow(run), (world, node) => pay(world, node, 1, 310_000))
      const readers = { ...payoutFlow(run, replaying), aggregates: [order, closing] }
      await runCluster(t, first, readers, async (world, node) => {
        if (isRemoved) await node.execute('wallet', 'shop', { type: 'Close', data: {} })
        await world.advance(60_000)
        await pay(world, node, 2)
        t.same((await creditsOf(node)).filter(Boolean), isRemoved ? [] : [100])
        t.match(JSON.stringify(await node.story('order/o-1/2')), /an imported command may have its id/)
      })
    },
  )

t.test('the rejection of a new command reaches its instance', async t => {
  const readers = payout(atOnce, { rejected: () => credit(7) })
  const first = await runCluster(t, null, readers, async (world, node) => {
    for (const cents of [1, 2]) await pay(world, node, cents)
  })
  await runCluster(t, first, readers, async (world, node) => {
    await pay(world, node, -1, 3000)
    t.same(await creditsOf(node), [1, 2, 7])
  })
})

t.test('a replay whose steps have other numbers repeats nothing, and loses no new command', async t => {
  const react = (_, { data }) => [credit(data.cents), data.cents === 1 && after('5s', credit(100))]
  const first = await runCluster(t, null, payout(react), async (world, node) => {
    await pay(world, node, 1, 6000)
    for (const cents of [2, 3]) await pay(world, node, cents)
  })
  await runCluster(t, first, payout(react, replaying), async (world, node) => {
    await world.advance(8000)
    t.same(await creditsOf(node), [1, 100, 2, 3])
    const { boxes } = await node.story('order/o-1')
    const states = new Set(boxes.flatMap(({ commands = [] }) => commands.map(({ state }) => state)))
    t.same([...states], ['done'], 'the story shows no skipped command as waiting')
  })
  await runCluster(t, first, payout(react, replaying), async (world, node) => {
    await pay(world, node, 4)
    t.same(await creditsOf(node), [1, 100, 2, 3, 4])
  })
})

t.test('a replayed run whose turns have other numbers repeats nothing, and loses no new command', async t => {
  const run = async (start, flow) => {
    for (let paid = start; paid !== undefined; paid = await flow.waitFor('Paid', { timeout: '1d' }))
      await sendCredit(flow, paid.data.cents)
  }
  const first = await runCluster(t, null, payoutFlow(run), async (world, node) => {
    for (const cents of [1, 2, 3]) await pay(world, node, cents)
  })
  await runCluster(t, first, payoutFlow(run, replaying), async (world, node) => {
    t.same(await creditsOf(node), [1, 2, 3])
    await pay(world, node, 4)
    t.same(await creditsOf(node), [1, 2, 3, 4])
  })
})

t.test('a replayed run sends a new command in the turn that had sent another', async t => {
  const run = (gift: boolean) => async (_, flow) => {
    if (gift) await flow.send(wallet, 'shop', { type: 'Gift', data: { cents: 7 } })
    await sendCredit(flow, 1)
  }
  const first = await runCluster(t, null, payoutFlow(run(false)), (world, node) => pay(world, node, 1))
  await runCluster(t, first, payoutFlow(run(true), replaying), async (_, node) => {
    t.same(await creditsOf(node), [1, 7])
  })
})

t.test('a replayed schedule sends the commands of its future dates', async t => {
  const react = () => every('5s', credit(9), { name: 'bill' })
  const first = await runCluster(t, null, payout(react), (world, node) => pay(world, node, 1, 12_000))
  await runCluster(t, first, payout(react, replaying), async (world, node) => {
    t.same(await creditsOf(node), [9, 9])
    await world.advance(6000)
    t.same(await creditsOf(node), [9, 9, 9])
  })
})

t.test('an operator decides whether a replayed schedule with again() repeats its firings', async t => {
  const react = (_, __, timer) => (timer === undefined ? every('5s', again(), { name: 'bill' }) : credit(9))
  const first = await runCluster(t, null, payout(react), (world, node) => pay(world, node, 1, 7000))
  await runCluster(t, first, payout(react, replaying), async (world, node) => {
    await world.advance(6000)
    t.match(await node.processes.refused('payout'), [{ command: 'Credit', code: 'answered_before_import' }])
    t.same(await creditsOf(node), [9])
    t.same(await statesInStory(node), ['refused'])
    await node.processes.retryRefused('payout', { all: true })
    t.same(await creditsOf(node), [9, 9])
  })
})

t.test('the firing that cancels a replayed schedule with again() is not skipped', async t => {
  const react =
    (...last) =>
    (_, __, timer) =>
      timer === undefined ? every('5s', again(), { name: 'bill' }) : [credit(9), ...last]
  const first = await runCluster(t, null, payout(react()), (world, node) => pay(world, node, 1, 7000))
  await runCluster(t, first, payout(react(cancel('bill')), replaying), async (world, node) => {
    await world.advance(6000)
    t.match(await node.processes.refused('payout'), mayRepeat)
    await node.processes.retryRefused('payout', { all: true })
    t.same(await creditsOf(node), [9, 9])
  })
})

t.test('an operator decides whether a replaying activity repeats an imported command', async t => {
  const activity = (fields = {}) => {
    const handle = ({ data }) => credit(data.cents)
    return { handlers: [defineActivity({ name: 'payout', filter, handle, ...fields })] }
  }
  const first = await runCluster(t, null, activity(), async (world, node) => {
    for (const cents of [1, 2]) await pay(world, node, cents)
  })
  await runCluster(t, first, activity(replaying), async (world, node) => {
    await pay(world, node, 3, 3000)
    t.same([await creditsOf(node), await node.processes.refused('payout')], [[1, 2, 3], []], 'same steps')
  })
  // This activity is deployed after the first payment, so each payment has a higher step number in a replay.
  const late = await runCluster(t, null, {}, async (world, early) => {
    await pay(world, early, 1)
    await world.stop('a')
    const node = await world.start('a', { ...base, ...activity() })
    await world.advance(1000)
    for (const cents of [2, 3]) await pay(world, node, cents)
    return node
  })
  const handle = ({ data }) => data.cents < 3 && credit(data.cents)
  await runCluster(t, late, activity({ ...replaying, handle }), async (world, node) => {
    await world.advance(3000)
    t.same(await creditsOf(node), [2, 3])
    const listed = await node.processes.refused('payout')
    t.match(listed, [{ code: 'answered_before_import' }, { code: 'answered_before_import' }])
    t.same(await statesInStory(node), ['refused', 'refused'])
    await node.processes.retryRefused('payout', { of: listed[0].entry })
    t.same(await creditsOf(node), [2, 3, 1])
  })
})
