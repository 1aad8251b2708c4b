// `check` sees what a `handle` writes, also if it uses its group or accepts commands only from a member.
import t from 'tap'
import { defineAggregate, reject } from '../../../src/index.ts'
import { tryCommands } from '../../../src/offline/check/aggregates/written-events.ts'
import { z } from '../../../src/zod.ts'

const typeOf = (type: string, handle) =>
  defineAggregate({
    type,
    grouped: 'rooms',
    emptyState: {},
    commands: { Book: z.object({}) },
    handle,
    apply: () => ({}),
  })
const book = { type: 'Book' }
const slot = typeOf('slot', (_state, _command, { caller }) =>
  caller?.type === 'booking' ? { type: 'Taken', data: {} } : reject('internal', 'only for bookings'),
)
const booking = typeOf('booking', (_state, _command, { group }) => {
  group.execute('slot', 's', book)
  return { type: 'Booked', data: {} }
})
const series = typeOf('series', (_state, _command, { group }) =>
  group.try('booking', 'b', book) === undefined ? { type: 'Planned', data: {} } : [],
)

t.test('the trial runs nested and tried commands', async t => {
  const all = [slot, booking, series]
  const context = {
    next: {
      aggregates: new Map(all.map(definition => [definition.type, { name: definition.type, definition }])),
    },
    code: { run: work => work(), each: async () => {} },
    history: { byAggregate: () => [] },
  }
  const trials = await Promise.all(all.map(one => tryCommands(context, one, one)))
  t.same(
    trials.map(({ versions }) => [...versions.keys()]),
    [['Taken'], ['Booked'], ['Planned']],
  )
})
