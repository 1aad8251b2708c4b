// The engine of one node as a whole: its turns, its reports, and how it stops and fails.

import t from 'tap'
import { emptyClusterState } from '../../src/cluster/cluster-state.ts'
import { InvariantError } from '../../src/core/assert.ts'
import { decodeJson, encodeJson } from '../../src/core/json/json.ts'
import { createLogEngine } from '../../src/log-engine/log-engine.ts'
import { decodeRecord } from '../../src/store/record-codec.ts'
import { createChain } from '../store/entries.ts'
import { noStamps } from '../support/no-stamps.ts'
import { memoryScene, nodeOf, reportOf } from './memory-scene.ts'
import { other, outage, refusal, self } from './scripted-context.ts'

/** Node a leads both partitions, unless `prepare` prevents that. Node b only sends heartbeats. */
async function withEngine(prepare = _scene => {}) {
  const scene = memoryScene()
  const { tables, clock } = scene
  const { cluster } = await scene.open()
  const seen = { fatal: [], storeFailed: [], nodes: [], announced: [], serverChanges: [] }
  const state = {
    ...emptyClusterState,
    nodes: new Map([['a', nodeOf('a')]]),
    wanted: new Map([[1, { voters: [self] }]]),
  }
  const controller = { state: () => state, isLeader: () => false, async submit() {} }
  const peer = reportOf('b')
  const chain = createChain()
  let receive: (from: string, body: Uint8Array) => unknown
  scene.before.heartbeat = () =>
    tables.nodes.set(other, { id: other, counter: clock.now(), report: { ...peer } })
  const engine = createLogEngine({
    ...scene.ports,
    stamps: noStamps,
    nodesAtStart: [],
    onAppended() {},
    settings: cluster.settings,
    mesh: { peerId: 'a', isConnected: () => true },
    rpc: {
      serve(_method, handler) {
        receive = handler
      },
      request: async (_peer, _method, body) => seen.announced.push(...decodeJson(body).rows),
    },
    controller: () => controller,
    record: () => nodeOf('a'),
    markServerChange: () => decodeRecord(chain.command('marker').payload),
    maySpeak: peerId => peerId === 'b',
    nameOf: String,
    listenerOf: () => ({ roleChanged() {}, read() {}, committed() {} }),
    onNodes: nodes => seen.nodes.push(nodes.map(({ peerId }) => peerId).join()),
    onServerChanged: () => seen.serverChanges.push(engine.isServerUnconfirmed()),
    onFatal: error => seen.fatal.push(error),
    onStoreFailed: error => seen.storeFailed.push(error),
  })
  prepare(scene)
  engine.start()
  await clock.advance(300)
  scene.calls.length = 0
  return {
    ...scene,
    engine,
    seen,
    peer,
    controller,
    row: tables.partitions[1],
    report: () => tables.nodes.get(self).report,
    leaders: () => tables.partitions.map(({ leader }) => leader),
    announce: (from, clusterId, partition) =>
      receive(from, encodeJson({ clusterId, rows: [[partition, 9, other, 0, '']] })),
    propose() {
      engine.group(1).propose(chain.command('ann').payload)
      engine.touch(1)
    },
  }
}

const follow = ({ tables }) => Object.assign(tables.partitions[1], { leader: other })

t.test('a new leader commits nothing until its cache has the entries of earlier leaders', async t => {
  let release: () => void
  const { engine, clock, row, report } = await withEngine(({ extend, hold }) => {
    extend(2)
    release = hold('read')
  })
  t.ok(engine.isCurrent())
  t.same([row.leader, row.log.length, report().lag], [self, 3, { 1: 2 }])
  engine.touch(9)
  release()
  await clock.advance(250)
  t.has(engine.status(1), { canServe: true, commitIndex: 4 })
  t.strictSame(report(), reportOf('a'))
})

t.test('a transfer waits for the commit in flight and for its write, and both are announced', async t => {
  const { engine, clock, row, hold, propose, seen } = await withEngine()
  const releases = [hold('commit'), hold('write')]
  propose()
  t.ok(engine.group(1).transferLeadership(other))
  for (const release of releases) {
    await clock.advance(10)
    engine.touch(1)
    await clock.advance(10)
    t.equal(row.leader, self)
    release()
  }
  await clock.advance(10)
  t.same(engine.leaderOf(1), { leader: 'b', term: 3 })
  t.match(seen.announced.slice(-2), [
    [1, 2, self, 3, String],
    [1, 3, other, 3, String],
  ])
})

