// Nineteen common business rules are exact within one group. Each test sends competing commands through three nodes at once.
import t from 'tap'
import { defineAggregate, reject } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'

/** Each command returns the changed fields, or the code of its rejection. The one event holds those fields. */
const entity = (type, emptyState, commands, more = {}) =>
  defineAggregate({
    type,
    grouped: 'business',
    emptyState,
    handle(state, command, context) {
      const run = (other, id, name, data = {}) => context.group.execute(other, id, { type: name, data })
      const result = commands[command.type](state, command.data, {
        ...context,
        run,
        read: context.group.state,
      })
      return typeof result === 'string' ? reject(result, result) : { type: command.type, data: result }
    },
    apply: (state, { data }) => ({ ...state, ...data }),
    ...more,
  })

/** An amount that cannot fall below zero: a balance, a stock, or the remaining uses of something. */
const pool = entity(
  'pool',
  { left: 0 },
  { Add: ({ left }, { by }) => (left + by < 0 ? 'exhausted' : { left: left + by }) },
)
const flag = entity(
  'flag',
  { value: null },
  { Set: (_state, data) => data, SetOnce: ({ value }, data) => (value === null ? data : 'taken') },
)
const counter = entity('counter', { last: 0 }, { Next: ({ last }) => ({ last: last + 1 }) })
const dayMs = 86_400_000
const nameRecord = entity(
  'name',
  { owner: null, releasedMs: -1e15 },
  {
    Take: ({ owner, releasedMs }, data, { time }) =>
      owner !== null || Date.parse(time) < releasedMs + 3 * dayMs ? 'taken' : data,
    Release: (_state, _data, { time }) => ({ owner: null, releasedMs: Date.parse(time) }),
  },
)
const user = entity(
  'user',
  { name: null, isConfirmed: false, email: null },
  {
    Rename({ name }, data, { id, run }) {
      run('name', data.name, 'Take', { owner: id })
      if (name !== null) run('name', name, 'Release')
      return data
    },
    Confirm(_state, { token }, { id, run, read }) {
      if (read('flag', token).value !== id) return 'invalid_token'
      run('flag', token, 'Set', { value: null })
      return { isConfirmed: true }
    },
    Record: (_state, data) => data,
  },
  { claims: ({ email }) => (email === null ? [] : [email]) },
)
const room = entity(
  'room',
  { stays: [] },
  {
    Hold: ({ stays }, stay) =>
      stays.some(({ from, to }) => from < stay.to && stay.from < to)
        ? 'overlaps'
        : { stays: [...stays, stay] },
  },
)
const order = entity(
  'order',
  { number: null },
  {
    /** Changes several amounts, such as those of a basket or a posting. */
    Post(_state, { amounts }, { run }) {
      for (const [id, by] of Object.entries(amounts)) run('pool', id, 'Add', { by })
      return { amounts }
    },
    Seat(_state, { seats }, { id, run }) {
      for (const seat of seats) run('flag', seat, 'SetOnce', { value: id })
      return { seats }
    },
    Stay(_state, stay, { run }) {
      run('room', 'attic', 'Hold', stay)
      return stay
    },
    Number({ number, amounts }, { series, mustExist }, { run, read }) {
      run('counter', series, 'Next')
      if (number !== null) return 'numbered'
      return mustExist && amounts === undefined ? 'unknown_order' : { number: read('counter', series).last }
    },
    /** Is accepted only while the flags have the expected values. */
    Check: (_state, { expects }, { read }) =>
      Object.entries(expects).every(([id, value]) => read('flag', id).value === value) ? {} : 'changed',
  },
)

const cluster = await createTestCluster({
  nodes: 3,
  partitions: 4,
  aggregates: [pool, flag, counter, nameRecord, user, room, order],
})
t.teardown(() => cluster.close())

let sent = 0
const send = (type, id, command, data = {}) =>
  cluster.nodes[sent++ % 3].execute(type, id, { type: command, data })
const stateOf = async (type, id) => (await cluster.nodes[0].loadAggregate(type, id)).state
const times = (length, make) => Array.from({ length }, (_, at) => make(at))
const isAccepted = ({ type }) => type === 'accepted'
const countAccepted = async commands => (await Promise.all(commands)).filter(isAccepted).length
const post = (amounts, id = `order-${sent}`) => send('order', id, 'Post', { amounts })
const leftIn = ids => Promise.all(ids.map(async id => (await stateOf('pool', id)).left))
const numbersOf = async commands =>
  (await Promise.all(commands))
    .filter(isAccepted)
    .map(({ events }) => events[0].data.number)
    .sort()

t.test('a user name is unique, and stays reserved for three days after its release', async t => {
  const contend = () => countAccepted(times(6, at => send('user', `rival-${at}`, 'Rename', { name: 'kit' })))
  await send('user', 'first', 'Rename', { name: 'kit' })
  const [, meanwhile] = await Promise.all([send('user', 'first', 'Rename', { name: 'kat' }), contend()])
  t.equal(meanwhile + (await contend()), 0)
  await cluster.advance('4d')
  t.equal(await contend(), 1)
})

t.test('a record is not duplicated', async t => {
  t.equal(
    await countAccepted(times(6, at => send('user', `twin-${at}`, 'Record', { email: 'twin@example.org' }))),
    1,
  )
})

t.test('an opt-in token works once, and only for its user', async t => {
  await send('flag', 'token', 'Set', { value: 'ann' })
  t.equal(
    await countAccepted(times(6, at => send('user', at % 2 ? 'ann' : 'eve', 'Confirm', { token: 'token' }))),
    1,
  )
  t.match(await Promise.all(['ann', 'eve'].map(id => stateOf('user', id))), [
    { isConfirmed: true },
    { isConfirmed: false },
  ])
})

