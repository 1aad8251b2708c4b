// `cluster.verifyErasure` passes an application without erasure code, and names the location of each planted leak.
import t, { type Test } from 'tap'
import { after, defineAggregate, defineHandler, defineProcess, defineQuery, send } from '../../src/index.ts'
import { createTestCluster } from '../../src/testing/index.ts'

const ann = { guest: 'g1', name: 'Ann "A." Archer', email: 'ann@example.org', city: 'Berlin', note: '' }
const bob = { guest: 'g2', name: 'Bob Baker', email: 'mary.ann@example.org', city: 'Berlin', note: '' }

const show = defineAggregate({
  type: 'show',
  emptyState: { names: [] },
  handle: (_state, { type, data }) => ({ type: type === 'Book' ? 'Booked' : 'Noted', data }),
  apply: ({ names }, { data }) => ({ names: [...names, data.name ?? ''] }),
  subject: ({ type, data }) => (type === 'Booked' ? data.guest : undefined),
  personal: {
    Booked: {
      guest: 'keep',
      note: 'keep',
      name: () => 'Former guest',
      email: token => `${token}@erased.invalid`,
      city: () => '',
    },
  },
})

const guestsWith = (toRow: (data) => string, more = {}) =>
  defineQuery({
    name: 'guests',
    filter: { aggregates: [show], eventTypes: ['Booked'] },
    init: db => void db.exec('create table if not exists guests (line text)'),
    handle(_id, events, { db }) {
      for (const { data } of events) db.prepare('insert into guests values (?)').run(toRow(data))
    },
    answer: { all: db => db.prepare('select line from guests').pluck().all() },
    ...more,
  })
const guests = guestsWith(({ name, email, city }) => `${name} <${email}> of ${city}`)

async function start(t: Test, options = {}, bookings = [ann, bob]) {
  const cluster = await createTestCluster({
    aggregates: [show],
    queries: [guests],
    partitions: 2,
    ...options,
  })
  t.teardown(() => cluster.close())
  const [node] = cluster.nodes
  for (const data of bookings) await node.execute('show', 'tosca', { type: 'Book', data })
  return { cluster, node }
}

const linesOf = (verifying: Promise<unknown>): Promise<string[]> =>
  verifying.then(
    () => ['it has passed'],
    error => error.message.split('\n  '),
  )

t.test("code without leaks passes, although another guest's values contain hers", async t => {
  const { cluster } = await start(t, { nodes: 3 })
  t.same(await cluster.verifyErasure('g1'), [ann.name, ann.email])
  for (const node of cluster.nodes)
    t.match(await node.query('guests', 'all', {}), [/^Former guest </, /^Bob Baker </])
  t.same(
    await cluster.verifyErasure('g2'),
    [bob.name, bob.email, bob.city],
    'the next one waits for its rebuild',
  )
})

t.test('settle and advance include the rebuilds after erasures', async t => {
  const { cluster, node } = await start(t)
  await node.forget('g1', { until: 'due' })
  await cluster.settle()
  t.match(await node.query('guests', 'all', {}), [/^Former guest </, /^Bob Baker </])
  await node.forget('g2', { until: 'due' })
  await cluster.advance('1h')
  t.match(await node.query('guests', 'all', {}), [/^Former guest </, /^Former guest </])
})

t.test('each leak is named with its location, whatever its case', async t => {
  const reminder = defineProcess({
    name: 'reminder',
    filter: { aggregates: [show], eventTypes: ['Noted'] },
    correlate: () => 'only',
    emptyState: {},
    react: (_state, { data }) => [after('1d', send(show, 'other', { type: 'Note', data }))],
  })
  const { cluster, node } = await start(
    t,
    { processes: [reminder], queries: [guestsWith(({ note }) => note)] },
    [{ ...ann, note: 'Write to ANN@example.org.' }],
  )
  const note = { type: 'Note', data: { name: ann.name } }
  await node.execute('show', 'berlin', note, { commandId: `note-${ann.email}`, metadata: { by: ann.email } })

  const [first, ...leaks] = await linesOf(cluster.verifyErasure('g1'))
  t.equal(first, 'the subject "g1" is forgotten, but its data remains in:')
  const name = JSON.stringify(ann.name)
  for (const leak of [
    'the data of event show/tosca/1 (Booked), field note: "ann@example.org"',
    'the read model of query guests, column guests.line: "ann@example.org"',
    'the metadata of event show/berlin/1 (Noted), field by: "ann@example.org"',
    'the command id of event show/berlin/1 (Noted): "ann@example.org"',
    'the id of show/berlin: "Berlin"',
    `the data of event show/berlin/1 (Noted), field name: ${name}`,
    `the state of show/berlin, field names.0: ${name}`,
  ])
    t.ok(leaks.includes(leak), leak, { leaks })
  t.ok(
    leaks.some(
      leak => leak.startsWith('the data of event glyn.process.reminder/only/1') && leak.endsWith(name),
    ),
  )
})

