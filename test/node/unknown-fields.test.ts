// Unknown fields of definitions, actions, events and options are refused.
import t from 'tap'
import {
  after,
  at,
  connect,
  createNode,
  defineActivity,
  defineAggregate,
  defineHandler,
  defineProcess,
  defineQuery,
  every,
  glynStore,
  memoryStore,
  postgresLog,
  send,
  sharedSqliteStore,
  sqliteStore,
} from '../../src/index.ts'
import { untyped } from '../support/field-warnings.ts'
import { withToken } from '../support/http-token.ts'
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

const refusal = (message: string | RegExp) => ({ code: 'INVALID_ARGUMENT', message })

t.test('an unknown field of a definition is refused, with the field that was meant', async t => {
  const handle = () => {}
  for (const [define, definition, message] of [
    [
      defineAggregate,
      { ...shop, claim: handle, subjects: handle },
      'claim is not a field of aggregate shop; did you mean claims? subjects is not a field of aggregate shop; did you mean subject?',
    ],
    [
      defineAggregate,
      { ...shop, upcast: { Old: { to: 'Opened', step: [] } } },
      'step is not a field of upcast.Old of aggregate shop; did you mean steps?',
    ],
    [
      defineQuery,
      { name: 'shops', handle, answers: {} },
      'answers is not a field of query shops; did you mean answer?',
    ],
    [
      defineHandler,
      { name: 'mail', handle, owner: 'ann' },
      'owner is not a field of handler mail; remove it, or begin its name with _',
    ],
    [
      defineActivity,
      { name: 'pay', handle, timeout: 5 },
      'timeout is not a field of activity pay; did you mean timeoutMs?',
    ],
    [
      defineProcess,
      { ...opening, onRejected: handle },
      'onRejected is not a field of process opening; did you mean rejected?',
    ],
  ])
    t.throws(() => define(definition), refusal(message))
})

t.test("a definition may have the application's own members", async t => {
  class Mail {
    name = 'mail'
    transport = 'smtp'
    handle() {}
    render() {}
  }
  const withHelper = {
    name: 'mail',
    _owner: 'billing',
    retries: undefined,
    send() {},
    handle() {
      this.send()
    },
  }
  for (const definition of [new Mail(), withHelper]) t.equal(defineHandler(definition), definition)
  class Misspelt extends Mail {
    timeout = 5
  }
  t.throws(() => defineHandler(new Misspelt()), refusal(/did you mean timeoutMs/))
})

t.test('an unknown option of an action is refused', async t => {
  const command = send(shop, 's', open)
  t.throws(
    () => every('08:00', command, { name: 'daily', timezone: 'Asia/Kolkata' }),
    refusal(/mean timeZone/),
  )
  t.throws(() => at('2099-01-01T08:00', command, { tz: 'Asia/Kolkata' }), refusal(/mean timeZone/))
  t.throws(
    () => after('1s', command, { late: '1h' }),
    refusal('late is not an option of after without since'),
  )
  t.throws(() => send(shop, 's', { type: 'Open', payload: {} }), refusal(/mean data/))
})

t.test('an event or an action with an unknown field takes no effect', t =>
  onVirtualTime(t, async world => {
    const door = defineAggregate({
      ...shop,
      type: 'door',
      handle: () => ({ type: 'Opened', payload: { by: 'ann' } }),
    })
    const react = () => [{ ...send(shop, 'other', open), delay: '1h' }]
    const node = await world.start('a', {
      partitions: 1,
      aggregates: [shop, door],
      processes: [defineProcess({ ...opening, react })],
    })
    await t.rejects(node.execute(door, 'd', open), {
      code: 'AGGREGATE_FAILED',
      message: /payload is not a field of an event/,
    })
    await node.execute(shop, 's', plan)
    await world.until(
      () => world.logs.some(line => line.includes('delay is not a field of send')),
      'the step has failed',
    )
    t.strictSame(await node.loadEvents(shop, 'other'), [])
  }),
)

t.test('the unknown options of a node, its store, its calls and a client are refused', async t => {
  t.throws(
    () => glynStore({ topic: 'shops', scope: 'default', region: 'eu' }, memoryStore()),
    refusal(/^region/),
  )
  t.throws(() => sqliteStore({ path: 'events', wal: true }), refusal(/^wal/))
  t.throws(() => sharedSqliteStore({ path: 'events', wal: true }), refusal(/^wal/))
  t.throws(() => postgresLog({ connectionString: 'postgres://127.0.0.1:1/glyn', ssl: true }), refusal(/^ssl/))
  const options = { topic: 'shops', dataDirectory: null, partitions: 1, aggregates: [shop] }
  await t.rejects(createNode({ ...options, http: { port: 0, cors: true } }), refusal(/^http\.cors is not/))

  const node = await createNode({ ...options, http: { port: 0, ...withToken } })
  t.teardown(() => node.close())
  await t.rejects(node.execute(shop, 'a', plan, untyped({ idempotencyKey: 'a' })), refusal(/mean commandId/))
  await t.rejects(node.consumers.list({ timeout: 5 }), refusal(/mean timeoutMs/))
  await t.rejects(connect(node.http, { headers: {} }), refusal(/^headers is not an option of connect/))
  const client = await connect(node.http, withToken)
  t.teardown(() => client.close())
  await t.rejects(client.execute(shop, 'a', { type: 'Plan', payload: {} }), refusal(/mean data/))
  t.strictSame(await node.loadEvents(shop, 'a'), [])
})

t.test('an event type that the aggregates of a filter do not declare is refused', t =>
  onVirtualTime(t, async world => {
    const listed = defineAggregate({
      ...shop,
      events: ['Planned', 'Opened'],
      upcast: { Begun: { to: 'Opened' } },
    })
    const misspelt = refusal(
      'filter.eventTypes names "Opend", which is not an event of shop; did you mean Opened?',
    )
    const handle = () => {}
    t.throws(
      () => defineHandler({ name: 'mail', handle, filter: { aggregates: [listed], eventTypes: ['Opend'] } }),
      misspelt,
    )
    defineHandler({
      name: 'mail',
      handle,
      filter: { aggregates: [listed], eventTypes: ['Begun', 'glyn.Forgotten'] },
    })

    const filter = { aggregateTypes: ['shop'], eventTypes: ['Opend'] }
    const options = { partitions: 1, aggregates: [listed] }
    await t.rejects(world.start('b', { ...options, handlers: [{ name: 'mail', handle, filter }] }), misspelt)
    await t.rejects(world.start('c', { ...options, processes: [{ ...opening, filter }] }), misspelt)
    const node = await world.start('a', { ...options, queries: [{ name: 'shops', handle, filter }] })
    await world.until(
      async () => /Opend.*not an event of shop/.test(JSON.stringify((await node.status()).queries)),
      'the query is refused',
    )
    t.throws(() => node.subscribe({ from: 'start', filter }), misspelt)
    await t.rejects(node.consumers.create('mail', { filter }), misspelt)
    await t.rejects(node.projections.open('shops', { filter, progress: [] }), misspelt)
    await t.resolves(
      node.consumers.create('mail', { filter: { ...filter, aggregateTypes: ['shop', 'external'] } }),
    )
    await t.rejects(node.consumers.reset('mail', { filter }), misspelt)
  }),
)
