// A story ends with everything that its aggregate is waiting for, whichever reader has the work and whichever node is asked.
import t from 'tap'
import { summarizeStory, visibleStory } from '../../src/api/status/story-api.ts'
import { describeWait, storyWait } from '../../src/api/status/story-waits.ts'
import { GlynError } from '../../src/core/errors.ts'
import { findWaits } from '../../src/diagnosis/story/find-waits.ts'
import { createWorkReader, noLeader } from '../../src/diagnosis/story/read-work.ts'
import { waitsOfRun } from '../../src/diagnosis/story/run-waits.ts'
import {
  after,
  defineActivity,
  defineAggregate,
  defineHandler,
  defineProcess,
  defineQuery,
  every,
  reject,
  send,
} from '../../src/index.ts'
import { unsupportedMethod } from '../../src/mesh/unsupported-method.ts'
import { createTestCluster } from '../../src/testing/index.ts'
import { countReads, happen } from '../readers/backlog/aged-shop.ts'
import { aggregates, callsOf, customer, order, stock, workflow } from '../readers/workflow/shop.ts'
import { createServedWorld } from '../support/served-world.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const filter = { eventTypes: ['Placed'] }
const fail = (message: string) => () => {
  throw new Error(message)
}
const processOf = (react, fields = {}) =>
  defineProcess({
    name: 'billing',
    filter: { aggregateTypes: ['order'] },
    correlate: event => event.aggregate.id,
    emptyState: {},
    react,
    ...fields,
  })

async function start(t, options) {
  const cluster = await createTestCluster({ aggregates, partitions: 1, ...options })
  t.teardown(() => cluster[Symbol.asyncDispose]())
  const [node] = cluster.nodes
  const waits = async (of = 'order/o1') => (await node.story(of)).waits
  return { cluster, node, waits, ...callsOf(node) }
}

t.test('a failing activity is the same on every node, and after a failover', async t => {
  const handlers = [defineActivity({ name: 'assess', filter, handle: fail('the model answered 503') })]
  const { cluster, node, emit } = await start(t, { nodes: 3, handlers })
  await emit('Placed')
  await cluster.advance('2m')
  for (const asked of cluster.nodes) {
    const { waits } = await asked.story('order/o1')
    t.match(waits, {
      length: 1,
      0: {
        owner: { kind: 'activity', name: 'assess' },
        state: 'failing',
        event: 'order/o1/1',
        reason: /^the model answered 503 \(story-waits.*:\d+\)$/,
        resolve: 'glyn-node handlers retry assess order/o1/1',
      },
    })
    t.ok(waits[0].attempts >= 8 && Date.parse(waits[0].due) > cluster.now())
  }
  t.match(await node.handlers.retryParked('assess', { of: 'order/o1/1' }), { handled: 1 }, 'the remedy works')

  const { name } = (await node.explain('order', 'o1')).leader
  cluster.kill(name)
  await cluster.advance('1m')
  const other = cluster.nodes[name === 'a' ? 1 : 0]
  t.match((await other.story('order/o1')).waits, [{ state: 'failing', reason: /503/ }], 'after a failover')
})

t.test('a call is running, limited, paused and then done', async t => {
  const slow = defineActivity({
    name: 'assess',
    filter,
    concurrency: 1,
    timeoutMs: 60_000,
    handle: async () => (await cluster.sleep('20s')) ?? [],
  })
  const { cluster, node, emit, waits } = await start(t, { handlers: [slow] })
  await emit('Placed')
  await emit('Placed', 'o2')
  await cluster.advance('1s')
  t.match(await waits(), [{ state: 'running', attempts: 0, reason: null }])
  t.match(await waits('order/o2'), [{ state: 'limited', cause: 'concurrency' }])
  await node.handlers.pause('assess')
  await cluster.advance('30s')
  t.strictSame(await waits(), [])
  t.match(await waits('order/o2'), [{ state: 'paused', resolve: 'glyn-node handlers resume assess' }])
  await node.handlers.resume('assess')
  await cluster.advance('30s')
  t.strictSame(await waits('order/o2'), [])
})

