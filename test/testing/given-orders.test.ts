// `whenInAnyOrder` tries the orders in which the events of several aggregates can reach a process manager.
import t from 'tap'
import { after, cancel, defineProcess, end, reject, send } from '../../src/index.ts'
import { givenProcess } from '../../src/testing/index.ts'

const eventOf = (aggregate, type, more = {}) => ({
  aggregate: { type: aggregate, id: '1' },
  type,
  data: {},
  ...more,
})
const placed = eventOf('order', 'Placed')
const paid = eventOf('order', 'Paid')
const reserved = eventOf('stock', 'Reserved')
const packed = eventOf('stock', 'Packed')
const command = type => send('order', '1', { type })
const processWith = (react, more = {}) =>
  defineProcess({ name: 'shipping', correlate: () => '1', emptyState: [], react, ...more })
const echo = processWith((_, { type }) => [command(type)])
const paidFirst = 'With the events in this order:\n  1. Paid (order/1/1)\n  2. Reserved (stock/1/1)\n'

function ordersOf(deliver) {
  const orders = new Set()
  const recording = processWith((seen, { type }) => {
    if (type === 'Done') orders.add(seen.join(' '))
    return { state: [...seen, type] }
  })
  deliver(givenProcess(recording)).when([eventOf('order', 'Done')])
  return [...orders].sort()
}

t.test('every order is tried, and each aggregate keeps its sequence', async t => {
  t.strictSame(
    ordersOf(given => given.whenInAnyOrder([placed, paid, reserved, packed])),
    [
      'Placed Paid Reserved Packed',
      'Placed Reserved Packed Paid',
      'Placed Reserved Paid Packed',
      'Reserved Packed Placed Paid',
      'Reserved Placed Packed Paid',
      'Reserved Placed Paid Packed',
    ],
  )
  const otherStock = { ...packed, aggregate: { type: 'stock', id: '2' } }
  t.equal(ordersOf(given => given.whenInAnyOrder([paid, reserved, otherStock])).length, 6)
  t.strictSame(
    ordersOf(given => given.when([reserved, paid]).whenInAnyOrder([])),
    ['Reserved Paid'],
  )
})

t.test('an event does not overtake those of an earlier step', async t => {
  t.strictSame(
    ordersOf(given => given.whenInAnyOrder([placed, reserved]).whenInAnyOrder([paid, packed])),
    [
      'Placed Reserved Packed Paid',
      'Placed Reserved Paid Packed',
      'Reserved Placed Packed Paid',
      'Reserved Placed Paid Packed',
    ],
  )
})

t.test('each kind of failure shows the order that failed', async t => {
  const naive = processWith((seen, { type }) =>
    type === 'Paid' && seen.includes('Reserved') ? [command('Ship'), end()] : { state: [...seen, type] },
  )
  const given = givenProcess(naive).whenInAnyOrder([reserved, paid])
  const failure = { code: 'ERR_ASSERTION', message: paidFirst }
  t.throws(() => given.then(command('Ship')), { ...failure, actual: [] })
  t.throws(() => given.whenReleased(naive).after('1d').thenEnded('1'), failure)
  t.throws(() => given.whenRejected(command('Ship'), reject('closed', 'closed')), { message: paidFirst })

  const last = givenProcess(processWith((_, { type }) => ({ state: [type] })))
  t.throws(() => last.whenInAnyOrder([reserved, paid]).thenState('1', ['Paid']), failure)

  const throwing = processWith((seen, { type }) => ({ state: [type === 'Paid' ? seen[0].length : type] }))
  t.throws(() => givenProcess(throwing).whenInAnyOrder([reserved, paid]), {
    code: 'AGGREGATE_FAILED',
    message: paidFirst,
  })
})

t.test('the stack shows the order too, and starts in the test', async t => {
  const { stack } = t.throws(() => givenProcess(echo).whenInAnyOrder([paid, reserved]).then([]))
  t.match(stack, paidFirst)
  t.match(/^ +at .*/m.exec(stack)[0], 'given-orders.test.ts')
})

t.test('with several orders, the commands count but their order does not', async t => {
  const commands = ['Paid', 'Reserved', 'Paid'].map(command)
  const given = givenProcess(echo, [placed]).whenInAnyOrder([paid, paid, reserved])
  t.doesNotThrow(() => given.then(commands))
  t.throws(() => given.then(commands.slice(1)), { code: 'ERR_ASSERTION' })
  t.throws(() => given.then([...commands, command('Paid')]), { code: 'ERR_ASSERTION' })
  t.throws(() => givenProcess(echo).when([paid, paid, reserved]).then(commands), {
    message: /^the list of commands/,
  })
})

t.test('in every order, a timer waits for the events that were stored before it was due', async t => {
  const actions = { Placed: [after('3d', command('Cancel'), { name: 'payment' })], Paid: [cancel('payment')] }
  const given = givenProcess(
    processWith((_, { type }) => actions[type]),
    [placed],
  )
  const onDay = (day, event) => ({ ...event, time: `2026-01-0${day}T00:00:00Z` })
  t.doesNotThrow(() => given.whenInAnyOrder([onDay(2, paid), onDay(6, reserved)]).then([]))
  t.doesNotThrow(() => given.whenInAnyOrder([onDay(6, reserved), onDay(2, paid)]).then([]))
  t.doesNotThrow(() => given.whenInAnyOrder([onDay(5, paid), onDay(6, reserved)]).then(command('Cancel')))
  const noted = eventOf('order', 'Noted')
  t.doesNotThrow(() => given.whenInAnyOrder([onDay(2, noted), onDay(6, reserved)]).then(command('Cancel')))
})

t.test('too many orders are refused, and skipped events add none', async t => {
  const many = count => Array.from({ length: count }, (_, index) => eventOf(`part${index}`, 'Made'))
  const tooMany = { code: 'INVALID_ARGUMENT', message: 'more than 1000 orders; test one instance at a time' }
  t.throws(() => givenProcess(echo).whenInAnyOrder(many(50)), tooMany)
  t.throws(() => givenProcess(echo).whenInAnyOrder(many(2)).whenInAnyOrder(many(6)), tooMany)
  for (const skipping of [
    { filter: { eventTypes: ['Paid'] } },
    { correlate: ({ type }) => (type === 'Paid' ? '1' : null) },
  ]) {
    const given = givenProcess(processWith(echo.react, skipping))
    t.doesNotThrow(() => given.whenInAnyOrder([...many(50), paid]).then(command('Paid')))
  }
})
