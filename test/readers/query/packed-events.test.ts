// Routed events reach a query's thread as they were.
import t from 'tap'
import { packEvents, unpackEvents } from '../../../src/readers/query/packed-events.ts'

const event = {
  ...{ partition: 2, index: 7, offset: 1, aggregateType: 'order', aggregateId: 'o-ü', sequence: 3 },
  ...{ type: 'Placed', version: 4, data: '{"a":1}', metadata: '{}', commandId: 'c', timeMs: 5 },
}

t.test('every field of an event and of its head survives', async t => {
  const events = [event, { ...event, key: 'k' }, { ...event, part: 2 }]
  const heads = [
    { partition: 1, index: 4, readable: 4 },
    { partition: 2, index: 7, readable: 0, routed: { afterIndex: 6, events, last: { index: 7 } } },
    { partition: 3, index: 1, readable: 0, routed: { afterIndex: 0, events: [], last: undefined } },
  ]
  const message = { type: 'heads', heads, renamed: new Map([['order', new Map()]]) }
  const packed = packEvents(message)
  t.notMatch(JSON.stringify(packed), 'aggregateType')
  t.strictSame(unpackEvents(structuredClone(packed)), message)
})
