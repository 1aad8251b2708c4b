// Given/when/then accepts and refuses the same events as a node.
import t from 'tap'
import { z } from 'zod'
import { defineAggregate, defineQuery } from '../../src/index.ts'
import { given } from '../../src/testing/given.ts'
import { eventsOf, givenEvents } from '../../src/testing/given-events.ts'

const echo = defineAggregate({
  type: 'echo',
  emptyState: {},
  handle: (_state, command) => command.data,
  apply: (_state, { data }) => ({ data }),
})

t.test('null stays null, and omitted data becomes an empty object', async () => {
  const last = defineQuery({
    name: 'last',
    init: db => db.exec('create table if not exists seen (data)'),
    handle: (_id, [event], { db }) =>
      void db.prepare('insert into seen values (?)').run(JSON.stringify(event.data)),
    answer: { data: db => db.prepare('select data from seen').pluck().get() },
  })
  for (const [data, stored] of [
    [null, null],
    [undefined, {}],
  ]) {
    const event = { type: 'Echoed', data }
    given(echo, [event]).thenState({ data: stored }).when({ type: 'Echo', data: event }).then(event)
    await givenEvents(last, eventsOf(echo, 'a', [event])).thenAnswer('data', {}, JSON.stringify(stored))
  }
})

t.test('events that together exceed the size of an entry are refused', async () => {
  const events = (length: number) =>
    Array.from({ length }, () => ({ type: 'Echoed', data: 'é'.repeat(400_000) }))
  for (const grouped of [false, true]) {
    const large = given(defineAggregate({ ...echo, grouped, handle: (_state, { data }) => events(data) }))
    large.when({ type: 'Echo', data: 2 }).then(events(2))
    large.when({ type: 'Echo', data: 3 }).thenFails('MESSAGE_TOO_LARGE')
  }
})

t.test('a history with a misfit is refused before apply receives it', async t => {
  const events = { Echoed: z.object({ cents: z.int().min(1) }) }
  const typed = defineAggregate({ ...echo, events, handle: () => [] })
  const after = (type: string, data: object) => () => given(typed, [{ type, data }])
  t.throws(after('Echoed', { amount: 1 }), { code: 'AGGREGATE_FAILED', message: /cents is missing/ })
  t.throws(after('Echoed', { cents: '1' }), { code: 'AGGREGATE_FAILED', message: /cents has another type/ })
  t.throws(after('Other', {}), { code: 'AGGREGATE_FAILED', message: /Other/ })
  t.doesNotThrow(after('Echoed', { cents: 0, spare: true }))
})

t.test('readers get the events of eventsOf as on a node: upcast, and never a misfit', async t => {
  const events = { Echoed: z.object({ cents: z.int().min(1) }) }
  const upcast = { Echoed: [({ euros }) => ({ cents: euros * 100 })] }
  const typed = defineAggregate({ ...echo, events, upcast, handle: () => [] })
  const read = (event: object) => eventsOf(typed, 'a', [{ type: 'Echoed', ...event }])
  t.match(read({ version: 1, data: { euros: 30 } }), [{ version: 2, data: { cents: 3000 } }])
  t.match(read({ data: { cents: 0, spare: true } }), [{ version: 2, data: { cents: 0, spare: true } }])
  t.throws(() => read({ data: { euros: 30 } }), { code: 'AGGREGATE_FAILED', message: /cents is missing/ })
  t.throws(() => read({ type: 'Other' }), { code: 'AGGREGATE_FAILED', message: /Other/ })
})