t.test('an event waits behind that of another aggregate, also beyond the read window', async t => {
  const handlers = [defineHandler({ name: 'mail', filter, handle: fail('no mailbox') })]
  const { cluster, node, emit, waits } = await start(t, { handlers })
  await emit('Placed')
  await emit('Placed', 'o2')
  await emit('Noted', 'o3')
  await happen(node, ['order', 'Placed'], 2500)
  await cluster.advance('10s')
  t.match(await waits(), [{ state: 'failing', reason: /no mailbox/, resolve: /retry mail order\/o1\/1$/ }])
  const story = await node.story('order/o2')
  t.match(story.waits, [{ state: 'waiting', behind: 'order/o1/1', reason: null }])
  t.notMatch(JSON.stringify(visibleStory(story, ({ id }) => id === 'o2')), /o1/)
  t.strictSame(await waits('order/o3'), [], 'the handler does not want its event')
  t.match(await waits('order/order-2499'), [{ owner: { name: 'mail' }, state: 'waiting' }])
})

t.test('the parked events of handlers, process managers, queries and consumers', async t => {
  const { cluster, node, emit, waits } = await start(t, {
    handlers: [defineHandler({ name: 'mail', filter, onError: 'park', handle: fail('no mailbox') })],
    processes: [processOf(fail('no tariff'))],
    queries: [
      defineQuery({ name: 'totals', onError: 'park', init() {}, handle: fail('no column'), answer: {} }),
    ],
  })
  await node.consumers.create('ship', { filter, maxAttempts: 1 })
  await emit('Placed')
  await cluster.advance('1m')
  const stop = new AbortController()
  const consuming = node.consume('ship', fail('no carrier'), { signal: stop.signal })
  await cluster.advance('10s')
  stop.abort()
  await consuming
  const found = Object.fromEntries((await waits()).map(wait => [wait.owner.kind, wait]))
  const parked = (reason, resolve) => ({ state: 'parked', event: 'order/o1/1', reason, resolve })
  t.match(found, {
    handler: parked(/no mailbox \(story-waits/, 'glyn-node handlers retry mail order/o1/1'),
    process: parked(/no tariff/, /^glyn-node processes retry billing \S+o1/),
    query: parked(/no column/, 'glyn-node queries retry totals o1'),
    consumer: parked(/no carrier/, 'glyn-node consumers retry ship order/o1/1'),
  })
  t.equal((await waits()).length, 4)
})

t.test('each timer has its present date, and a refused command stays until it is dropped', async t => {
  const reserve = send(stock, 'pen', { type: 'Reserve' })
  const billing = processOf((_, { type }) =>
    type === 'Placed'
      ? [
          every('1h', send('order', 'o1', { type: 'Meter' }), { name: 'meter' }),
          after('30d', [reserve], { name: 'renew' }),
          reserve,
          reserve,
        ]
      : [],
  )
  const { cluster, node, emit, waits } = await start(t, { processes: [billing] })
  await emit('Placed')
  const placedMs = cluster.now().getTime()
  await cluster.advance('110h30m')
  const hoursOf = ({ due }) => due && Math.round((Date.parse(due) - placedMs) / 3_600_000)
  const found = await waits()
  t.strictSame(
    found.map(wait => [wait.name, wait.state, hoursOf(wait)]),
    [
      ['meter', 'waiting', 111],
      ['renew', 'waiting', 720],
      ['Reserve stock/pen', 'refused', null],
    ],
  )
  t.match(found[2], { reason: 'nothing is left', resolve: 'glyn-node processes retry billing 1.1/o1' })
  await node.processes.dropRefused('billing', { of: '1.1/o1' })
  await node.processes.pause('billing')
  t.match(await waits(), { length: 2, 1: { state: 'paused', resolve: 'glyn-node processes resume billing' } })
})

t.test('the timers that a shared instance has set for other aggregates are left out', async t => {
  const remind = (_, { aggregate: { id } }) => [
    after('1d', [send('order', id, { type: 'Due' })], { name: id }),
  ]
  const { cluster, emit, waits } = await start(t, {
    processes: [processOf(remind, { correlate: () => 'all' })],
  })
  await emit('Placed')
  await emit('Placed', 'o2')
  await cluster.advance('1s')
  t.match(await waits(), { length: 1, 0: { kind: 'timer', name: 'o1' } })
})

t.test('a reason follows the permissions and the erasure of its subject, in every report', async t => {
  const handle = ({ data }) => fail(`no mail for ${data.name}`)()
  const common = { filter: { aggregateTypes: ['customer'] }, handle }
  const { cluster, node } = await start(t, {
    handlers: [defineHandler({ name: 'mail', ...common }), defineActivity({ name: 'greet', ...common })],
  })
  await node.execute('customer', 'c1', { type: 'Register', data: { name: 'Zebulon' } })
  await cluster.advance('1m')
  const reports = async () =>
    [
      await node.story('customer/c1').then(({ waits }) => waits),
      (await node.status()).reactions,
      await node.handlers.parked('greet'),
      await node.failures.list(),
    ].map(report => JSON.stringify(report).includes('Zebulon'))
  t.strictSame(await reports(), [true, true, true, true])
  const story = await node.story('customer/c1')
  const seen = (maySee, mayReadStatus) =>
    visibleStory(
      story,
      () => maySee,
      () => mayReadStatus,
    ).waits
  t.match(seen(true, true), [{ reason: /Zebulon/ }, { reason: /Zebulon/ }])
  t.match(seen(true, false), [
    { reason: 'you may not read the reason' },
    { reason: 'you may not read the reason' },
  ])
  t.strictSame(seen(false, true), [])

  await node.handlers.pause('mail')
  await node.handlers.pause('greet')
  await node.forget('c1')
  t.strictSame(await reports(), [false, false, false, false])
  await node.handlers.resume('mail')
  await cluster.advance('2m')
  t.match(JSON.stringify((await node.story('customer/c1')).waits), /no mail for Former customer/)
})

t.test(
  'a reason that no key covers is shown while it is retried, and by no report once it is parked',
  async t => {
    const note = defineHandler({
      name: 'note',
      concurrency: 2,
      onError: 'park',
      attempts: 12,
      handle: fail('no pen'),
    })
    const { cluster, node, waits } = await start(t, { handlers: [note] })
    await node.execute('customer', 'c1', { type: 'Note', data: {} })
    const reasons = async () => [
      (await waits('customer/c1'))[0].reason,
      (await node.handlers.parked('note'))[0].message,
      (await node.status()).reactions[0].lastError.message,
    ]
    await cluster.advance('1m')
    t.match(await reasons(), [/no pen/, /no pen/, /no pen/])
    await cluster.advance('10m')
    t.match(await reasons(), [/not kept/, /not kept/, /not kept/])
  },
)

t.test('the steps of a run are running, limited and failing before anything is recorded', async t => {
  const fulfil = workflow(
    (_, flow) =>
      Promise.all([
        flow.step('first', () => cluster.sleep('20s'), { limit: 'one' }),
        flow.step('second', () => cluster.sleep('20s'), { limit: 'one' }),
        flow.step('label', fail('503 from the carrier')),
      ]),
    { limits: { one: { concurrency: 1 } } },
  )
  const { cluster, node, emit, waits } = await start(t, { processes: [fulfil] })
  await emit('Placed')
  await cluster.advance('500ms')
  t.match(await waits(), [
    { name: 'first', state: 'running' },
    { name: 'second', state: 'limited' },
    {
      name: 'label',
      state: 'failing',
      attempts: Number,
      due: String,
      reason: /carrier \(story-waits.*:\d+\)$/,
    },
  ])
  await node.processes.pause('fulfil')
  await cluster.advance('30s')
  t.match(await waits(), { length: 2, 0: { state: 'paused' }, 1: { state: 'paused' } })
})

t.test('a wait that began before the newest steps of a long run is still shown', async t => {
  const fulfil = workflow(async (_, flow) => {
    const paid = flow.waitFor('Paid', { timeout: '9d' })
    for (let page = 0; page < 150; page += 1) await flow.step('page', () => page)
    await paid
  })
  const { cluster, node, emit } = await start(t, { processes: [fulfil] })
  await emit('Placed')
  await cluster.advance('1m')
  t.match(summarizeStory(await node.story('order/o1'), () => 'T').slice(1), [
    'Workflow fulfil/o1: the wait for Paid lasts until T.',
  ])
})

t.test('a run whose leader is cut off is never silently missing', async t => {
  const { cluster, node, emit } = await start(t, {
    nodes: 3,
    partitions: 6,
    processes: [workflow((_, flow) => flow.waitFor('Paid', { timeout: '9d' }))],
  })
  await cluster.advance('1m')
  const leaderOf = async (type, id) => (await node.explain(type, id)).leader.name
  const ids = Array.from({ length: 30 }, (_, at) => `o${at}`)
  const leaders = await Promise.all(
    ids.map(id => Promise.all([leaderOf('order', id), leaderOf('glyn.process.fulfil', id)])),
  )
  const at = leaders.findIndex(([order, run]) => order === 'a' && run !== 'a')
  await emit('Placed', ids[at])
  await cluster.advance('1s')
  cluster.cut(leaders[at][1])
  const startMs = cluster.now().getTime()
  const story = await node.story(`order/${ids[at]}`)
  t.match(
    [...summarizeStory(story, String), ...story.notes].join(),
    /the wait for Paid lasts|incomplete: fulfil for o\d+ could not be read/,
    'a new leader may be elected within the deadline',
  )
  t.ok(cluster.now().getTime() - startMs < 4000)
})

t.test('a leader of the previous release, or one that does not answer, is named as unknown', async t => {
  const { node, emit } = await start(t, {})
  await emit('Placed')
  const [event] = await node.loadEvents('order', 'o1')
  const parts = {
    events: [{ event, instances: [] }],
    instances: [],
    boxes: new Map(),
    unreachable: new Map(),
  }
  for (const [error, reason] of [
    [unsupportedMethod('story.work'), /older release/],
    [new GlynError('TIMEOUT', 'no answer'), /no leader has answered/],
  ]) {
    const readWork = createWorkReader({
      members: { method: () => ({ onLeader: () => Promise.reject(error) }) },
    })
    const sources = { partitionOf: () => 1, workOn: query => readWork(1, query, { timeoutMs: 1 }) }
    t.match(await findWaits(sources, parts), [
      { owner: { kind: 'partition', name: '1' }, state: 'unknown', reason },
    ])
  }
})

t.test('a finished run waits for nothing, even if its leader does not answer', async t => {
  const { node, emit, endOf } = await start(t, {
    processes: [workflow((_, flow) => flow.step('scan', () => 1))],
  })
  await emit('Placed')
  await endOf()
  const instance = { name: 'fulfil', stored: 'fulfil', id: 'o1' }
  const steps = await node.loadEvents('glyn.process.fulfil', 'o1')
  const sources = { partitionOf: () => 1, workOn: async () => noLeader }
  t.match(await waitsOfRun(sources, instance, steps), { state: { status: 'finished' }, waits: [] })
})

t.test('an instance that cannot be read leaves the waits unknown, and not empty', async t => {
  const unreachable = new Map([['fulfil for o1', { type: 'glyn.process.fulfil', id: 'o1' }]])
  const parts = { events: [], instances: [], boxes: new Map(), unreachable }
  t.match(await findWaits({ partitionOf: () => 2 }, parts), [
    { owner: { kind: 'partition', name: '2' }, state: 'unknown' },
  ])
})

t.test('the rows that a story and a timeline read do not grow with the number of runs', t =>
  onVirtualTime(t, async world => {
    const counts = countReads(world, 'a')
    const fulfil = workflow((_, flow) =>
      Promise.all([flow.step('scan', () => 1), flow.waitFor('Paid', { timeout: '9d' })]),
    )
    const handlers = [defineHandler({ name: 'mail', filter, handle: fail('no mailbox') })]
    const node = await world.start('a', { aggregates, partitions: 2, processes: [fulfil], handlers })
    await node.execute('order', 'o1', { type: 'Placed', data: {} })
    async function cost() {
      await world.advance(20_000)
      counts.reset()
      const { waits } = await node.story('order/o1', { linkedOnly: true })
      await node.timeline('fulfil', 'o1')
      return { waits: waits.length, rows: counts.rows, steps: counts.steps }
    }
    const alone = await cost()
    t.match(alone, { waits: 2, rows: 0 })
    t.ok(alone.steps > 0)
    await happen(node, ['order', 'Placed'], 1000)
    t.strictSame(await cost(), alone)
  }),
)

for (const hasHandler of [false, true])
  t.test(`the default story waits for few rows in any log, ${hasHandler ? 'with' : 'without'} a handler`, t =>
    onVirtualTime(t, async world => {
      const counts = countReads(world, 'a')
      const fulfil = workflow((_, flow) =>
        Promise.all([flow.step('scan', () => 1), flow.waitFor('Paid', { timeout: '9d' })]),
      )
      const note = (id, options) => node.execute('order', id, { type: 'Noted', data: {} }, options)
      const handle = ({ aggregate: { id } }) => (id.startsWith('mine') ? note(`for-${id}`) : undefined)
      const handlers = hasHandler ? [defineHandler({ name: 'note', filter, handle })] : []
      const node = await world.start('a', { aggregates, partitions: 2, processes: [fulfil], handlers })
      const happenLater = async (event, count) => {
        await world.advance(100_000)
        await happen(node, ['order', event], count)
        await world.advance(100_000)
      }
      async function ask(id) {
        counts.reset()
        const { boxes, notes, isSearching } = await node.story(`order/${id}`)
        const effects = boxes
          .filter(({ kind, title }) => kind === 'event' && title === 'Noted')
          .map(box => box.id)
        return { rows: counts.rows, effects, notes, isSearching }
      }
      await node.execute('order', 'mine', { type: 'Placed', data: {} })
      await happenLater('Placed', 600)
      await node.execute('order', 'mine2', { type: 'Placed', data: {} })
      await happenLater('Placed', 10)
      await note('late', { metadata: { 'glyn.causationId': 'order/mine2/1' } })
      await happenLater('Metered', 1500)
      await note('later', { metadata: { 'glyn.causationId': 'order/mine2/1' } })
      await happenLater('Metered', 1500)
      const prompt = hasHandler ? ['order/for-mine2/1', 'order/late/1'] : []
      const first = await ask('mine2')
      t.match(first, { effects: prompt, notes: [/may be missing. The search continues/], isSearching: true })
      t.ok(first.rows <= (hasHandler ? 1500 : 1), `${first.rows} rows`)
      await world.advance(10_000)
      await note('other')
      const second = await ask('mine2')
      t.strictSame(
        [second.effects, second.notes, second.isSearching],
        [[...prompt, ...(hasHandler ? [] : ['order/late/1']), 'order/later/1'], [], undefined],
        'only the search in the background reaches the last one',
      )
      t.ok(second.rows < 100, `${second.rows} rows on a repeat`)
      await node.execute('order', 'new', { type: 'Metered', data: {} })
      await note('for-new', { metadata: { 'glyn.causationId': 'order/new/1' } })
      t.match(
        await ask('new'),
        { effects: ['order/for-new/1'], notes: [] },
        'a recent story is complete at once',
      )
      await happenLater('Metered', 4000)
      const old = await ask('mine')
      t.strictSame(old.effects, hasHandler ? ['order/for-mine/1'] : [])
      t.ok(old.rows <= (hasHandler ? 1500 : 1), `${old.rows} rows in a longer log`)
    }),
  )

t.test('the search of a story is not dropped because that of another is running', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, partitions: 1 })
    for (const id of ['o1', 'o2']) {
      const metadata = { 'glyn.causationId': `order/${id}/1` }
      await callsOf(node).emit('Placed', id)
      await node.execute('order', `for-${id}`, { type: 'Noted', data: {} }, { metadata })
      await happen(node, ['order', 'Metered'], 1100)
      await world.advance(1000)
    }
    for (const id of ['o2', 'o1']) t.ok((await node.story(`order/${id}`)).isSearching)
    await world.advance(10_000)
    const { boxes, notes } = await node.story('order/o1')
    t.strictSame([boxes.map(({ id }) => id), notes], [['order/o1/1', 'order/for-o1/1'], []])
  }),
)

