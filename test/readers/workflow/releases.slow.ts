// Bugs and changed code: a run stops and continues, and the gate refuses a release that would stop one.
import t from 'tap'
import { defineAggregate, defineProcess } from '../../../src/index.ts'
import { atLevel } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, callsOf, finished, order, startShop, workflow } from './shop.ts'

/** A megabyte in memory, and more JSON than a string can hold. */
const repeated = Array.from({ length: 1000 }).fill('x'.repeat(900_000))

const bugs = [
  [
    'throws a TypeError',
    async () => undefined.length,
    /the function threw: .*reading 'length'.*releases\.slow\.ts/,
  ],
  ['calls fetch', () => fetch('http://127.0.0.1:1/'), /calls fetch.*flow\.step/],
  ['awaits another promise', () => new Promise(() => {}), /awaits something that is not part of flow/],
  ['draws a secure random value', async () => crypto.randomUUID(), /calls crypto\.randomUUID/],
  ['nests steps', flow => flow.step('outer', () => flow.step('inner', () => {})), /Steps do not nest/],
  ['returns no JSON from a step', flow => flow.step('map', () => new Map()), /result of step map is.* Map/],
  [
    'returns too much from a step',
    flow => flow.step('big', () => 'x'.repeat(300_000)),
    /result of step big.*262144/,
  ],
  [
    'returns a deeply nested value from a step',
    flow => flow.step('deep', () => JSON.parse(`${'['.repeat(1001)}${']'.repeat(1001)}`)),
    /result of step deep is nested too deeply/,
  ],
  [
    'waits without a timeout',
    flow => flow.waitFor('Paid').catch(() => {}),
    /timeout of waitFor Paid is missing/,
  ],
  ['misspells an option', flow => flow.step('a', () => {}, { atempts: 1 }), /atempts.*attempts/],
  ['names an unknown limit', flow => flow.step('a', () => {}, { limit: 'x' }), /limit of step a/],
  [
    'sends too much at once',
    flow =>
      Promise.all(
        [1, 2].map(n => flow.send(order, `big-${n}`, { type: 'Noted', data: 'x'.repeat(600_000) })),
      ),
    /turn cannot be stored/,
  ],
  ['repeats a large value in a result', flow => flow.step('big', () => repeated), /step big has more than/],
  [
    'repeats a large value in a command',
    flow => flow.send(order, 'big', { type: 'Noted', data: { repeated } }),
    /command Noted has more than/,
  ],
  [
    'repeats a large value in many commands',
    flow =>
      Promise.all(repeated.slice(0, 20).map((data, n) => flow.send(order, `${n}`, { type: 'Noted', data }))),
    /its commands have more than 1048576 bytes together/,
  ],
]
for (const [what, bug, reason] of bugs)
  t.test(`a run that ${what} stops, and says why`, async t => {
    const { cluster, emit, stateOf, problems } = await startShop(
      t,
      workflow((_, flow) => bug(flow)),
    )
    await emit('Placed')
    await cluster.advance('20s')
    t.match(await stateOf(), { status: 'stopped', reason })
    t.match(await problems(), /run o1 of workflow fulfil is stopped/)
  })

t.test('a closure that sets an outer variable shows in the first test', async t => {
  const { cluster, emit, stateOf } = await startShop(
    t,
    workflow(async (_, flow) => {
      let quote: { price: number }
      await flow.step('quote', () => {
        quote = { price: 1 }
      })
      await flow.step(`charge ${quote.price}`, () => {})
    }),
  )
  await emit('Placed')
  await cluster.settle()
  t.match(await stateOf(), { status: 'stopped', reason: /reading 'price'/ })
})

