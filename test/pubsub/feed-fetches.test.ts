// Which reads share a fetch that is in flight.
import t from 'tap'
import { createRemoteFetches } from '../../src/pubsub/feed-fetches.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

const all = { partition: 1, afterIndex: 5 }
const orders = { ...all, filter: { aggregateTypes: ['order'] } }

for (const [claim, first, second, requests] of [
  ['a filtered read joins an unfiltered fetch', all, orders, 1],
  ['a read joins a fetch with the same filter', orders, { ...orders }, 1],
  ['an unfiltered read does not join a filtered fetch', orders, all, 2],
  [
    'a read does not join a fetch with another filter',
    orders,
    { ...all, filter: { eventTypes: ['Paid'] } },
    2,
  ],
  [
    'a read of internal events does not join a fetch that omits them',
    orders,
    { ...orders, withOwn: true },
    2,
  ],
  ['a read does not join a fetch from another index', all, { ...all, afterIndex: 6 }, 2],
  ['a read does not join a fetch of another partition', all, { ...all, partition: 2 }, 2],
])
  t.test(claim, async t => {
    const clock = createManualClock()
    const request = t.captureFn(() => new Promise(() => {}))
    const fetches = createRemoteFetches({ clock, rpc: { request, slowLinks: { of: () => undefined } } })
    const leaving = new AbortController()
    const abandoned = fetches.fetch('a', first, leaving.signal)
    leaving.abort()
    await t.rejects(abandoned, { code: 'TIMEOUT' })
    await clock.advance(1000)
    void fetches.fetch('a', second, new AbortController().signal)
    t.equal(request.calls.length, requests)
  })