t.test('each invoice gets its own number', async t => {
  t.same(
    await numbersOf(times(6, at => send('order', `invoice-${at}`, 'Number', { series: 'invoices' }))),
    [1, 2, 3, 4, 5, 6],
  )
})

t.test('numbers have no gaps, although some orders do not exist and some are numbered twice', async t => {
  for (const id of ['real-0', 'real-1', 'real-2']) await post({}, id)
  const numbering = times(10, at =>
    send('order', `real-${at % 5}`, 'Number', { series: 'orders', mustExist: true }),
  )
  t.same(await numbersOf(numbering), [1, 2, 3])
})

t.test('several seats are booked together or not at all', async t => {
  const wishes = [
    ['A1', 'A2'],
    ['A2', 'A3'],
    ['A3', 'A1'],
  ]
  t.equal(await countAccepted(wishes.map((seats, at) => send('order', `party-${at}`, 'Seat', { seats }))), 1)
  const holders = await Promise.all(['A1', 'A2', 'A3'].map(id => stateOf('flag', id)))
  t.equal(holders.filter(({ value }) => value === null).length, 1)
})

t.test('the bookings of a room never overlap', async t => {
  const stays = [
    [1, 4],
    [2, 5],
    [3, 6],
    [6, 8],
    [7, 9],
  ]
  t.equal(
    await countAccepted(stays.map(([from, to]) => send('order', `stay-${from}`, 'Stay', { from, to }))),
    2,
  )
})

t.test('the last administrator stays', async t => {
  await post({ 'spare-admins': 2, 'admin-0': 1, 'admin-1': 1, 'admin-2': 1 })
  t.equal(await countAccepted(times(6, at => post({ [`admin-${at % 3}`]: -1, 'spare-admins': -1 }))), 2)
  t.same((await leftIn(['admin-0', 'admin-1', 'admin-2'])).sort(), [0, 0, 1])
})

t.test('a plan limits the projects, also while it is downgraded', async t => {
  await post({ quota: 5 })
  const [downgrade, ...projects] = [post({ quota: -2 }), ...times(8, () => post({ quota: -1 }))]
  t.equal(await countAccepted(projects), isAccepted(await downgrade) ? 3 : 5)
})

t.test('a course has twelve seats, and a student takes three courses', async t => {
  const [courses, students] = [times(4, at => `course-${at}`), times(14, at => `student-${at}`)]
  await post(Object.fromEntries([...courses.map(id => [id, 12]), ...students.map(id => [id, 3])]))
  const count = await countAccepted(
    courses.flatMap(course => students.map(student => post({ [course]: -1, [student]: -1 }))),
  )
  const [seats, choices] = [await leftIn(courses), await leftIn(students)]
  t.same([Math.min(...seats), Math.min(...choices)], [0, 0])
  t.same([48 - seats.reduce((a, b) => a + b), 42 - choices.reduce((a, b) => a + b)], [count, count])
})

t.test('a member has two bikes at most', async t => {
  const bikes = times(5, at => `bike-${at}`)
  await post({ rider: 2, ...Object.fromEntries(bikes.map(id => [id, 1])) })
  t.equal(await countAccepted(bikes.map(bike => post({ [bike]: -1, rider: -1 }))), 2)
  t.same((await leftIn(bikes)).sort(), [0, 0, 1, 1, 1])
})

t.test('a transfer neither overdraws an account nor creates money', async t => {
  await post({ payer: 100 })
  t.equal(await countAccepted(times(6, () => post({ payee: 30, payer: -30 }))), 3)
  t.same(await leftIn(['payer', 'payee']), [10, 90])
})

t.test('a basket takes the stock of all its articles or of none', async t => {
  await post({ tea: 10, cups: 2 })
  t.equal(await countAccepted(times(6, () => post({ tea: -2, cups: -1 }))), 2)
  t.same(await leftIn(['tea', 'cups']), [6, 0])
})

t.test('a coupon is redeemed three times at most, and once by each customer', async t => {
  await post({ coupon: 3, ...Object.fromEntries(times(4, at => [`redeemer-${at}`, 1])) })
  t.equal(await countAccepted(times(8, at => post({ coupon: -1, [`redeemer-${at % 4}`]: -1 }))), 3)
  t.same((await leftIn(times(4, at => `redeemer-${at}`))).sort(), [0, 0, 0, 1])
})

t.test('a posting changes all its accounts or none', async t => {
  await post({ cash: 250 })
  t.equal(await countAccepted(times(6, () => post({ rent: 80, tax: 20, cash: -100 }))), 2)
  t.same(await leftIn(['cash', 'rent', 'tax']), [50, 160, 40])
})

for (const [rule, expects, [id, value]] of [
  ['an order is placed only at the displayed price', { price: 10 }, ['price', 12]],
  [
    'a loan is not renewed if its book is reserved or its member is suspended',
    { suspended: false, reserved: false },
    ['reserved', true],
  ],
  ['a delisted product gets no review', { listed: true }, ['listed', false]],
  ['a blocked customer places no order', { blocked: false }, ['blocked', true]],
])
  t.test(rule, async t => {
    for (const [id, value] of Object.entries(expects)) await send('flag', id, 'Set', { value })
    const attempt = () => send('order', `${id}-${sent}`, 'Check', { expects })
    t.ok(isAccepted(await attempt()))
    const [before, change, after] = [times(6, attempt), send('flag', id, 'Set', { value }), times(6, attempt)]
    const { index } = (await change).position
    const outcomes = await Promise.all([...before, ...after])
    t.same(
      outcomes.filter(outcome => isAccepted(outcome) && outcome.position.index > index),
      [],
    )
    t.ok(
      outcomes.some(({ code }) => code === 'changed'),
      'some attempts lost the race',
    )
  })