t.test('a repeat completes the story although the log keeps growing', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, partitions: 1 })
    await callsOf(node).emit('Placed')
    await happen(node, ['order', 'Metered'], 1100)
    t.ok((await node.story('order/o1')).isSearching)
    await world.advance(2000)
    await happen(node, ['order', 'Metered'], 1100)
    const metadata = { 'glyn.causationId': 'order/o1/1' }
    await node.execute('order', 'for-o1', { type: 'Noted', data: {} }, { metadata })
    const { boxes, notes } = await node.story('order/o1')
    t.strictSame([boxes.map(({ id }) => id), notes], [['order/o1/1', 'order/for-o1/1'], []])
  }),
)

t.test('a test cluster finishes the search of a story before it skips time', async t => {
  const { cluster, node, emit } = await start(t, {})
  await emit('Placed')
  await happen(node, ['order', 'Metered'], 2100)
  t.ok((await node.story('order/o1')).isSearching)
  await cluster.advance('10s')
  t.strictSame((await node.story('order/o1')).notes, [])
})

t.test('a refused command that an operator has retried is found in a long log without handlers', async t => {
  const reserve = send(stock, 'pen', { type: 'Reserve' })
  const billing = processOf(() => [reserve], { filter })
  let isEmpty = true
  const refusing = {
    ...stock,
    handle: () => (isEmpty ? reject('empty', 'nothing is left') : { type: 'Reserved', data: {} }),
  }
  const { cluster, node, emit } = await start(t, {
    aggregates: aggregates.map(one => (one === stock ? refusing : one)),
    processes: [billing],
  })
  await happen(node, ['order', 'Noted'], 1100)
  await cluster.advance('1m')
  await emit('Placed')
  await cluster.advance('1m')
  isEmpty = false
  await node.processes.retryRefused('billing', { all: true })
  t.ok((await node.story('order/o1')).boxes.some(({ title }) => title === 'Reserved'))
})

