// What a node accepts from the topic, what it publishes there, and how it follows a shared store.

import t from 'tap'
import { silentLog as log } from '../../src/core/log.ts'
import { assemblePubsub } from '../../src/pubsub/assemble-pubsub.ts'
import { toPage } from '../../src/pubsub/feed.ts'
import { decodeTopicMessage, encodeTopicMessage } from '../../src/pubsub/topic-message.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { noStamps } from '../../src/time/stamp-clock.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { entryAt } from './entries.ts'

/** The only subscriber is `b`. Members hold partition 1 only. */
function setUp({ shared, progress = [] } = {}) {
  const clock = createManualClock()
  const [sent, leaders, sharedHeads] = [[], [], []]
  const pubsub = assemblePubsub({
    clock,
    log,
    shared,
    store: createMemoryStore(),
    rpc: { serve() {} },
    mesh: {
      subscribers: () => ['b'],
      async publish(_topic, bytes) {
        sent.push({ ...decodeTopicMessage(bytes), atMs: clock.now() })
        return { recipients: 1 }
      },
    },
    stamps: noStamps,
    members: { method() {} },
    engine: {
      stampBound: { onRaised() {} },
      group: () => ({ entries: from => [entryAt(from)] }),
      status: () => ({ progress }),
      leaderOf: () => ({ term: 2 }),
    },
    table: { learn: (partition, known) => leaders.push({ partition, ...known }) },
    lookup: { isMember: peerId => peerId !== 'stranger', mayHold: (_peerId, partition) => partition === 1 },
    clusterId: () => 'c1',
    dataPartitions: () => [1],
    isLocal: () => false,
    onSharedHead: (_partition, index) => sharedHeads.push(index),
  })
  return { ...pubsub, clock, sent, leaders, sharedHeads }
}

const head = { partition: 1, term: 2, index: 3 }
const message = more =>
  encodeTopicMessage({ clusterId: 'c1', heads: [head], groups: [], messages: [], ...more })

t.test('only messages of members about their own partitions are accepted', async t => {
  const { topicGate } = setUp()
  for (const [from, bytes, verdict] of [
    ['b', message(), 'accept'],
    ['stranger', message(), 'ignore'],
    ['b', message({ clusterId: 'c2' }), 'ignore'],
    ['b', message({ heads: [head, { ...head, partition: 2 }] }), 'ignore'],
    ['b', message({ groups: [{ partition: 2, entries: [] }] }), 'ignore'],
    ['b', Uint8Array.of(255), 'reject'],
  ])
    t.equal(topicGate.validate(from, bytes), verdict)
})

t.test('a message updates the leaders and the heads, and reaches the queries', async t => {
  const { topicGate, feed, inbox, leaders } = setUp()
  const received = []
  inbox.onMessage(({ id }) => received.push(id))
  const note = { id: 'm-1', type: 'Note', data: '{}', aggregate: null, timeMs: 0 }
  topicGate.handle('b', message({ messages: [note] }))
  t.same([leaders, feed.heads().get(1), received], [[{ partition: 1, leader: 'b', term: 2 }], 3, ['m-1']])
})

const follower = { id: 'b/1', caughtUp: true }
for (const [when, { others = [], ...options }, gapMs] of [
  ['the subscriber follows through Raft', { progress: [follower] }, 500],
  ['its replica lags', { progress: [{ ...follower, caughtUp: false }] }, 100],
  ['it has no replica', { progress: [{ ...follower, id: 'c/1' }] }, 100],
  ['the events are in a shared store', { progress: [follower], shared: {} }, 100],
  ['four other nodes publish', { others: ['b', 'c', 'd', 'e'] }, 300],
])
  t.test(`commits are published ${gapMs} ms apart if ${when}`, async t => {
    const { clock, publisher, topicGate, sent } = setUp(options)
    for (const peerId of others) topicGate.handle(peerId, message())
    for (const index of [1, 2])
      clock.after(10 * index, () => publisher.committed(1, { from: index, to: index, term: 2 }))
    await clock.advance(1000)
    t.same([sent[1].atMs - sent[0].atMs, sent[0].groups.length], [gapMs, options.shared ? 0 : 1])
  })

/** A store of two entries. After a loss, other commands take their indexes. */
function withSharedStore() {
  const { events: rows } = toPage(1, [entryAt(1), entryAt(2)], { limit: 2 })
  const shared = {
    heads: async () => new Map([[1, rows.length]]),
    readLog: async (_partition, { afterIndex }) => rows.slice(afterIndex),
  }
  const parts = setUp({ shared })
  const read = () => parts.feed.read(1, { afterIndex: 0, limit: 10 }, new AbortController())
  async function lose() {
    const lost = rows.pop()
    await parts.feed.refresh()
    return lost
  }
  return { ...parts, shared, rows, read, lose }
}

t.test('the published head of a shared store only grows, unless the store has lost entries', async t => {
  const { clock, appended, lose, sent, sharedHeads } = withSharedStore()
  appended(1, 3)
  appended(1, 2)
  await clock.advance(1000)
  await lose()
  appended(1, 2)
  await clock.advance(1000)
  t.same(
    sent.flatMap(({ heads }) => heads),
    [head, { ...head, index: 2 }],
  )
  t.same(sharedHeads, [3, 2])
})

t.test('lost events are not served from the cache when the store reaches the same head again', async t => {
  const { appended, rows, read, lose } = withSharedStore()
  appended(1, 2)
  await read()
  rows.push({ ...(await lose()), commandId: 'replacement' })
  appended(1, 2)
  t.equal((await read()).events[1].commandId, 'replacement')
})

t.test('readers are notified of new and of lost entries, until the stop', async t => {
  const { clock, feed, appended, lose } = withSharedStore()
  const calls = []
  feed.onAdvance(() => calls.push('advance'))
  feed.onTruncated(({ keptIndex }) => calls.push(`kept ${keptIndex}`))
  for (const step of [() => appended(1, 2), lose, feed.stop, lose]) {
    await step()
    await clock.advance(0)
  }
  t.same(calls, ['advance', 'kept 1', 'advance'])
})

t.test('a permanent failure is reported at once, and does not evict a newer page', async t => {
  const { clock, appended, shared, read } = withSharedStore()
  const { readLog } = shared
  const { promise, reject } = Promise.withResolvers()
  appended(1, 1)
  shared.readLog = () => promise
  const failedAt = read().catch(clock.now)
  shared.readLog = readLog
  appended(1, 2)
  const page = await read()
  reject(new Error('the page is damaged'))
  await clock.advance(1000)
  t.equal(await failedAt, 0)
  t.equal(await read(), page)
})