t.test(
  'stopped runs keep their results and events, delay no other run, and all continue with the fix',
  async t => {
    const calls = []
    const count = 600
    const broken = workflow(async ({ data }, flow) => {
      await flow.step('quote', () => void calls.push(flow.id))
      return data.isFine ? 'fine' : undefined.length
    })
    const fixed = workflow(async (_, flow) => {
      await flow.step('quote', () => void calls.push(flow.id))
      return (await flow.waitFor('Paid', { timeout: '1s' }))?.type ?? 'unpaid'
    })
    const { cluster, node, emit, endOf, problems } = await startShop(t, broken, { partitions: 1 })
    await Promise.all(Array.from({ length: count }, (_, at) => emit('Placed', `o${at}`)))
    await emit('Paid', 'o1')
    await emit('Placed', 'fine', { isFine: true })
    t.strictSame(await endOf('fine'), finished('fine'))
    await cluster.advance('20s')
    t.match(await problems(), /600 runs of workflow fulfil are stopped/)
    await cluster.deploy({ processes: [fixed] })
    await cluster.advance('1m')
    t.match(await node.processes.countInstances('fulfil'), { versions: [], ended: count + 1 })
    t.strictSame(
      [await endOf('o1'), await endOf('o2'), calls.length],
      [finished('Paid'), finished('unpaid'), count + 1],
    )
    t.notMatch(await problems(), 'workflow')
  },
)

t.test('a step with an invalid result is called again only for other code, or for an operator', async t => {
  let calls = 0
  const { cluster, node, emit, endOf } = await startShop(
    t,
    workflow((_, flow) => flow.step('quote', () => (++calls < 3 ? new Map() : 'fine'))),
  )
  await emit('Placed')
  await cluster.settle()
  await cluster.restart('a')
  await cluster.advance('1h')
  t.equal(calls, 1)
  await node.processes.retryRefused('fulfil', { of: 'o1' })
  await cluster.advance('1h')
  t.equal(calls, 2)
  await cluster.deploy({ processes: [workflow((_, flow) => flow.step('quote', () => 'fixed'))] })
  t.strictSame(await endOf(), finished('fixed'))
})

/** A definition in code is hashed by its source, so each list of steps gets a source of its own. */
const withSteps = (source: string, calls = [], fields = {}) =>
  workflow(
    new Function(
      'calls',
      `return async (_, flow) => {
        const step = name => flow.step(name, () => void calls.push(name))
        const wait = () => flow.waitFor('Paid', { timeout: '3d' })
        ${source}
      }`,
    )(calls),
    fields,
  )
const deployed = `await step('a'); await step('b'); await step('c'); await wait(); await step('d')`

for (const [change, source, expected, fields] of [
  [
    'changes what follows',
    `await step('a'); await step('b'); await step('c'); await wait(); await step('e')`,
    'e',
  ],
  ['removes a finished step', `await step('a'); await step('c'); await wait(); await step('d')`, 'd'],
  [
    'runs steps in parallel',
    `await Promise.all(['a', 'b', 'c'].map(step)); await wait(); await step('d')`,
    'd',
  ],
  [
    'adds a step for a new version',
    `if (flow.version >= 2) await step('new'); ${deployed}`,
    'd',
    { version: 2 },
  ],
])
  t.test(`a running run continues with a release that ${change}`, async t => {
    const calls = []
    const { cluster, emit, endOf } = await startShop(t, withSteps(deployed, calls))
    await emit('Placed')
    await cluster.settle()
    await cluster.deploy({ processes: [withSteps(source, calls, fields)] })
    await emit('Paid')
    t.match(await endOf(), { status: 'finished' })
    t.strictSame(calls, ['a', 'b', 'c', expected])
  })