for (const [fields, id] of [
  [{}, 'o1'],
  [{ onError: 'stop' }, 'o1'],
  [{ onError: 'stop', concurrency: 2 }, 'o1'],
  [{ onError: 'stop', concurrency: 2 }, 'o2'],
])
  t.test(`the printed command resolves the failure of ${id} with ${JSON.stringify(fields)}`, async t => {
    const { start, cli, advance } = await createServedWorld(t)
    let isBroken = true
    const handle = () => (isBroken ? fail('no mailbox')() : undefined)
    const handlers = [defineHandler({ name: 'mail', filter, handle, ...fields })]
    const node = await start('data', { partitions: 1, aggregates, handlers })
    for (const one of ['o1', 'o2']) {
      await node.execute('order', one, { type: 'Placed', data: {} })
      await advance(60_000)
    }
    const { out } = await cli(`story order ${id}`)
    const [, command = ''] = /After a fix: glyn-node (.*)/.exec(out) ?? []
    isBroken = false
    t.match((await cli(command)).out, /^1 queued for redelivery/, out)
    await advance(50)
    t.strictSame((await node.story(`order/${id}`)).waits, [])
    t.match(JSON.stringify(await cli('handlers retry mail o1')), /has no parked event that matches/)
  })

/** Runs the command that the story of o1 prints. */
async function runRemedy(cli): Promise<[command: string, output: string]> {
  const { out } = await cli('story order o1')
  const [, command = out] = /After a fix: glyn-node (.*)/.exec(out) ?? []
  const done = await cli(command)
  return [command, done.out + done.err]
}

