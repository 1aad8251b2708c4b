// When the feeds wait, poll and share their work, and that they stop.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { encodeJson } from '../../src/core/json/json.ts'
import { silentLog as log } from '../../src/core/log.ts'
import { budgetedFeed } from '../../src/pubsub/budgeted-feed.ts'
import { EventRouter } from '../../src/pubsub/event-router.ts'
import { createFeed, toPage } from '../../src/pubsub/feed.ts'
import { learnHeads } from '../../src/pubsub/learn-heads.ts'
import { RecentEntries } from '../../src/pubsub/recent-entries.ts'
import { encodeEntries } from '../../src/pubsub/topic-message.ts'
import { pause } from '../../src/time/waiting.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { entryAt } from './entries.ts'

const { signal } = new AbortController()
const outage = new GlynError('UNAVAILABLE', 'it does not answer')
const firstPage = { afterIndex: 0, limit: 1 }

function withFeed({ isLocal = false, isWanted = true } = {}) {
  const clock = createManualClock()
  const calls = []
  const served = new Map()
  const feed = createFeed({
    clock,
    log,
    store: {
      readPartition: (_partition, { throughIndex }) => ({ events: [], throughIndex }),
      log: () => ({ entries: from => [entryAt(from)] }),
    },
    rpc: {
      slowLinks: { of: () => undefined },
      serve: (method, handler) => served.set(method, handler),
      async request(peerId, method) {
        calls.push(`${peerId}@${clock.now()}`)
        return method === 'feed.heads'
          ? encodeJson([])
          : encodeEntries({ partition: 1, entries: [entryAt(1)] })
      },
    },
    readBudget: { nextPage: async () => calls.push('budget') },
    partitions: () => [1],
    isLocal: () => isLocal,
    isWanted: () => isWanted,
    groupOf: () => ({ entries: from => [entryAt(from, 1)] }),
    replicasOf: () => ['down', 'b', 'c'],
    isConnected: peerId => peerId !== 'down',
    checkMember() {},
  })
  return { clock, feed, calls, served }
}

for (const [until, act, endedAt, expected] of [
  ['it has caught up', feed => feed.committed(1, 1), 100, []],
  ['the reader leaves', (_feed, leaving) => leaving.abort(), 100, []],
  ['half a second has passed', feed => feed.updateHead(1, 2), 500, ['b@500']],
])
  t.test(`a read waits for a lagging local replica until ${until}`, async t => {
    const { clock, feed, calls } = withFeed({ isLocal: true })
    const leaving = new AbortController()
    feed.updateHead(1, 1)
    const ended = feed.read(1, firstPage, leaving).then(clock.now, clock.now)
    clock.after(100, () => act(feed, leaving))
    await clock.advance(1000)
    t.same([await ended, calls], [endedAt, expected])
  })

t.test('a read waits only for a running copy of a wanted replica, and only if it is far behind', async t => {
  for (const [{ isWanted, head = 5000, idleMs = 0 }, atMs] of [
    [{}, 250],
    [{ isWanted: false }, 0],
    [{ head: 1000 }, 0],
    [{ idleMs: 2000 }, 2000],
  ]) {
    const { clock, feed, calls } = withFeed({ isWanted })
    feed.updateHead(1, head)
    feed.committed(1, 0)
    await clock.advance(idleMs)
    await Promise.all([feed.read(1, { ...firstPage, waitsForCopy: true }, { signal }), clock.advance(1000)])
    t.same(calls, [`b@${atMs}`])
  }
})

for (const isLocal of [true, false])
  t.test(
    `a node ${isLocal ? 'with a replica never asks' : 'without a replica asks in turn'} for heads`,
    async t => {
      const { clock, feed, calls } = withFeed({ isLocal })
      const advances = []
      feed.onAdvance(() => advances.push(clock.now()))
      feed.start()
      feed.expect(new Map([[1, 0]]))
      await clock.advance(10)
      for (let reader = 0; reader < 5; reader += 1) feed.expect(new Map([[1, 1]]))
      await clock.advance(2500)
      feed.stop()
      feed.committed(1, 1)
      await clock.advance(5000)
      t.same(calls, isLocal ? [] : ['b@10', 'b@10', 'b@1000', 'c@2000'])
      t.same(advances, [1000, 2000])
    },
  )

t.test('a fetch of old entries waits for the read budget, unless a router asks', async t => {
  const { feed, calls, served } = withFeed({ isLocal: true })
  feed.committed(1, 5000)
  for (const [request, expected] of [
    [{}, ['budget']],
    [{ afterIndex: 4000 }, []],
    [{ withOwn: true }, []],
  ]) {
    await served.get('feed.fetch')('b', encodeJson({ partition: 1, ...firstPage, ...request }))
    t.same(calls.splice(0), expected)
  }
})

t.test('a live reader is served from the memory of the group, and one that lags from the store', async t => {
  const { feed, served } = withFeed({ isLocal: true })
  feed.committed(1, 5000)
  for (const [afterIndex, entry] of [
    [4000, entryAt(4001, 1)],
    [3999, entryAt(4000)],
  ]) {
    const answer = await served.get('feed.fetch')('b', encodeJson({ partition: 1, afterIndex, limit: 1 }))
    t.same(answer, encodeEntries({ partition: 1, entries: [entry] }))
  }
})