t.test('a snapshot is written at once, or together with the commit in flight', async t => {
  const { engine, clock, hold, propose, argsOf } = await withEngine()
  const snapshot = { aggregate: { type: 'bank_account', id: 'ann' }, sequence: 1, version: 1, state: '{}' }
  const release = hold('commit')
  propose()
  for (const step of [() => engine.writeSnapshot(snapshot), release, () => engine.writeSnapshot(snapshot)]) {
    step()
    await clock.advance(0)
  }
  t.same(
    argsOf('write').map(([batch]) => `${batch.partitions.length}+${batch.snapshots.length}`),
    ['1+1', '0+1'],
  )
})

t.test("only a member's announcement for this cluster changes a role, and thereby the revision", async t => {
  const { engine, announce, seen } = await withEngine()
  const revision = engine.revision()
  announce('stranger', 'c', 1)
  announce('b', 'd', 1)
  announce('b', 'c', 9)
  t.same([engine.leaderOf(1).leader, engine.revision(), seen.fatal], ['a', revision, []])
  announce('b', 'c', 1)
  t.has(engine.history(1).at(-1), { leader: 'b', term: 9, reason: `following ${other}` })
  t.ok(engine.revision() > revision)
})

t.test('announcements count only after the first heartbeat', async t => {
  const { engine, announce } = await withEngine(({ hold }) => hold('heartbeat'))
  announce('b', 'c', 1)
  t.equal(engine.leaderOf(1).leader, null)
})

t.test('the mesh learns of the other live nodes whenever they change', async t => {
  const { clock, peer, seen } = await withEngine()
  for (const change of [{ node: nodeOf('b', { addresses: ['new'] }) }, { phase: 'stopped' }]) {
    Object.assign(peer, change)
    await clock.advance(500)
  }
  t.same(seen.nodes, ['b', 'b', ''])
})

for (const [what, disturb, expected] of [
  ['works', () => {}, {}],
  ['waits for its disk', ({ hold }) => hold('write'), { phase: 'stalled', lag: { 1: 1 } }],
  ['alone cannot commit', ({ hold }) => hold('commit'), { phase: 'stalled', isBlocked: true }],
  [
    'cannot read',
    ({ fail }) => fail('read', refusal),
    { phase: 'stalled', isBlocked: true, lag: { 1: 1 }, refusal: refusal.message },
  ],
  [
    'is blocked like all others',
    ({ hold, peer }) => hold('commit') && Object.assign(peer, { isBlocked: true }),
    { isBlocked: true },
  ],
])
  t.test(`a node that ${what} says so in its heartbeats`, async t => {
    const scene = await withEngine(follow)
    disturb(scene)
    scene.extend(1)
    await scene.clock.advance(10_000)
    t.strictSame(scene.report(), reportOf('a', expected))
  })

for (const [what, name, isAffected = () => true] of [
  ['takeovers', 'assign'],
  ['reads', 'read'],
  ['commits', 'commit'],
  ['commits in one partition', 'commit', (_leader, appends) => appends.some(one => one.partition === 1)],
])
  t.test(`a node whose ${what} fail reports the error until they work again`, async t => {
    const { engine, clock, before } = await withEngine(({ before, extend }) => {
      extend(1)
      before[name] = (...args) => isAffected(...args) && Promise.reject(outage)
    })
    await clock.advance(5000)
    t.has(engine.database().problem, { kind: 'unreachable', message: outage.message })
    before[name] = undefined
    await clock.advance(1000)
    t.same([engine.database().problem, engine.status(1).canServe], [null, true])
  })

for (const [kind, disturb] of Object.entries({
  halted: ({ database }) => database.halt('c', outage.message),
  unreachable: ({ fail }) => fail('heartbeat', outage),
}))
  t.test(`a node leads nothing while the database is ${kind}, and can still stop`, async t => {
    const scene = await withEngine(follow)
    const { engine, clock, calls } = scene
    await disturb(scene)
    await clock.advance(3000)
    t.has(engine.database().problem, { kind, message: outage.message })
    t.same([engine.leaderOf(0).leader, engine.leaderOf(1).leader, scene.argsOf('assign')], [null, null, []])
    await Promise.all([engine.stop(), clock.advance(10)])
    calls.length = 0
    await clock.advance(3000)
    t.same(calls, [])
  })