for (const [part, remedy] of [
  ['correlate', 'order/o1/1'],
  ['react', 'order/o1/1'],
  ['rejected', 'o1'],
])
  t.test(`the printed command retries a process manager that is failing in ${part}`, async t => {
    const { start, cli, advance } = await createServedWorld(t)
    let isBroken = true
    const breaking = (name, result) => () => (isBroken && name === part ? fail('no tariff')() : result)
    const reserve = send(stock, 'pen', { type: 'Reserve' })
    const billing = processOf(breaking('react', [reserve, reserve]), {
      filter,
      onError: 'retry',
      correlate: breaking('correlate', 'o1'),
      rejected: breaking('rejected', []),
    })
    const node = await start('data', { partitions: 1, aggregates, processes: [billing] })
    await node.execute('order', 'o1', { type: 'Placed', data: {} })
    await advance(60_000)
    t.match(JSON.parse((await cli('processes retry billing --all --json')).out), { left: 0, handled: 1 })
    await advance(50)
    isBroken = false
    t.strictSame(await runRemedy(cli), [`processes retry billing ${remedy}`, '1 sent\n'])
    await advance(50)
    t.strictSame((await node.story('order/o1')).waits, [])
  })

t.test('the printed command ends the backoff of a consumer', async t => {
  const { start, cli, advance } = await createServedWorld(t)
  const node = await start('data', { partitions: 1, aggregates })
  await node.consumers.create('ship', { filter, maxAttempts: 1000 })
  await node.execute('order', 'o1', { type: 'Placed', data: {} })
  const stop = new AbortController()
  const consuming = node.consume('ship', fail('no carrier'), { signal: stop.signal })
  await advance(60_000)
  // A running call would let virtual time pass while the CLI waits for its socket.
  stop.abort()
  await consuming
  t.match((await node.story('order/o1')).waits, [{ state: 'failing' }])
  const pull = async () => (await node.consumers.pull('ship', { waitMs: 50 })).events.length
  t.equal(await pull(), 0)
  t.strictSame(await runRemedy(cli), ['consumers retry ship order/o1/1', '1 queued for redelivery\n'])
  t.equal(await pull(), 1)
})