for (const [change, source, reason, before = deployed] of [
  [
    'adds an earlier step',
    `await step('new'); ${deployed}`,
    /has finished "a", but .* asks for "new" instead/,
  ],
  [
    'renames a finished step',
    deployed.replace("'b'", "'bee'"),
    /has finished "b", but .* asks for "bee" instead/,
  ],
  [
    'removes the current wait',
    deployed.replace('await wait();', ''),
    /is at "Paid", but .* asks for "d" instead/,
  ],
  [
    'removes one of two finished steps with the same name',
    deployed,
    /is at "c#2", but the code does not get there/,
    deployed.replace('await wait();', "await flow.step('c', () => {}); await wait();"),
  ],
])
  t.test(`a release that ${change} is refused, calls nothing, and is rolled back`, t =>
    onVirtualTime(t, async world => {
      const calls = []
      const start = async (process, options = {}) => {
        await world.stop('a')
        const node = await world.start('a', { aggregates, partitions: 2, processes: [process], ...options })
        await world.advance(3000)
        return node
      }
      await callsOf(await start(withSteps(before, calls))).emit('Placed')
      await world.advance(3000)
      const refused = await start(withSteps(source, calls))
      await callsOf(refused).emit('Paid')
      await world.advance(20_000)
      const problems = await callsOf(refused).problems()
      t.match(
        problems,
        /workflow fulfil is refused, because it would stop 1 running run. Run o1: .*Raise `version`/,
      )
      t.match(problems, reason)
      t.strictSame(calls, ['a', 'b', 'c'])

      const acceptMisfits = [/--accept-misfits (\S+@\w+)/.exec(problems)[1]]
      const accepted = await start(withSteps(source, calls), { acceptMisfits })
      await world.advance(10_000)
      t.match(await callsOf(accepted).stateOf(), { status: 'stopped', reason })
      t.match(await callsOf(await start(withSteps(before, calls))).endOf(), { status: 'finished' })
      t.strictSame(calls, ['a', 'b', 'c', 'd'])
    }),
  )

for (const [what, call] of [
  [
    'command',
    (type: string) => `await flow.send('stock', 's1', { type: 'Book', data: { type: '${type}' } })`,
  ],
  ['step', (type: string) => `await flow.step('book', () => void calls.push('${type}'))`],
])
  t.test(`a run stops if a later ${what} gets the name of a removed one, until a rollback`, async t => {
    const calls = []
    const both = `${call('fee')}; await wait(); ${call('price')}`
    const { cluster, emit, endOf, stateOf, typesOf } = await startShop(t, withSteps(both, calls))
    const count = async () => calls.length + (await typesOf('stock', 's1')).length
    await emit('Placed')
    await cluster.advance('3s')
    await cluster.deploy({ processes: [withSteps(`await wait(); ${call('price')}`, calls)] })
    await emit('Paid')
    await cluster.settle()
    t.match(await stateOf(), { status: 'stopped', reason: /has finished "book.*" earlier/i })
    t.equal(await count(), 1)
    await cluster.deploy({ processes: [withSteps(both, calls)] })
    t.match(await endOf(), { status: 'finished' })
    t.equal(await count(), 2)
  })

t.test(
  'a refused node is not ready, while the others continue the runs, and becomes ready when those have ended',
  async t => {
    const calls = []
    const { cluster, endOf, emit } = await startShop(t, withSteps(deployed, calls), { nodes: 3 })
    for (const id of ['o1', 'o2', 'o3']) await emit('Placed', id)
    await cluster.advance('3s')
    await cluster.restart('c', { processes: [withSteps(`await step('new'); ${deployed}`, calls)] })
    await cluster.sleep('10s')
    t.match(cluster.nodes[2].readiness(), { isReady: false })
    for (const id of ['o1', 'o2', 'o3']) {
      await emit('Paid', id)
      t.match(await endOf(id), { status: 'finished' })
    }
    await cluster.sleep('3s')
    t.match([cluster.nodes[2].readiness(), calls.includes('new')], [{ isReady: true }, false])
  },
)

t.test('a rollback is not refused, and stops the runs of a newer version until that returns', async t => {
  const next = { processes: [withSteps(`${deployed};`, [], { version: 2 })] }
  const { cluster, emit, endOf, stateOf } = await startShop(t, withSteps(deployed))
  await cluster.advance('3s')
  await cluster.deploy(next)
  await emit('Placed')
  await cluster.advance('3s')
  await cluster.deploy({})
  await emit('Paid')
  await cluster.settle()
  t.match(await stateOf(), { status: 'stopped', reason: /has version 2, and this code has version 1/ })
  await cluster.deploy(next)
  t.match(await endOf(), { status: 'finished' })
})