t.test('a leader on an unconfirmed server first marks the data partition', async t => {
  const { tables, clock, seen } = await withEngine(({ tables }) =>
    Object.assign(tables, { currentServer: 'new' }),
  )
  t.same(
    tables.partitions.map(({ log }) => log.map(({ kind }) => kind).join()),
    ['config,noop', 'config,command,noop'],
  )
  t.same([tables.recordedServer, seen.serverChanges], ['memory/1', [true]])
  tables.recordedServer = 'new'
  await clock.advance(500)
  t.same(seen.serverChanges, [true, false])
})

for (const name of ['commit', 'write', 'assign', 'heartbeat'])
  for (const [delayMs, stopMs] of [
    [500, 500],
    [5000, 1000],
  ])
    t.test(`a stop waits ${stopMs} ms for a call of ${name} that takes ${delayMs} ms`, async t => {
      const { engine, clock, hold, propose, leaders, report, row } = await withEngine()
      const startedAt = clock.now()
      clock.after(delayMs, hold(name))
      propose()
      const stopping = engine.stop().then(() => clock.now() - startedAt)
      t.equal(engine.stop(), engine.stop())
      await clock.advance(6000)
      t.equal(Math.floor((await stopping) / 10) * 10, stopMs)
      t.same([leaders(), report().phase], [[null, null], 'stopped'])
      t.equal(row.log.at(-1).kind, name === 'commit' && delayMs > stopMs ? 'noop' : 'command')
    })

t.test('a read that returns after the stop is not written to the cache', async t => {
  const { engine, clock, hold, extend, argsOf } = await withEngine(follow)
  clock.after(1000, hold('read'))
  extend(1)
  await clock.advance(250)
  await Promise.all([engine.stop(), clock.advance(2000)])
  t.same([argsOf('read').length, argsOf('write')], [1, []])
})

t.test('a takeover that reveals a lost entry halts the cluster', async t => {
  const { clock, row, before, extend, seen } = await withEngine(follow)
  extend(1)
  row.leader = null
  before.assign = () => row.log.pop()
  await clock.advance(250)
  t.match(seen.fatal, [{ code: 'HISTORY_TRUNCATED' }])
})

t.test('a node whose cache cannot be written releases its partitions, and reports why it stops', async t => {
  const { engine, clock, fail, propose, leaders, report, seen } = await withEngine()
  fail('write', refusal)
  propose()
  await clock.advance(500)
  t.same([leaders(), seen.storeFailed, seen.fatal], [[null, null], [refusal], []])
  t.has(report(), { phase: 'stopping', hasFailed: true })
  await Promise.all([engine.stop(), clock.advance(10)])
  t.has(report(), { phase: 'stopped', hasFailed: true })
})

for (const [what, disturb, error] of [
  [
    'a violated invariant',
    ({ fail }) => fail('write', new InvariantError('bug')),
    { name: 'InvariantError' },
  ],
  ['a thrown string', ({ fail }) => fail('write', 'bug'), { message: 'bug' }],
  [
    'an adoption',
    ({ tables }) => Object.assign(tables.cluster.settings, { clusterId: 'd' }),
    { code: 'CLUSTER_MISMATCH' },
  ],
  ['a missing row', ({ tables }) => tables.partitions.pop(), { message: /no row for partition 1/ }],
])
  t.test(`${what} is fatal, and the engine calls nothing afterwards`, async t => {
    const scene = await withEngine()
    const { engine, clock, seen, calls } = scene
    disturb(scene)
    scene.propose()
    await clock.advance(250)
    calls.length = 0
    scene.propose()
    await engine.stop()
    await clock.advance(3000)
    t.match(seen.fatal, [error])
    t.same([seen.fatal.length, seen.storeFailed, calls], [1, [], []])
  })

for (const [what, added] of Object.entries({ heartbeat: 0, read: 2 }))
  t.test(`a node whose ${what} reveals a lost entry steps down before the halt is recorded`, async t => {
    const { engine, clock, row, extend, hold, seen } = await withEngine(follow)
    extend(1)
    await clock.advance(250)
    const release = hold('halt')
    row.log.pop()
    extend(added, chain => chain.command('bob'))
    await clock.advance(250)
    t.same([engine.status(0).role, seen.fatal], ['follower', []])
    release()
    await clock.advance(0)
    t.match(seen.fatal, [{ code: 'HISTORY_TRUNCATED' }])
  })

t.test('a node stops if another process keeps sending heartbeats with its identity', async t => {
  const { tables, clock, seen } = await withEngine()
  for (const [beats, codes] of [
    [120, []],
    [1, ['IDENTITY_MISMATCH']],
  ]) {
    tables.nodes.get(self).counter += beats
    await clock.advance(500)
    t.same(
      seen.fatal.map(({ code }) => code),
      codes,
    )
  }
})