t.test('a stopped handler needs no dashboard', async t => {
  const owner = { kind: 'handler', name: 'mail', instance: null } as const
  const wait = storyWait({ owner, kind: 'event', name: 'Placed', state: 'stopped' })
  t.match(describeWait(wait, String), /an operator retries it\.$/)
})

for (const laterTurns of [0, 120])
  t.test(`the open calls that are left out are counted, ${laterTurns} turns after their start`, async t => {
    const fulfil = workflow(async (_, flow) => {
      const naps = Array.from({ length: 130 }, () => flow.sleep('nap', '9d'))
      for (let page = 0; page < laterTurns; page += 1) await flow.step('page', () => page)
      await Promise.all([...naps, flow.step('label', fail('503'))])
    })
    const { cluster, node, emit } = await start(t, { processes: [fulfil] })
    await emit('Placed')
    await cluster.advance('500ms')
    for (const { waits, notes } of [await node.story('order/o1'), await node.timeline('fulfil', 'o1')]) {
      t.equal(waits.length, 100)
      t.ok(
        waits.some(({ name }) => name === 'label'),
        'the failing step is among them',
      )
      t.equal(notes.at(-1), 'The run fulfil/o1 is also waiting for 31 more calls.')
    }
  })

t.test('the timers that are left out are counted', async t => {
  const remind = (_, { sequence }) => [
    after('1d', [send('order', 'o1', { type: 'Due' })], { name: `due-${sequence}` }),
  ]
  const { cluster, node, emit } = await start(t, { processes: [processOf(remind)] })
  await Promise.all(Array.from({ length: 103 }, () => emit('Placed')))
  await cluster.advance('1s')
  const { waits, notes } = await node.story('order/o1')
  t.strictSame([waits.length, notes.at(-1)], [100, 'The instance billing/o1 also has 3 later timers.'])
})

