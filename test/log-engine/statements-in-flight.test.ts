// What happens to a partition while one of its statements or writes is in flight.
import t from 'tap'
import { createCacheWriter } from '../../src/log-engine/cache-writer.ts'
import { createCommitter } from '../../src/log-engine/committer.ts'
import { createFollower } from '../../src/log-engine/follower.ts'
import { createLeaderNotes } from '../../src/log-engine/leader-notes.ts'
import { createLeadership } from '../../src/log-engine/leadership.ts'
import { createChain } from '../store/entries.ts'
import { empty, lead, other, outage, refusal, scriptedContext, self } from './scripted-context.ts'

function withCommitter(partitions = 1) {
  const scene = scriptedContext(partitions)
  const cached = []
  const cache = { append: (_group, entries) => cached.push(...entries), flush() {} }
  const committer = createCommitter(scene.context, { cache, onCommitted() {} })
  function flush(group = scene.group) {
    committer.add(group)
    committer.flush()
  }
  for (const group of scene.groups) lead(group)
  return { ...scene, committer, cached, flush }
}

t.test('commits are sent one at a time, are bounded by bytes, and starve no partition', async t => {
  const { committer, groups, calls, end, flush } = withCommitter(2)
  const sent = () =>
    calls.map(({ args }) => args[1].map(one => `${one.partition}:${one.entries.length}`).join())
  flush()
  t.same(sent(), [], 'nothing is sent without work')
  committer.probe()
  for (let count = 0; count < 3; count += 1) groups[0].enqueue('command', [new Uint8Array(2 ** 21)])
  groups[1].enqueue('command', [new Uint8Array(1)])
  for (const group of groups) flush(group)
  committer.probe()
  t.same(sent(), [''])
  await end(new Set())
  t.same(groups.map(committer.isCommitting), [true, false])
  for (const expected of ['0:1', '0:1,1:1', '0:1']) {
    t.same(sent(), [expected])
    await end(new Set([0, 1]))
  }
  t.ok(committer.isIdle())
})

for (const [what, result] of Object.entries({
  succeeds: new Set([0]),
  'is fenced': new Set(),
  fails: outage,
}))
  t.test(`a commit that ${what} after its leadership has ended does not affect the next one`, async t => {
    const { group, flush, end, cached, reads } = withCommitter()
    group.enqueue('command', [new Uint8Array(1)])
    group.reads.push(7)
    flush()
    group.reads.push(8)
    lead(group)
    await end(result)
    t.same([group.phase, group.confirmed.index, cached], ['serving', 0, []])
    t.same(
      reads,
      [8, 7].map(context => ({ context, index: null })),
    )
  })

t.test('only a refused noop is repeated, after a second, and only in its own term', async t => {
  const { group, flush, end, clock, scheduled, health } = withCommitter()
  function takeOver() {
    group.fill(group.term + 1, empty)
    group.start(undefined)
    flush()
  }
  group.enqueue('command', [new Uint8Array(1)])
  flush()
  await end(refusal)
  t.same([group.phase, health.refusal(), scheduled], ['following', refusal.message, [0]])
  takeOver()
  await end(outage)
  t.equal(group.phase, 'following')
  takeOver()
  await end(refusal)
  await clock.advance(999)
  t.same(group.queue, [])
  scheduled.length = 0
  await clock.advance(1)
  t.same([group.queue.length, scheduled], [1, [0]])
  flush()
  await end(refusal)
  lead(group)
  await clock.advance(1000)
  t.same(group.queue, [])
})

t.test('a leader steps down if its note is fenced or may still arrive', async t => {
  const { context, group, end, health } = scriptedContext()
  const notes = createLeaderNotes(context)
  t.same([await notes.save(0, 'note'), await notes.save(9, 'note')], [false, false])
  for (const [result, phase, hasNewTerm] of [
    [true, 'serving'],
    [false, 'following'],
    [outage, 'following'],
    [refusal, 'serving'],
    [outage, 'serving', true],
  ]) {
    lead(group)
    const saving = notes.save(0, 'note').catch(error => error)
    if (hasNewTerm) lead(group)
    await end(result)
    t.equal(await saving, result)
    t.equal(group.phase, phase)
  }
  t.equal(health.refusal(), refusal.message)
})

function withFollower() {
  const scene = scriptedContext()
  const { context, group, call } = scene
  const chain = createChain()
  for (let count = 0; count < 3; count += 1) chain.command('ann')
  const failures = []
  const store = { recover: () => [], write: call('write') }
  const cache = createCacheWriter(context, { store, onFailed: error => failures.push(error) })
  const follower = createFollower(context, { cache })
  group.confirmed = chain.entries.at(-1)
  /** Returns the names of the calls in flight. */
  function turn() {
    follower.add(group)
    follower.flush()
    cache.flush()
    return scene.calls.map(({ name }) => name)
  }
  return { ...scene, cache, turn, failures, entries: chain.entries }
}

t.test('a follower reads the next page only after the cache has the last one', async t => {
  const { turn, end, entries, calls } = withFollower()
  for (const page of [entries.slice(0, 1), entries.slice(1)]) {
    t.same([turn(), turn()], [['read'], ['read']])
    await end(new Map([[0, page]]))
    t.same([calls.length, turn()], [1, ['write']], 'the write does not wait for a turn')
    await end()
  }
  t.same(turn(), [])
})

