// A command, a step or an append that no store could hold is refused, and its node keeps working.
import t from 'tap'
import { defineAggregate, defineProcess, send } from '../../src/index.ts'
import { given } from '../../src/testing/index.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const account = defineAggregate({
  type: 'account',
  grouped: 'bank',
  emptyState: { events: 0 },
  handle(_, { type, data }, { group }) {
    for (let line = 0; line < (data.lines ?? 0); line += 1)
      group.execute('account', 'fees', { type: 'Book', data: {} })
    return Array.from({ length: data.own ?? 1 }, () => ({ type: `${type}ed`, data: {} }))
  },
  apply: ({ events }) => ({ events: events + 1 }),
})
const book = (data: object) => ({ type: 'Book', data })
const tooMany = {
  code: 'MESSAGE_TOO_LARGE',
  message: 'account: Book yields 1001 events for account/fees; allowed: 1000',
}
const options = { aggregates: [account], partitions: 1 }
const eventsOf = async (node, id: string) => (await node.loadAggregate('account', id)).sequence

t.test('the commands that one member receives count together', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    await t.rejects(node.execute('account', 'firm', book({ lines: 1001 })), tooMany)
    await node.execute('account', 'firm', book({ lines: 1000 }))
    t.same([await eventsOf(node, 'firm'), await eventsOf(node, 'fees')], [1, 1000])
  }),
)

t.test('given refuses such a command too', async t => {
  t.throws(
    () =>
      given(account, [])
        .when(book({ lines: 1001 }))
        .thenState({ events: 1 }),
    { message: tooMany.message },
  )
})

t.test('a workflow that sends such a command gets a refusal', t =>
  onVirtualTime(t, async world => {
    const payroll = defineProcess({
      name: 'payroll',
      filter: { aggregateTypes: ['account'], eventTypes: ['Opened'] },
      startFrom: 'beginning',
      correlate: () => 'all',
      emptyState: {},
      react: () => [send(account, 'firm', book({ lines: 1001 }))],
    })
    const node = await world.start('a', { ...options, processes: [payroll] })
    await node.execute('account', 'firm', { type: 'Open', data: {} })
    const refused = async () => JSON.stringify(await node.processes.refused('payroll'))
    await world.until(async () => (await refused()).includes(tooMany.message), 'the command is refused')
    t.equal(await eventsOf(node, 'fees'), 0)
  }),
)

t.test('metadata counts once for each event', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const metadata = { source: 'x'.repeat(200_000) }
    await t.rejects(node.execute('account', 'firm', book({ own: 1000 }), { metadata }), {
      code: 'MESSAGE_TOO_LARGE',
      message: /200013000 bytes of metadata, because each of its events carries a copy/,
    })
    t.match(await node.execute('account', 'firm', book({ own: 2 }), { metadata }), { sequence: 2 })
  }),
)

t.test('an append cannot reach sequences that are no longer distinct numbers', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const through = Number.MAX_SAFE_INTEGER
    const booked = { type: 'Booked', version: 1, data: '{}' }
    const removed = { type: 'glyn.Removed', version: 1, data: JSON.stringify({ through, reason: 'carried' }) }
    const append = {
      aggregate: { type: 'account', id: 'firm' },
      expectedSequence: through,
      commandId: 'late',
      timeMs: 0,
      metadata: '{}',
      events: [removed, booked, booked],
    }
    await t.rejects(node.append([append]), { code: 'INVALID_ARGUMENT', message: /its sequence is/ })
    t.match(await node.execute('account', 'firm', book({})), { sequence: 1 })
  }),
)
