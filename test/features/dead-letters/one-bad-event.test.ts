// One event that nobody had thought of stops one thing: an instance of a process, or what a handler does about one aggregate.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createNode } from '../../../src/node/create-node.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { after, cancel, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { deploy } from '../../readers/reactions/counter-node.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { testTiming } from '../../support/test-timing.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

type Command = { readonly type: string; readonly data: object }

const order = defineAggregate({
  type: 'order',
  emptyState: { seen: [] as string[] },
  events: ['Placed', 'Paid', 'Confirmed', 'Cancelled', 'Broken', 'PlacedToo', 'PaidToo'],
  handle: (_, { type, data }: Command) => ({ type, data }),
  apply: ({ seen }, { type }) => ({ seen: [...seen, type] }),
})

async function start(world: World, reactions: Pick<NodeOptions, 'handlers' | 'processes'>) {
  return driverOf(await deploy(world, { aggregates: [order], ...reactions }))
}

function driverOf(node: GlynNode) {
  return {
    node,
    say: (id: string, type: string, data: object = {}) => node.execute('order', id, { type, data }),
    seen: async (id: string) =>
      ((await node.loadAggregate('order', id)).state as { seen: string[] }).seen.join(' '),
    problems: async () => (await node.status()).problems,
  }
}

t.test('a failed instance and its timers wait while other instances continue', t =>
  onVirtualTime(t, async world => {
    let isCorrect = false
    const payment = defineProcess<{ paid: boolean }>({
      name: 'payment',
      attempts: 1,
      filter: { aggregateTypes: ['order'] },
      correlate: ({ aggregate }) => aggregate.id,
      emptyState: { paid: false },
      react(_, { type, aggregate: { id }, data }) {
        if (type === 'Placed')
          return [after('2m', send('order', id, { type: 'Cancelled' }), { name: 'unpaid' })]
        if (type !== 'Paid') return
        const { method } = data as { method?: { name: string } }
        if (!isCorrect && method === undefined) throw new Error('no method')
        return { state: { paid: true }, do: [cancel('unpaid'), send('order', id, { type: 'Confirmed' })] }
      },
    })
    const { node, say, seen, problems } = await start(world, { processes: [payment] })
    await say('bad', 'Placed')
    await say('bad', 'Paid')
    for (const id of ['a', 'b', 'c']) await say(id, 'Paid', { method: { name: 'card' } })
    for (const id of ['a', 'b', 'c'])
      await world.until(async () => (await seen(id)) === 'Paid Confirmed', `${id} is confirmed`)
    await world.until(async () => (await node.processes.refused('payment')).length === 1, 'it is listed')
    t.match(await node.processes.refused('payment'), [
      { instance: 'bad', aggregate: { type: 'order', id: 'bad' }, command: 'Paid', code: 'AGGREGATE_FAILED' },
    ])
    t.match(await problems(), [
      /process payment has a refused command or a parked event: .*processes refused payment/,
    ])
    world.turnCalendar(120_000)
    await world.until(async () => {
      const { state } = await node.loadAggregate('glyn.process.payment', 'bad')
      return (state as { waiting: unknown[] }).waiting.length === 2
    }, 'the timer is due, and waits behind the payment')
    t.match(await node.processes.retryRefused('payment', { all: true }), {
      sent: 0,
      refused: [{ instance: 'bad' }],
    })
    isCorrect = true
    t.match(await node.processes.retryRefused('payment', { of: 'bad' }), { sent: 1, refused: [], left: 0 })
    await world.until(async () => (await seen('bad')) === 'Placed Paid Confirmed', 'it goes on')
    await world.until(async () => {
      const { state } = await node.loadAggregate('glyn.process.payment', 'bad')
      return !('waiting' in (state as object))
    }, 'nothing waits')
    t.equal(await seen('bad'), 'Placed Paid Confirmed', 'an order that was paid is not cancelled')
    t.strictSame(await problems(), [])
  }),
)

