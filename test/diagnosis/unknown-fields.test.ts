// A node runs code with unknown fields as earlier releases did, and reports each field in `status` and in its log.
import t from 'tap'
import {
  after,
  at,
  connect,
  createNode,
  defineAggregate,
  defineHandler,
  defineProcess,
  defineQuery,
  every,
  type GlynNode,
  glynStore,
  memoryStore,
  send,
} from '../../src/index.ts'
import { captureFieldWarnings, untyped } from '../support/field-warnings.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const shop = defineAggregate({
  type: 'shop',
  emptyState: {},
  handle: (_state, { type }) => ({ type: type === 'Plan' ? 'Planned' : 'Opened', data: {} }),
  apply: state => state,
})
const plan = { type: 'Plan', data: {} }
const open = { type: 'Open', data: {} }
const opening = {
  name: 'opening',
  filter: { eventTypes: ['Planned'] },
  correlate: () => 'all',
  emptyState: {},
  react: () => [],
}

async function fieldProblems(node: GlynNode): Promise<readonly string[]> {
  const { problemDetails = [] } = await node.status()
  return problemDetails
    .filter(({ promise }) => promise === 'known-fields')
    .map(({ what, todo }) => `${what}; ${todo?.replace(/^remove it.*/, 'remove it')}`)
}

t.test('the unknown fields of every kind of definition are reported', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', {
      partitions: 1,
      aggregates: [defineAggregate(untyped({ ...shop, claim: () => ['x'] }))],
      queries: [defineQuery(untyped({ name: 'shops', handle() {}, answers: {} }))],
      // This one has not passed through a `define…` function.
      handlers: [untyped({ name: 'mail', handle() {}, timeout: 5 })],
      processes: [defineProcess(untyped({ ...opening, onRejected() {} }))],
    })
    t.match(await node.execute(shop, 's', plan), { type: 'accepted' })
    await world.advance(20_000)
    const expected = [
      'aggregate shop: the unknown field claim is ignored; did you mean claims?',
      'query shops: the unknown field answers is ignored; did you mean answer?',
      'handler mail: the unknown field timeout is ignored; did you mean timeoutMs?',
      'process opening: the unknown field onRejected is ignored; did you mean rejected?',
    ]
    t.strictSame(await fieldProblems(node), expected)
    for (const text of expected)
      t.equal(world.logs.filter(line => line.includes(text)).length, 1, `logged once: ${text}`)
    t.equal(node.readiness().isReady, true)
  }),
)

t.test('actions and events are reported once they have been returned, and still take effect', t =>
  onVirtualTime(t, async world => {
    const door = defineAggregate({
      type: 'door',
      emptyState: {},
      handle: () => ({ type: 'Opened', payload: { by: 'ann' }, data: {} }),
      apply: state => state,
    })
    const react = () => [
      every('08:00', send(shop, 's', open), untyped({ name: 'daily', timezone: 'Asia/Kolkata' })),
      at('2099-01-01T08:00', send(shop, 's', open), untyped({ tz: 'Asia/Kolkata' })),
      after('1s', send('door', 'd', untyped({ type: 'Open', payload: {} })), untyped({ late: '1h' })),
      { ...send(shop, 's', open), delay: '1h' },
    ]
    const node = await world.start('a', {
      partitions: 1,
      aggregates: [shop, door],
      handlers: [defineHandler({ name: 'mail', handle() {} })],
      processes: [defineProcess({ ...opening, react })],
    })
    t.strictSame(await fieldProblems(node), [])
    await node.execute(shop, 's', plan)
    await world.until(async () => (await node.loadEvents(door, 'd')).length === 1, 'the timer has fired')
    t.strictSame(await fieldProblems(node), [
      'aggregate door: the unknown field payload in an event is ignored; did you mean data?',
      'process opening: the unknown field timezone in every() is ignored; did you mean timeZone?',
      'process opening: the unknown field tz in at() is ignored; did you mean timeZone?',
      'process opening: the unknown field late in after() without since is ignored; remove it',
      'process opening: the unknown field payload in send() is ignored; did you mean data?',
      'process opening: the unknown field delay in send is ignored; remove it',
    ])
  }),
)

t.test('the unknown options of a node, its store, its calls and a client are reported', async t => {
  const warnings = captureFieldWarnings(t)
  const node = await createNode(
    untyped({
      store: glynStore(untyped({ topic: 'shops', scope: 'default', region: 'eu' }), memoryStore()),
      partitions: 1,
      aggregates: [shop],
      http: { port: 0, cors: true },
    }),
  )
  t.teardown(() => node.close())
  for (const id of ['a', 'b'])
    t.match(await node.execute(shop, id, plan, untyped({ idempotencyKey: id })), { type: 'accepted' })
  await t.rejects(node.execute(shop, 'a', plan, untyped({ comandId: 'x' })), { code: 'INVALID_ARGUMENT' })
  await node.consumers.list(untyped({ timeout: 5 }))
  const ofNode = [
    'createNode(): the unknown field cors in http is ignored; remove it',
    'createNode(): the unknown field region in glynStore() is ignored; remove it',
    'execute(): the unknown field idempotencyKey is ignored; did you mean commandId?',
    'consumers.list(): the unknown field timeout is ignored; did you mean timeoutMs?',
  ]

  const client = await connect(node.http ?? '', untyped({ headers: {} }))
  t.teardown(() => client.close())
  await client.execute(shop, 'c', untyped({ type: 'Plan', payload: {} }))
  t.strictSame(await fieldProblems(node), ofNode, 'a refused option is not reported as ignored')
  t.strictSame(
    warnings.map(text => text.replace(/remove it.*/, 'remove it')),
    [
      ...ofNode,
      'connect(): the unknown field headers is ignored; remove it',
      'execute(): the unknown field payload is ignored; did you mean data?',
    ],
    'without a log, each becomes one process warning',
  )
})
