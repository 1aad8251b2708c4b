// What a node accepts from the topic, and what it publishes there.

import t from 'tap'
import { silentLog as log } from '../../src/core/log.ts'
import { assemblePubsub } from '../../src/pubsub/assemble-pubsub.ts'
import { decodeTopicMessage, encodeTopicMessage } from '../../src/pubsub/topic-message.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { noStamps } from '../support/no-stamps.ts'
import { entryAt } from './entries.ts'

/** The only subscriber is `b`. Members hold partition 1 only. */
function setUp({ progress = [] } = {}) {
  const clock = createManualClock()
  const [sent, leaders] = [[], []]
  const pubsub = assemblePubsub({
    clock,
    log,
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
  })
  return { ...pubsub, clock, sent, leaders }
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
  ['four other nodes publish', { others: ['b', 'c', 'd', 'e'] }, 300],
])
  t.test(`commits are published ${gapMs} ms apart if ${when}`, async t => {
    const { clock, publisher, topicGate, sent } = setUp(options)
    for (const peerId of others) topicGate.handle(peerId, message())
    for (const index of [1, 2])
      clock.after(10 * index, () => publisher.committed(1, { from: index, to: index, term: 2 }))
    await clock.advance(1000)
    t.same([sent[1].atMs - sent[0].atMs, sent[0].groups.length], [gapMs, 1])
  })