t.test('the terminal shows an error as text, and explain does not call the aggregate healthy', async t => {
  const { start, cli, advance } = await createServedWorld(t)
  const handlers = [defineActivity({ name: 'assess', filter, handle: fail('503\u001b[2J\nNo luck') })]
  const node = await start('data', { partitions: 1, aggregates, handlers })
  await node.execute('order', 'o;1', { type: 'Placed', data: {} })
  await node.execute('order', 'o2', { type: 'Noted', data: {} })
  await advance(60_000)
  const [story, explanation] = [(await cli('story order o;1')).out, (await cli('explain order o;1')).out]
  const failure =
    /\nActivity assess: Placed \(order\/o;1\/1\) has failed \d+ times; the next attempt is at \S+Z. Last error: 503\S+No luck \(\S+\)\n {2}After a fix: glyn-node handlers retry assess 'order\/o;1\/1'\n/
  t.match(story, new RegExp(`${failure.source}$`))
  t.match(explanation, new RegExp(`${failure.source}To see all .*: glyn-node story 'order/o;1'\n$`))
  t.notOk((story + explanation).includes('\u001b'))
  t.match(
    (await cli('story order o;1', { env: { npm_command: 'exec' } })).out,
    'After a fix: npx glyn-node handlers',
  )
  t.match((await cli('explain order o2')).out, /glyn-node story order\/o2\n\nNo problems/)
  t.match(JSON.parse((await cli('story order o;1 --json')).out).waits, [{ state: 'failing' }])
})

const onlyPlacedAndPaid = { filter: { aggregates: [order], eventTypes: ['Placed', 'Paid'] } }
const waitForPayment = (_, flow) => flow.waitFor('Paid', { timeout: '9d' })

t.test('the work of an event stays in the story once newer events have displaced it', async t => {
  const renew = () => [after('30d', [send(stock, 'pen', { type: 'Reserve' })], { name: 'renew' })]
  const { cluster, node, emit, waits } = await start(t, {
    handlers: [
      defineActivity({ name: 'assess', filter, handle: fail('503') }),
      defineHandler({
        name: 'mail',
        filter: { eventTypes: ['Packed'] },
        onError: 'park',
        handle: fail('no'),
      }),
    ],
    processes: [
      workflow(waitForPayment, onlyPlacedAndPaid),
      processOf(renew, { filter, correlate: event => `bill-${event.aggregate.id}` }),
    ],
  })
  const note = count => Promise.all(Array.from({ length: count }, () => emit('Noted')))
  const owners = found => found.map(({ owner, state }) => `${owner.name} ${state}`).sort()
  const expected = ['assess failing', 'billing waiting', 'fulfil waiting', 'mail parked']
  await emit('Placed')
  await note(150)
  await emit('Packed')
  await note(150)
  await cluster.advance('2m')
  const story = await node.story('order/o1')
  t.strictSame(owners(story.waits), expected)
  t.strictSame(story.notes, ['The first 202 events of order/o1 are left out.'])
  t.strictSame(owners(visibleStory(story, ({ type }) => !type.startsWith('glyn.')).waits), expected)

  await note(1000)
  t.strictSame(owners(await waits()), expected.slice(0, 3))
  t.match((await node.story('order/o1')).notes, [/left out/, /older events of order\/o1 .* may be missing/])
})

t.test('a command that its target has failed on is refused, and no longer in flight', async t => {
  const broken = defineAggregate({ type: 'broken', emptyState: {}, handle: fail('a bug'), apply: one => one })
  const { cluster, node, emit, waits } = await start(t, {
    aggregates: [...aggregates, broken],
    processes: [processOf(() => [send('broken', 'b', { type: 'Charge', data: {} })])],
  })
  await emit('Placed')
  await cluster.advance('10m')
  t.match(await waits(), [{ name: 'Charge broken/b', state: 'refused', reason: /a bug/ }])
  await node.processes.dropRefused('billing', { all: true })
  t.strictSame(await waits(), [])
})

