// What the feeds of several nodes ask of each other, and which heads they report.
import { getEventListeners } from 'node:events'
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { encodeJson } from '../../src/core/json/json.ts'
import { silentLog as log } from '../../src/core/log.ts'
import { createFeed, unlessTransient } from '../../src/pubsub/feed.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { decodeRecord, encodeRecord } from '../../src/store/record-codec.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { batchOf } from '../store/entries.ts'
import { entryAt } from './entries.ts'

const outage = new GlynError('UNAVAILABLE', 'it does not answer')
const gossip = (index, entries = []) => ({
  heads: [{ partition: 1, index }],
  groups: [{ partition: 1, entries }],
})

/** `a` has no replica, and asks `b` before `c`. */
function setUp() {
  const clock = createManualClock()
  const [nodes, calls] = [{}, []]
  for (const name of ['a', 'b', 'c']) {
    const store = createMemoryStore()
    const node = {
      store,
      isLocal: name !== 'a',
      leader: null,
      learned: [],
      served: new Map(),
      error: undefined,
    }
    const feed = createFeed({
      groupOf: () => undefined,
      clock,
      log,
      store,
      rpc: {
        slowLinks: { of: () => undefined },
        serve: (method, handler) => node.served.set(method, handler),
        async request(peerId, method, body) {
          calls.push(peerId)
          if (nodes[peerId].error) throw nodes[peerId].error
          return await nodes[peerId].served.get(method)(name, body)
        },
      },
      partitions: () => [1],
      isLocal: () => node.isLocal,
      isWanted: () => true,
      replicasOf: () => ['b', 'c'].filter(peerId => peerId !== name),
      isConnected: peerId => !nodes[peerId].isDown,
      checkMember(peerId) {
        if (!(peerId in nodes)) throw new Error('not a member')
      },
      leaderOf: () => ({ leader: node.leader, term: 2 }),
      onLeader: (_partition, { leader }) => node.learned.push(leader),
    })
    nodes[name] = Object.assign(node, {
      feed,
      async commit(entries, index = entries.length) {
        await store.write(batchOf({ partitions: [{ partition: 1, entries }] }))
        feed.committed(1, index)
      },
      async read(range, options = new AbortController()) {
        const { events, throughIndex } = await feed.read(1, { afterIndex: 0, limit: 10, ...range }, options)
        return `${events.map(({ index }) => index)} through ${throughIndex}`
      },
    })
  }
  return { ...nodes, clock, calls }
}

for (const [problem, cause] of Object.entries({
  fails: node => (node.error = outage),
  'has not committed the entries': node => node.feed.committed(1, 0),
  'no longer follows the log': node => (node.isLocal = false),
}))
  t.test(`a read turns to the next replica if the first ${problem}`, async t => {
    const { a, b, c, calls } = setUp()
    for (const node of [b, c]) await node.commit([entryAt(1), entryAt(2)], 1)
    cause(b)
    a.feed.receive(gossip(1))
    for (const filter of [undefined, { eventTypes: ['Added'] }])
      t.same([await a.read({ filter }), calls.splice(0)], ['1 through 1', ['b', 'c']])
  })

t.test('if no replica has the entries, the error names the last failure', async t => {
  const { a, b, calls } = setUp()
  t.same([await a.read(), calls], [' through 0', []], 'a read at the head asks no replica')
  await b.commit([entryAt(1)])
  a.feed.receive(gossip(2))
  const range = { afterIndex: 1, filter: { eventTypes: ['Added'] } }
  await t.rejects(a.read(range), { code: 'UNAVAILABLE', message: /after 1$/ })
  b.error = outage
  await t.rejects(a.read(range), { message: /after 1: it does not answer$/, cause: outage })
})

t.test('commits of a replica that follows the log are not mistaken for a running copy', async t => {
  const { b, c, clock } = setUp()
  await c.commit([entryAt(1)])
  b.feed.committed(1, 0)
  b.isLocal = false
  b.feed.receive(gossip(5000))
  const [atMs] = await Promise.all([b.read({ waitsForCopy: true }).then(clock.now), clock.advance(1000)])
  t.equal(atMs, 0)
})

t.test('only members are served', async t => {
  const { served } = setUp().b
  const body = encodeJson({ partition: 1, afterIndex: 0 })
  for (const method of ['feed.fetch', 'feed.heads'])
    await t.rejects(async () => served.get(method)('stranger', body), { message: 'not a member' })
})