t.test('events behind a dropped event are delivered, and may fail too', t =>
  onVirtualTime(t, async world => {
    const echo = defineProcess({
      name: 'echo',
      attempts: 1,
      filter: { aggregateTypes: ['order'], eventTypes: ['Placed', 'Broken'] },
      correlate: ({ aggregate }) => aggregate.id,
      emptyState: {},
      react(_, { type, aggregate: { id } }) {
        if (type === 'Broken') throw new Error('broken')
        return [send('order', id, { type: 'Confirmed' })]
      },
    })
    const { node, say, seen } = await start(world, { processes: [echo] })
    for (const type of ['Broken', 'Placed', 'Broken', 'Placed']) await say('a', type)
    const refused = async () => (await node.processes.refused('echo')).map(({ entry }) => entry).join(' ')
    await world.until(async () => (await refused()) === '1.0/a', 'the first is listed')
    await world.until(async () => {
      const { state } = await node.loadAggregate('glyn.process.echo', 'a')
      return (state as { waiting: unknown[] }).waiting.length === 4
    }, 'the others wait behind it')
    t.match(await node.processes.dropRefused('echo', { of: '1.0/a' }), { dropped: 1, left: 0 })
    await world.until(async () => (await refused()) === '3.0/a', 'the second one is next')
    t.match(await seen('a'), /^Broken Placed Broken Placed Confirmed$/, 'what lay between was told')
    await node.processes.dropRefused('echo', { all: true })
    await world.until(async () => /Confirmed Confirmed$/.test(await seen('a')), 'all is told')
    t.equal(await refused(), '')
  }),
)

t.test('an aggregate waits when correlate throws', t =>
  onVirtualTime(t, async world => {
    let isCorrect = false
    const byCity = defineProcess({
      name: 'by-city',
      attempts: 1,
      filter: { aggregateTypes: ['order'], eventTypes: ['Placed', 'Paid'] },
      correlate({ data }) {
        const { city } = data as { city?: string }
        if (city === undefined && !isCorrect) throw new Error('no city')
        return city ?? 'nowhere'
      },
      emptyState: {},
      react: (_, { type, aggregate: { id } }) => [send('order', id, { type: `${type}Too` as 'Confirmed' })],
    })
    const { node, say, seen } = await start(world, { processes: [byCity] })
    await say('a', 'Placed')
    await say('a', 'Paid', { city: 'Bern' })
    await say('b', 'Placed', { city: 'Bern' })
    await world.until(async () => (await seen('b')) === 'Placed PlacedToo', 'another one goes on')
    await world.until(async () => (await node.processes.refused('by-city')).length === 1, 'it is listed')
    t.match(await node.processes.refused('by-city'), [
      { entry: 'order/a/1', instance: '', command: 'Placed' },
    ])
    t.equal(await seen('a'), 'Placed Paid')
    isCorrect = true
    await node.processes.retryRefused('by-city', { of: 'a' })
    await world.until(async () => /PlacedToo PaidToo$/.test(await seen('a')), 'both are told, in order')
    await world.until(
      async () => (await node.processes.refused('by-city')).length === 0,
      'it leaves the list',
    )
  }),
)

t.test('a process resumes automatically when its code is fixed', t =>
  onVirtualTime(t, async world => {
    const startWith = (isCorrect: boolean) => {
      const cities = defineProcess({
        name: 'cities',
        attempts: 1,
        emptyState: {},
        filter: { eventTypes: ['Placed'] },
        correlate: ({ aggregate }) => aggregate.id,
        react(_, { aggregate: { id } }) {
          if (!isCorrect) throw new Error('nobody had thought of it')
          return [send('order', id, { type: 'Confirmed' })]
        },
      })
      return deploy(world, { aggregates: [order], processes: [cities] })
    }
    const first = await startWith(false)
    await first.execute('order', 'a', { type: 'Placed', data: {} })
    await world.until(async () => (await first.processes.refused('cities')).length === 1, 'it is listed')
    t.match(await first.processes.refused('cities'), [{ event: 'order/a/1', entry: '1.0/a' }])
    const second = await startWith(true)
    await world.until(
      async () => (await second.loadAggregate('order', 'a')).sequence === 2,
      'it is confirmed',
    )
    await world.until(
      async () => (await second.processes.refused('cities')).length === 0,
      'nobody had to decide',
    )
  }),
)