t.test('a run without its start event says so', async t => {
  const { cluster, node, emit } = await start(t, { processes: [workflow(waitForPayment, onlyPlacedAndPaid)] })
  await emit('Paid')
  await cluster.advance('1s')
  t.strictSame(summarizeStory(await node.story('order/o1'), String).slice(1), [
    'Workflow fulfil/o1: the wait for its start event has no deadline.',
  ])
  await t.rejects(node.timeline('fulfil', 'o1'), { message: /has not begun.*waits for its start event/ })
})

t.test('a stopped run also needs the end of its pause', async t => {
  const { cluster, node, emit, waits } = await start(t, { processes: [workflow(fail('a bug'))] })
  await emit('Placed')
  await cluster.advance('1s')
  await node.processes.pause('fulfil')
  t.match(await waits(), [
    { state: 'stopped' },
    { state: 'paused', resolve: 'glyn-node processes resume fulfil' },
  ])
})

t.test('a retry during an attempt says why it has nothing to do', async t => {
  const label = ({ attempt }) => (attempt < 6 ? fail('503')() : cluster.sleep('5m'))
  const fulfil = workflow((_, flow) => flow.step('label', label, { timeoutMs: 600_000 }))
  const { cluster, node, emit, waits } = await start(t, { processes: [fulfil] })
  await emit('Placed')
  await cluster.advance('1m')
  t.match(await waits(), [{ state: 'running', attempts: 5 }])
  await t.rejects(node.processes.retryRefused('fulfil', { of: 'o1' }), {
    message: /attempt may be in progress/,
  })
  await cluster.advance('5m')
})

t.test('during an upgrade, a workflow does not wait for an active version', async t => {
  const owner = { kind: 'workflow', name: 'fulfil', instance: 'o1' } as const
  const wait = storyWait({ owner, kind: 'event', name: 'Placed', cause: 'version' })
  t.match(describeWait(wait, String), 'Placed waits for the end of the upgrade')
})

t.test('the status has no error of a run with personal data, also after a restart', t =>
  onVirtualTime(t, async world => {
    const fulfil = workflow(
      async ({ data }, flow) => {
        await flow.step('greet', () => flow.id === 'failing' && fail(`no mail for ${data.name}`)())
        throw new TypeError(`no tariff for ${data.name}`)
      },
      { filter: { aggregates: [customer] }, startOn: 'Register' },
    )
    const options = { aggregates, partitions: 1, processes: [fulfil] }
    let node = await world.start('a', options)
    for (const id of ['failing', 'stopped'])
      await node.execute('customer', id, { type: 'Register', data: { name: 'Zebulon' } })
    async function check() {
      t.notMatch(JSON.stringify([await node.status(), await node.processes.list()]), 'Zebulon')
      t.match((await node.processes.list())[0].workflow, {
        failing: { reason: /^"greet" has failed \d+ times: the error may be personal/ },
        stopped: { reason: /^the error may be personal/ },
      })
      for (const id of ['failing', 'stopped'])
        t.match((await node.story(`customer/${id}`)).waits, [{ reason: /Zebulon/ }])
    }
    await world.advance(900_000)
    await check()
    await world.stop('a')
    node = await world.start('a', options)
    await world.advance(5000)
    await check()
  }),
)

t.test('the error of a consumer is erased with its subject', async t => {
  const { cluster, node } = await start(t, {})
  await node.consumers.create('ship', { filter: { eventTypes: ['Register'] } })
  await node.execute('customer', 'c1', { type: 'Register', data: { name: 'Zebulon' } })
  async function work() {
    const stop = new AbortController()
    const handle = ({ data }) => fail(`no parcel for ${data.name}`)()
    const consuming = node.consume('ship', handle, { signal: stop.signal })
    await cluster.advance('5s')
    stop.abort()
    await consuming
  }
  const reports = async () =>
    [
      (await node.story('customer/c1')).waits,
      await node.status(),
      await node.consumers.list(),
      await node.failures.list(),
    ].map(report => /no parcel for (\w+)/.exec(JSON.stringify(report))?.[1])
  await work()
  t.strictSame(await reports(), Array(4).fill('Zebulon'))
  await node.forget('c1')
  t.strictSame(await reports(), Array(4).fill(undefined))
  await cluster.advance('1m')
  await work()
  t.strictSame(await reports(), Array(4).fill('Former'))
})