t.test('a workflow does not take over the running instances of a process manager', async t => {
  const filter = { aggregates: [order] }
  const process = defineProcess({
    name: 'fulfil',
    filter,
    correlate: () => 'o1',
    emptyState: 0,
    react: n => ({ state: n + 1 }),
  })
  const { cluster, emit } = await startShop(t, process)
  await emit('Placed')
  await cluster.settle()
  await cluster.deploy({ processes: [withSteps(deployed)] })
  await cluster.sleep('1s')
  t.match(cluster.logs.join('\n'), /instance of a process manager.*new name/)
})

t.test('a process manager that replaces a workflow does not repeat the commands of its runs', async t => {
  const sending = workflow(async (_, flow) => {
    await flow.send('stock', 's1', { type: 'Book', data: {} })
    await flow.step('slow', () => cluster.sleep('20s'))
  })
  const { cluster, emit, typesOf } = await startShop(t, sending)
  await emit('Placed')
  await cluster.sleep('3s')
  const filter = { aggregates: [order] }
  const process = defineProcess({ name: 'fulfil', filter, correlate: () => 'o1', emptyState: {}, react() {} })
  await cluster.deploy({ processes: [process] })
  await cluster.sleep('30s')
  t.strictSame(await typesOf('stock', 's1'), ['Book'])
})

t.test('the recorded events of a run are upcast', async t => {
  const renamed = defineAggregate({
    ...order,
    upcast: { Placed: { 1: ({ euros }) => ({ cents: euros * 100 }) } },
  })
  const reading = field =>
    workflow(async ({ data }, flow) => (await flow.waitFor('Paid', { timeout: '1d' })) && data[field])
  const { cluster, emit, endOf } = await startShop(t, reading('euros'))
  await emit('Placed', 'o1', { euros: 5 })
  await cluster.settle()
  await cluster.deploy({ aggregates: [renamed], processes: [reading('cents')] })
  await emit('Paid')
  t.strictSame(await endOf(), finished(500))
})

t.test('during an upgrade, a workflow waits for level 14, and misses no event', t =>
  onVirtualTime(t, async world => {
    const options = { aggregates, partitions: 2 }
    await world.start('a', options, atLevel(13))
    await world.stop('a')
    const release = { understood: 14, needed: 14, wayBackMs: 60_000 }
    const node = await world.start(
      'a',
      { ...options, processes: [workflow(async () => 'done')] },
      { release },
    )
    const { emit, endOf, problems } = callsOf(node)
    await emit('Placed')
    await world.advance(30_000)
    t.match(await problems(), /workflow fulfil waits for level 14/)
    t.strictSame((await node.status()).problems, [])
    t.strictSame(await node.loadEvents('glyn.process.fulfil', 'o1'), [])
    t.strictSame(await endOf(), finished('done'))
  }),
)

t.test('a definition with a mistake is refused, with the name of the field', async t => {
  const run = async () => {}
  for (const [fields, message] of [
    [{ startOn: undefined }, /startOn is/],
    [{ filter: { aggregates: [order], eventTypes: ['Paid'] } }, /startOn is.*passes `filter`/],
    [{ filter: { aggregates: [order], eventTypes: ['Placed'] }, cancelOn: ['Cancelled'] }, /cancelOn is/],
    [{ schedule: { every: '02:00' } }, /startOn is.*none with a `schedule`/],
    [{ startOn: undefined, schedule: { every: '25:00' } }, /25:00/],
    [{ limits: { carrier: { rateLimit: '10' } } }, /rateLimit is/],
    [{ version: 0 }, /version is/],
    [{ run: undefined }, /run is/],
    [{ cancelOm: [] }, /cancelOm.*cancelOn/],
  ])
    t.throws(() => workflow(run, fields), { code: 'INVALID_ARGUMENT', message })
})