t.test('a filtered read scans a bounded range, unless it can use the index of aggregates', async t => {
  const { feed } = withFeed({ isLocal: true })
  feed.committed(1, 5000)
  for (const [filter, throughIndex] of [
    [{ eventTypes: ['Paid'] }, 2000],
    [{ aggregateId: 'c' }, 5000],
    [undefined, 5000],
  ])
    t.match(await feed.read(1, { ...firstPage, filter }, { signal }), { throughIndex })
})

t.test(
  'only scans of old events wait for the budget, and a reader that has left meanwhile reads nothing',
  async t => {
    const { clock, feed } = withFeed({ isLocal: true })
    feed.committed(1, 5000)
    const leaving = new AbortController()
    const budgeted = budgetedFeed({
      feed,
      clock,
      readBudget: { nextPage: async () => leaving.abort(outage) },
    })
    await budgeted.read(1, { afterIndex: 4999, limit: 1 }, leaving)
    await budgeted.read(1, { ...firstPage, filter: { aggregateId: 'c' } }, leaving)
    await t.rejects(budgeted.read(1, firstPage, leaving), outage)
  },
)

t.test('the entries from gossip are bounded by number and size, and have no gap', async t => {
  const recent = new RecentEntries()
  const add = (index, bytes = 1) => recent.add(1, [{ index, payload: new Uint8Array(bytes) }])
  const countsAfter = (...indexes) => indexes.map(index => recent.after(1, index).length)
  for (let index = 1; index <= 1001; index += 1) add(index)
  add(500)
  t.same(countsAfter(0, 1), [0, 1000])
  add(1002, 2 ** 21)
  t.same(countsAfter(1000, 1001), [0, 1])
  add(1004)
  add(1005)
  t.same(countsAfter(1001, 1003), [0, 2])
  add(1007)
  t.same(countsAfter(1003, 1006), [0, 1])
})

t.test('a leader is asked for its head once a second, until a stop or a permanent error', async t => {
  for (const isRefused of [false, true]) {
    const clock = createManualClock()
    const asked = []
    async function head(partition) {
      if (partition === 1) asked.push(clock.now())
      throw partition === 2 && isRefused ? new GlynError('INVALID_ARGUMENT', 'it is refused') : outage
    }
    const parts = { dataPartitions: () => [1, 2], feed: { updateHead() {} }, logCopy: { head } }
    const learning = learnHeads(parts, { clock, log }).catch(error => error)
    await clock.advance(3500)
    const result = await learning
    if (isRefused) t.equal(result.code, 'INVALID_ARGUMENT')
    else result.stop()
    await clock.advance(5000)
    t.same(asked, isRefused ? [0] : [0, 1000, 2000, 3000])
  }
})

/** A fetch takes 10 ms. Each page has one entry. */
function withRouter({ isLocal = false } = {}) {
  const clock = createManualClock()
  const heads = new Map([[1, 0]])
  const fetches = []
  const listeners = new Set()
  const pageAfter = index => toPage(1, [entryAt(index + 1)], firstPage)
  const source = {
    heads: () => heads,
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    readLocal: (_partition, index) => (isLocal ? pageAfter(index) : undefined),
    async fetch(_partition, end, signal) {
      fetches.push(signal)
      await pause(clock, 10)
      return pageAfter(end.throughIndex)
    },
  }
  const router = new EventRouter({
    source,
    decrypt: row => row,
    upcast: row => [row],
    renamed: new Map(),
    clock,
    log,
  })
  function subscribe(onDelivery = () => {}) {
    const seen = []
    const deliver = ({ afterIndex, throughIndex }) => onDelivery(seen.push(`${afterIndex}-${throughIndex}`))
    return { seen, ...router.subscribe({ wants: () => true, deliver }) }
  }
  function commit(head) {
    heads.set(1, head)
    for (const listener of listeners) listener()
  }
  return { clock, router, fetches, listeners, subscribe, commit }
}

t.test('a fetch of the router ends with its last reader, and does not reach the next one', async t => {
  const { clock, fetches, listeners, subscribe, commit } = withRouter()
  const readers = [subscribe(), subscribe()]
  commit(1)
  commit(2)
  readers[0].close()
  t.same([fetches.map(({ aborted }) => aborted), listeners.size], [[false], 1])
  readers[1].close()
  t.same([fetches[0].aborted, listeners.size], [true, 0])
  const { seen } = subscribe()
  commit(3)
  await clock.advance(100)
  t.same(seen, ['2-3'])
})

for (const isLocal of [true, false])
  t.test(
    `a ${isLocal ? 'local' : 'remote'} backlog is routed page by page, but not to readers that leave meanwhile`,
    async t => {
      const { clock, router, subscribe, commit } = withRouter({ isLocal })
      const staying = subscribe(() => leaving.close())
      const leaving = subscribe()
      const routed = []
      router.onRouted(() => {
        routed.push(router.endOf(1).throughIndex)
        cancel()
      })
      const cancel = router.onRouted(() => routed.push('cancelled'))
      commit(2)
      await clock.advance(100)
      t.same([staying.seen, leaving.seen, routed], [['0-1', '1-2'], [], [1, 2]])
    },
  )

t.test('entries from gossip are dropped if later ones are missing, which may have removed them', async t => {
  for (const [index, expected] of [
    [1, []],
    [2, ['b@1000']],
  ]) {
    const { clock, feed, calls } = withFeed()
    feed.start()
    feed.receive({ heads: [{ partition: 1, index }], groups: [{ partition: 1, entries: [entryAt(1)] }] })
    await clock.advance(1000)
    calls.length = 0
    await feed.read(1, firstPage, { signal })
    t.same(calls, expected)
    feed.stop()
  }
})