t.test('the answer to a filtered fetch ends after 1 MiB, and the next one continues there', async t => {
  const { a, b } = setUp()
  await b.commit([1, 2, 3].map(index => entryAt(index, 600_000)))
  a.feed.receive(gossip(3))
  const filter = { eventTypes: ['Added'] }
  t.same(
    [await a.read({ filter }), await a.read({ filter, afterIndex: 2 })],
    ['1,2 through 2', '3 through 3'],
  )
})

t.test('a replica, a fetch and gossip give the same pages, with system events only on request', async t => {
  const { a, b, c, calls } = setUp()
  const own = { ...decodeRecord(entryAt(1).payload), aggregate: { type: 'glyn.cuts', id: 'list' } }
  const noop = { ...entryAt(4), kind: 'noop', payload: new Uint8Array() }
  const entries = [entryAt(1), entryAt(2), { ...entryAt(3), payload: encodeRecord(own) }, noop]
  await b.commit(entries)
  a.feed.receive(gossip(4))
  c.isLocal = false
  c.feed.receive(gossip(4, entries))
  for (const node of [a, b, c]) {
    const pages = await Promise.all([{}, { withOwn: true }, { limit: 1 }].map(range => node.read(range)))
    t.same(pages, ['1,2 through 4', '1,2,3 through 4', '1 through 1'])
    t.equal(calls.splice(0).length, node === a ? 3 : 0)
  }
})

t.test('a head never decreases, and gossip counts only without a local replica', async t => {
  const { a, clock, calls } = setUp()
  let advances = 0
  a.feed.onAdvance(() => (advances += 1))
  for (const [what, step, ...expected] of [
    ['gossip', () => a.feed.receive(gossip(5)), 5, 1],
    ['late gossip', () => a.feed.receive(gossip(4)), 5, 1],
    ['an empty replica', () => (a.isLocal = true), 5, 1],
    ['gossip beside a replica', () => a.feed.receive(gossip(9, [entryAt(9)])), 5, 1],
    ['a commit', () => a.feed.committed(1, 6), 6, 2],
    ['the answer of a leader', () => a.feed.updateHead(1, 7), 7, 3],
    ['the loss of the replica', () => (a.isLocal = false), 9, 3],
  ]) {
    step()
    await clock.advance(0)
    t.same([a.feed.heads().get(1), advances], expected, what)
  }
  await t.rejects(a.read({ afterIndex: 8 }), { code: 'UNAVAILABLE' })
  t.same(calls, ['b', 'c'], 'entries are not cached beside a replica')
})

t.test('an expected position fetches the head and the known leader from one replica', async t => {
  const { a, b, c, clock, calls } = setUp()
  c.leader = 'c'
  for (const [at, node] of [b, c].entries()) {
    node.feed.committed(1, at + 1)
    a.feed.expect(new Map([[1, 99]]))
    await clock.advance(0)
    t.equal(a.feed.heads().get(1), at + 1)
    node.isDown = true
  }
  t.same([calls, a.learned], [['b', 'c'], ['c']])
})

t.test('a read that has waited for its replica leaves no timer and no listener', async t => {
  const { b, clock } = setUp()
  const [{ after }, leaving] = [clock, new AbortController()]
  const fired = []
  clock.after = (ms, action) => after(ms, () => action(fired.push(ms)))
  b.feed.updateHead(1, 1)
  const reading = b.read({}, leaving)
  await b.commit([entryAt(1)])
  await clock.advance(1000)
  t.same([await reading, fired, getEventListeners(leaving.signal, 'abort')], ['1 through 1', [], []])
  const turns = t.capture(clock, 'soon')
  b.feed.committed(1, 2)
  t.same(turns(), [], 'a commit without listeners schedules nothing')
})

t.test('the store learns how far its replica is committed', async t => {
  const { store, feed } = setUp().b
  const reported = []
  store.committed = (...position) => reported.push(position)
  feed.committed(1, 7)
  t.same(reported, [[1, 7]])
})

t.test('a failure is thrown unless it is transient or the reader has left', async t => {
  const [damage, reported] = [new Error('the page is damaged'), []]
  const fail = (error, signal = new AbortController().signal) =>
    unlessTransient(() => Promise.reject(error), { signal, onFailure: cause => reported.push(cause) })
  await t.rejects(fail(damage), damage)
  await fail(outage)
  await fail(damage, AbortSignal.abort())
  t.same(reported, [outage, damage])
})