function domainOf({ email }): string {
  if (!email.endsWith('.org')) throw new Error('unknown domain')
  return 'org'
}

for (const onError of ['retry', 'park'])
  t.test(`a query that fails on a stand-in is named, with onError: ${onError}`, async t => {
    const { cluster } = await start(t, { queries: [guestsWith(domainOf, { onError })] })
    await t.rejects(cluster.verifyErasure('g1'), {
      name: 'AssertionError',
      message: /guests.*unknown domain/s,
    })
  })

t.test('an aggregate that fails on a stand-in is named', async t => {
  const apply = (state, { data }) => ({ ...state, domain: domainOf(data) })
  const { cluster } = await start(t, { aggregates: [{ ...show, apply }] })
  await t.rejects(cluster.verifyErasure('g1'), { message: /show\/tosca.*unknown domain/s })
})

t.test('a handler that fails on the notice is named', async t => {
  const mail = defineHandler({ name: 'mail', handle: ({ data }) => void data.email.trim() })
  const { cluster } = await start(t, { handlers: [mail] })
  t.match(await linesOf(cluster.verifyErasure('g1')), [
    /code fails/,
    /^handler mail, at glyn.Forgotten of show\/tosca/,
  ])
})

t.test('a test that could find nothing fails, and forgets nobody', async t => {
  const { cluster, node } = await start(t, {}, [ann, { ...ann, guest: 'twin' }])
  for (const subject of ['g9', 'g1'])
    await t.rejects(cluster.verifyErasure(subject), { message: /has no personal string to search for/ })
  t.match(await node.findSubject('g1'), { isForgotten: false })
  await node.forget('g1')
  await t.rejects(cluster.verifyErasure('g1'), { message: /is forgotten already/ })
  cluster.kill('a')
  await t.rejects(cluster.verifyErasure('g1'), { code: 'UNAVAILABLE', message: /node a is down/ })
})

for (const [data, standIn] of [
  ['Ann Archer', ''],
  [{ name: 'Ann Archer' }, null],
])
  t.test(`one stand-in may replace the whole data ${JSON.stringify(data)}`, async t => {
    const survey = {
      ...show,
      apply: state => state,
      subject: () => 'g1',
      personal: { Booked: () => standIn },
      handle: () => ({ type: 'Booked', data }),
    }
    const { cluster } = await start(t, { aggregates: [survey], queries: [] }, [{}])
    t.same(await cluster.verifyErasure('g1'), ['Ann Archer'])
  })

t.test('a subject that reads a personal part of the state is named', async t => {
  const subject = ({ data }, _id, { names }) => (names[0] === 'Former guest' ? 'nobody' : data.guest)
  const { cluster } = await start(t, { aggregates: [{ ...show, subject }] })
  t.match(await linesOf(cluster.verifyErasure('g1')), [
    /a stand-in in the state has changed the result of `subject`/,
    'event show/tosca/2 (Booked)',
    'a further Booked of show/tosca',
  ])
  const counting = ({ data }, _id, { names }) => (names.length < 9 ? data.guest : 'nobody')
  const other = await start(t, { aggregates: [{ ...show, subject: counting }] })
  t.same(await other.cluster.verifyErasure('g1'), [ann.name, ann.email])
})

t.test('the first command warns of an email address that is also the id', async t => {
  const warnings = t.capture(process, 'emitWarning')
  const { node } = await start(t)
  t.strictSame(warnings(), [])
  for (const data of [ann, bob]) await node.execute('show', `of-${data.email}`, { type: 'Book', data })
  t.match(
    warnings().map(({ args }) => args),
    [
      [
        /^aggregate show: its id contains the personal email of Booked, and forget/,
        { code: 'GLYN_UNSAFE_CODE' },
      ],
    ],
  )
})
