// Personal data in runs: it is never stored as plain text, a running run keeps it, and an ended one loses it.
import t from 'tap'
import { graceMs } from '../../../src/api/timeouts.ts'
import { defineAggregate, PermanentError } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, callsOf, customer, finished, order, startShop, workflow } from './shop.ts'

const register = (node, id, data = {}) =>
  node.execute('customer', id, { type: 'Register', data: { name: 'Zebulon', ...data } })
const onCustomers = (run, fields = {}) =>
  workflow(run, { filter: { aggregates: [customer] }, startOn: 'Register', ...fields })
/** The model's summary has none of her strings. */
const summary = 'tall and unhappy'

/** Returns all rows as they are on the disk. */
const storedText = world =>
  [1, 2]
    .flatMap(
      partition =>
        world.diskOf('a').store.readPartition(partition, { afterIndex: 0, throughIndex: 1e9, limit: 1e6 })
          .events,
    )
    .map(({ data }) => data)
    .join('\n')
const readableText = async (node, id) => JSON.stringify(await node.loadEvents('glyn.process.fulfil', id))

const sources = {
  'its start event': [onCustomers, async ({ data }) => data.name, {}],
  'a load': [
    workflow,
    (_, flow) => flow.step('load', async ({ load }) => (await load(customer, 'o1')).state.name),
    {},
  ],
  'the events of a command': [
    workflow,
    async (_, flow) =>
      (await flow.send(customer, 'o1', { type: 'Complain', data: { text: 'late' } })) && 'Zebulon',
    {},
  ],
  'a rejection': [
    workflow,
    async (_, flow) =>
      (await flow.try(customer, 'o1', { type: 'Complain', data: { text: 'refuse' } })).message.split(' ')[0],
    {},
  ],
  'outside, with `subject`': [
    workflow,
    (_, flow) => flow.step('crm', () => 'Zebulon'),
    { subject: ({ aggregate }) => aggregate.id },
  ],
}
for (const [source, [define, read, fields]] of Object.entries(sources))
  t.test(`a run that has her data from ${source} keeps it until its end, and never as plain text`, t =>
    onVirtualTime(t, async world => {
      const names = []
      const process = define(async (event, flow) => {
        const name = await read(event, flow)
        const text = await flow.step('model', () => summary)
        await flow
          .step('mail', () => Promise.reject(new PermanentError(`no mail for ${name}`)))
          .catch(() => {})
        await flow.sleep('review', '1m')
        await flow.step('archive', () => void names.push(`${name}: ${text}`))
        return text
      }, fields)
      const options = { aggregates, partitions: 2, processes: [process] }
      let node = await world.start('a', options)
      await register(node, 'o1')
      await callsOf(node).emit('Placed')
      await world.advance(3000)
      t.match(await node.forget('o1', { timeoutMs: 3000 }), {
        complete: false,
        unfinishedWork: [/run o1 of workflow fulfil is running.*glyn-node processes end fulfil/],
      })
      t.match(await node.loadAggregate('customer', 'o1'), { state: { name: 'Former customer' } })
      await world.stop('a')
      node = await world.start('a', options)
      await world.advance(20_000)
      t.match(
        await callsOf(node).problems(),
        /run o1 of workflow fulfil holds the data of a forgotten person/,
      )

      await world.advance(50_000)
      t.strictSame(names, [`Zebulon: ${summary}`], 'the replay has her data')
      t.match(await node.forgetStatus('o1'), { complete: true })
      t.strictSame(await callsOf(node).endOf(), finished(null))
      t.notMatch(await readableText(node, 'o1'), /Zebulon|unhappy/)
      t.notMatch(storedText(world), /Zebulon|unhappy/)
      t.notMatch(await callsOf(node).problems(), 'workflow')
    }),
  )

t.test('a run without personal data creates no key', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', {
      aggregates,
      processes: [workflow((_, flow) => flow.step('a', () => 1))],
    })
    await callsOf(node).emit('Placed')
    t.strictSame(await callsOf(node).endOf(), finished(1))
    t.ok(world.diskOf('a').keys.isEmpty())
  }),
)

t.test('an event that no wait has taken is erased at once, and then gives its stand-ins', async t => {
  const { cluster, node, endOf } = await startShop(
    t,
    onCustomers(async (_, flow) => (await flow.waitFor('Register', { timeout: '1d' })).data.name, {
      startOn: 'Note',
    }),
  )
  await register(node, 'ann')
  await cluster.settle()
  t.match(await readableText(node, 'ann'), 'Zebulon')
  t.strictSame(await cluster.verifyErasure('ann'), ['Zebulon'])
  await node.execute('customer', 'ann', { type: 'Note', data: {} })
  t.strictSame(await endOf('ann'), finished('Former customer'))
})