t.test('a target that throws does not block other instances', t =>
  onVirtualTime(t, async world => {
    const broken = defineAggregate({
      type: 'stock',
      emptyState: {},
      events: ['Taken'],
      handle() {
        throw new Error('the shelf is broken')
      },
      apply: state => state,
    })
    const take = defineProcess({
      name: 'take',
      filter: { aggregateTypes: ['order'], eventTypes: ['Placed'] },
      correlate: ({ aggregate }) => aggregate.id,
      emptyState: {},
      react: (_, { aggregate: { id } }) => [
        id.startsWith('x')
          ? send(broken, 's', { type: 'Take' } as never)
          : send('order', id, { type: 'Confirmed' }),
      ],
    })
    const node = await deploy(world, { partitions: 1, aggregates: [order, broken], processes: [take] })
    // More than a page, and more than are told at the same time.
    const ids = Array.from({ length: 250 }, (_, place) => `x${place}`)
    await Promise.all([...ids, 'a'].map(id => node.execute('order', id, { type: 'Placed', data: {} })))
    const isDone = async (): Promise<boolean> => (await node.loadAggregate('order', 'a')).sequence === 2
    await t.resolves(world.until(isDone, 'the last order is confirmed'))
  }),
)

t.test('a handler with one bad address sends all other mail', async t => {
  const sent: string[] = []
  const bad = new Set(['order/bad/1'])
  const mail = defineHandler({
    name: 'mail',
    onError: 'park',
    attempts: 1,
    handle({ id }) {
      if (bad.has(id)) throw new Error('550 no such mailbox')
      sent.push(id)
    },
  })
  // The command line needs a real socket, so this node runs on the real clock.
  const node = await createNode({
    topic: 'test',
    dataDirectory: null,
    partitions: 2,
    timing: testTiming,
    aggregates: [order],
    handlers: [mail],
  })
  t.teardown(() => node.close())
  const { say, problems } = driverOf(node)
  await say('bad', 'Placed')
  await say('bad', 'Paid')
  for (const id of ['a', 'b', 'c']) await say(id, 'Placed')
  await eventually(() => sent.length === 3, 'the others have theirs')
  await eventually(async () => (await node.handlers.parked('mail')).length === 1, 'one is parked')
  t.match(await node.handlers.parked('mail'), [{ event: 'order/bad/1', message: '550 no such mailbox' }])
  t.match(await problems(), [/handler mail has parked a failed event: .*handlers parked mail/])
  await t.rejects(node.handlers.retryParked('mail', { of: 'a' }), { code: 'ENTITY_NOT_FOUND' })
  await t.rejects(node.handlers.parked('mial'), { code: 'ENTITY_NOT_FOUND', message: /loaded: mail/ })
  const folder = await createFolder(t)
  mkdirSync(join(folder, 'data'))
  const socketPath = join(folder, 'data', 'control.sock')
  const server = await createControlServer({ node, socketPath, log: silentLog })
  t.teardown(() => server.close())
  const cli = (line: string) => runCli(folder, line.split(' '))
  await eventually(async () => (await node.status()).reactions[0]?.lag === 0, 'the handler has caught up')
  t.match((await cli('handlers')).out, /^handler +state +behind +parked .*\nmail +running +0 +1 /)
  t.match(
    (await cli('handlers parked')).out,
    /^mail: 1 failed\n.*\norder\/bad\/1 +order\/bad +Placed +failed +1 /,
  )
  t.match(await cli('handlers drop mail bad'), { code: 2, err: /so add --yes/ })
  bad.clear()
  t.match(await cli('handlers retry mail order/bad/1'), { code: 0, out: '1 queued for redelivery\n' })
  await eventually(() => sent.length === 5, 'they are sent after all')
  t.strictSame(sent.slice(3), ['order/bad/1', 'order/bad/2'])
  await eventually(async () => (await problems()).length === 0, 'all is well')
})