for (const [what, result, pauseMs] of [
  ['an outage', outage, 250],
  ['a refusal', refusal, 1000],
  ['missing entries', new Map(), 1000],
])
  t.test(`a follower pauses for ${pauseMs} ms after ${what}`, async t => {
    const { turn, end, clock, scheduled, health } = withFollower()
    turn()
    await end(result)
    t.equal(health.refusal() === undefined, result === outage)
    await clock.advance(pauseMs - 1)
    t.same(turn(), [])
    await clock.advance(1)
    t.same([scheduled, turn()], [[0], ['read']])
  })

t.test('the cache has one write in flight, and none after a failure', async t => {
  const { cache, group, entries, calls, end, clock, commits, failures } = withFollower()
  function write(entry) {
    cache.append(group, [entry])
    cache.flush()
  }
  await clock.advance(500)
  t.equal(cache.waitedMs(), 0)
  cache.addSnapshot({})
  write(entries[0])
  write(entries[1])
  await clock.advance(70)
  t.same([calls.length, cache.waitedMs(), cache.isIdle(), commits], [1, 70, false, []])
  await end()
  t.same(calls[0].args[0].snapshots, [], 'a snapshot is written once')
  await end(refusal)
  write(entries[2])
  t.same([calls, failures, cache.isIdle(), commits], [[], [refusal], true, [{ from: 1, to: 1 }]])
})

const rowOf = (term, leader, partition = 0) => ({ partition, term, leader, end: empty })

function withLeadership(partitions = 1) {
  const scene = scriptedContext(partitions)
  const leadership = createLeadership(scene.context, {
    liveness: { mayLead: () => true, isAlive: () => true },
    configurationOf: () => ({ voters: [self] }),
    stateOf: () => 'active',
    onAssigned() {},
  })
  function learn(term, leader) {
    for (const group of scene.groups)
      leadership.learn(group, rowOf(term, leader, group.partition), 'heartbeat')
  }
  return { ...scene, leadership, learn, requested: () => scene.calls.map(({ args }) => args[0].leader) }
}

for (const [reason, cancel] of Object.entries({
  'another node has won': ({ learn }) => learn(2, other),
  'the node steps down': ({ leadership }) => leadership.stepDown('test'),
  'the node resigns': ({ leadership }) => leadership.resign('test'),
}))
  t.test(`four takeovers run at once, and the waiting ones are dropped if ${reason}`, async t => {
    const scene = withLeadership(6)
    const partitions = () => scene.calls.map(({ args }) => args[0].partition)
    scene.learn(1, null)
    scene.learn(1, null)
    await scene.end(outage)
    t.same(partitions(), [1, 2, 3, 4])
    cancel(scene)
    await scene.end(undefined)
    t.same(partitions(), [2, 3, 4])
  })

t.test('a refused takeover is not repeated for a second', async t => {
  const { learn, end, clock, requested, health } = withLeadership()
  for (const error of [outage, refusal]) {
    learn(1, null)
    await end(error)
  }
  t.equal(health.refusal(), refusal.message)
  await clock.advance(999)
  learn(1, null)
  t.same(requested(), [])
  await clock.advance(1)
  learn(1, null)
  t.same(requested(), [self])
})

for (const [reason, interfere, next] of [
  ['the node has resigned', ({ leadership }) => leadership.resign('test'), [null]],
  ['the database was lost', ({ health }) => health.lost(), []],
  ['a later term is known', ({ learn }) => learn(3, other), []],
])
  t.test(`a takeover that succeeds after ${reason} starts no leadership`, async t => {
    const scene = withLeadership()
    scene.learn(1, null)
    interfere(scene)
    await scene.end(rowOf(2, self))
    t.same([scene.group.phase, scene.requested()], ['following', next])
  })

t.test('a node that resigns releases only the rows that still name it', async t => {
  const { leadership, learn, groups, end, calls } = withLeadership(2)
  learn(1, null)
  for (const partition of [0, 1]) await end(rowOf(2, self, partition))
  leadership.learn(groups[0], rowOf(3, other), 'announcement')
  leadership.resign('test')
  t.same(
    calls.map(({ args }) => args[0]),
    [{ clusterId: 'c', partition: 1, term: 2, leader: null }],
  )
  t.equal(groups[1].phase, 'following')
})

t.test('a node that resigns also releases a row that it could not take over yet', async t => {
  const { leadership, learn, end, requested } = withLeadership()
  learn(1, self)
  await end(outage)
  leadership.resign('test')
  t.same(requested(), [null])
})

t.test('a leader whose transfer fails or is fenced steps down', async t => {
  const { leadership, group, end } = withLeadership()
  for (const result of [outage, undefined]) {
    lead(group)
    group.transfer(other)
    leadership.handOver(group)
    await end(result)
    t.same([group.phase, group.successor, leadership.isIdle()], ['following', null, true])
  }
})

t.test("a write frees the leader's budget, and stays in memory only if it is small", async t => {
  const { cache, group, end, scheduled } = withFollower()
  lead(group)
  for (const bytes of [1, 2 ** 18]) {
    group.enqueue('command', [new Uint8Array(bytes)])
    group.confirmed = group.proposed
    cache.append(group, group.queue.pop())
    cache.flush()
    await end()
    t.same([group.pendingBytes, group.recent.length, scheduled], [0, bytes === 1 ? 1 : 0, []])
  }
})

t.test('a follower notifies its listener once of each change of the row, with the reason', async t => {
  const { group, learn } = withLeadership()
  const reasons = []
  group.listener.roleChanged = ({ reason }) => reasons.push(reason)
  for (const term of [1, 1, 2, 1]) learn(term, other)
  learn(3, null)
  learn(4, self)
  t.same(reasons, [
    'following b/1',
    'following b/1',
    'the partition was released',
    'the database names this node',
  ])
})
