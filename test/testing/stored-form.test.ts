// Given/when/then accepts and refuses the same events as a node.
import t from 'tap'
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
