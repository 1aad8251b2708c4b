// A runner keeps events in their stored form, which must not change the events of a test.
import t from 'tap'
import { givenEvents } from '../../src/testing/given-events.ts'

t.test('givenEvents delivers a time as the test wrote it', async t => {
  const times = []
  const handle = (_id, events) => void times.push(...events.map(({ time }) => time))
  const query = { name: 'times', handle, answer: { all: () => times } }
  const event = { aggregate: { type: 'order', id: 'o-1' }, type: 'Placed', time: '2026-03-01T10:00:00+02:00' }
  t.same(await givenEvents(query, [event]).answer('all', {}), [event.time])
})