t.test('only the erasure of its own subject cancels a run, and verifyErasure covers runs', async t => {
  const process = onCustomers(
    async ({ data }, flow) => {
      await flow.step('model', () => `about ${data.name}`)
      await flow.waitFor('Complain', { timeout: '1d' })
      await flow.sleep('review', '30d')
    },
    {
      filter: { aggregates: [customer], eventTypes: ['Register', 'Complain'] },
      cancelOn: ['glyn.Forgotten'],
    },
  )
  const { cluster, node, endOf, stateOf } = await startShop(t, process, { nodes: 3 })
  await register(node, 'family', { person: 'ann' })
  await node.execute('customer', 'family', { type: 'Complain', data: { person: 'bob', text: 'too loud' } })
  await cluster.settle()
  t.match(await node.forget('bob', { timeoutMs: 3000 }), { complete: false })
  t.strictSame(await stateOf('family'), { status: 'running', waitingFor: ['review'] })
  t.strictSame(await cluster.verifyErasure('ann'), ['Zebulon'])
  t.match(await endOf('family'), { status: 'failed', error: { code: 'cancelled' } })
  t.match(await node.forgetStatus('bob'), { complete: true })
})

t.test('a run can forget its own subject', async t => {
  const { cluster, node, endOf } = await startShop(
    t,
    onCustomers(async ({ data }, flow) => {
      await flow.step('erase', ({ forget }) => forget(flow.id))
      return await flow.step('goodbye', () => data.name.length)
    }),
  )
  await register(node, 'ann')
  t.match(await endOf('ann'), { status: 'finished' })
  await cluster.advance('5s')
  t.match(await node.forgetStatus('ann'), { complete: true })
})

t.test("after an operator's end, the key stays until the run's commands have outcomes", async t => {
  const broken = defineAggregate({ ...order, handle: () => undefined.length })
  const process = onCustomers(({ data }, flow) =>
    flow.send(order, 'o1', { type: 'Noted', data: { letters: data.name.length } }),
  )
  const { cluster, node } = await startShop(t, process, { aggregates: [broken, customer] })
  await register(node, 'ann')
  await cluster.advance('10s')
  await node.processes.endInstance('fulfil', 'ann', 'her wish')
  t.match(await node.forget('ann', { timeoutMs: 3000 }), {
    unfinishedWork: [/one of its commands has no outcome/],
  })
  await cluster.deploy({ aggregates })
  t.match(await node.forget('ann'), { complete: true })
  t.match(await node.loadEvents('order', 'o1'), [{ data: { letters: 7 } }])
})

t.test('forget and its status answer in time, although a run cannot be read', t =>
  onVirtualTime(t, async world => {
    const process = onCustomers(async ({ data }, flow) => {
      await flow.step('greet', () => data.name)
      await flow.sleep('review', '1d')
    })
    const options = { aggregates, partitions: 1, processes: [process] }
    const node = await world.start('a', options)
    for (const name of ['b', 'c']) await world.start(name, options)
    await world.untilVoters(node, 3)
    await register(node, 'o1')
    await world.advance(3000)
    for (const name of ['b', 'c']) world.kill(name)
    await world.advance(5000)
    for (const call of ['forget', 'forgetStatus']) {
      const startMs = world.clock.now()
      t.match(await node[call]('o1', { timeoutMs: 2000 }), {
        complete: false,
        unfinishedWork: [/could not be checked/],
      })
      const tookMs = world.clock.now() - startMs
      t.ok(tookMs < 2000 + graceMs, `${call} took ${tookMs} ms`)
    }
  }),
)

/** Starts three nodes, whose runs end after one step. */
async function startGreeting(world, partitions: number) {
  const process = onCustomers(({ data }, flow) => flow.step('greet', () => data.name))
  const options = { aggregates, partitions, processes: [process] }
  const node = await world.start('a', options)
  for (const name of ['b', 'c']) await world.start(name, options)
  await world.untilVoters(node, 3)
  return node
}

t.test('a stuck member is named, and hides no copy that the others know', t =>
  onVirtualTime(t, async world => {
    const node = await startGreeting(world, 3)
    await node.consumers.create('crm', {})
    await register(node, 'o1')
    await world.advance(20_000)
    for (const name of ['a', 'b']) {
      world.network.mute('c', name)
      world.network.mute(name, 'c')
    }
    const { unfinishedWork, notReached } = await node.forget('o1', { timeoutMs: 2000 })
    t.match(unfinishedWork, [/could not be checked: .*\bc\b/])
    t.match(notReached.map(({ text }) => text).join('\n'), /^consumer.*^logs, traces/ms)
  }),
)

t.test('the status of a finished erasure takes few round trips for many runs', t =>
  onVirtualTime(t, async world => {
    const node = await startGreeting(world, 1)
    await Promise.all(Array.from({ length: 300 }, (_, at) => register(node, `o${at}`, { person: 'ann' })))
    await world.advance(10_000)
    t.match(await node.forget('ann', { timeoutMs: 60_000 }), { complete: true })
    world.network.setFate(() => 100)
    t.match(await node.forgetStatus('ann', { timeoutMs: 1200 }), { complete: true })
  }),
)
