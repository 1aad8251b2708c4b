// Takeovers, transfers and releases, and what nodes do while the database or the mesh fails.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { defineQuery } from '../../src/index.ts'
import type { Append } from '../../src/log-engine/log-store.ts'
import { entryBytes } from '../../src/raft/entry-bytes.ts'
import { add, healAll, idIn, isolate, leaderOf, required, settle, startCluster } from '../support/steering.ts'
import {
  addOnce,
  isCommandCommit,
  leadersIn,
  membersAt,
  onDatabase,
  serves,
  start,
  termsIn,
  timeUntil,
  totalOf,
} from './database-world.ts'

const all = [0, 1, 2, 3]
const servesAll = (world, name: string): boolean => all.every(partition => serves(world, name, partition))

t.test(
  'one node of three takes everything within three seconds, but not before eight heartbeats',
  onDatabase(async (t, world) => {
    const [node] = await startCluster(world, 3, { partitions: 3 })
    world.kill('node-2')
    world.kill('node-3')
    const ms = await timeUntil(world, () => servesAll(world, 'node-1'), 'the takeover')
    t.ok(ms >= 1750 && ms <= 3000, `${ms} ms`)
    t.match(await required(node).execute('counter', 'c', add(1)), { type: 'accepted' })
  }),
)

t.test(
  'a stopping node transfers its partitions under load, and the last one releases them',
  onDatabase(async (t, world) => {
    const nodes = await startCluster(world, 2, { partitions: 1 })
    const leader = required(leaderOf(world, 1))
    const other = required(nodes.find(node => node !== leader))
    let slowestMs = 0
    const load = Array.from({ length: 4 }, async () => {
      for (let count = 0; count < 50; count += 1) {
        const startedAt = world.clock.now()
        await other.execute('counter', 'c', add(1))
        slowestMs = Math.max(slowestMs, world.clock.now() - startedAt)
      }
    })
    await world.advance(100)
    await world.stop(leader.peerId)
    await Promise.all(load)
    t.equal(await totalOf(other, 'c'), 200)
    t.ok(slowestMs < 250, `no command waited for a heartbeat: ${slowestMs} ms`)
    await world.stop(other.peerId)
    t.same(leadersIn(world), [null, null])
    t.same(
      [...world.database.tables.nodes.values()].map(({ report }) => report.phase),
      ['stopped', 'stopped'],
    )
  }),
)

for (const fault of ['fail', 'hang'] as const)
  t.test(
    `while all statements ${fault}, commands fail within their deadline, and afterwards the nodes resume`,
    onDatabase(async (t, world) => {
      const queries = [defineQuery({ name: 'q', init() {}, handle() {}, answer: { one: () => 1 } })]
      const nodes = await startCluster(world, 3, { partitions: 3, queries })
      const node = required(nodes[0])
      const restore = world.database.intercept(() => fault)
      await world.advance(2100)
      t.notOk(
        nodes.some(({ peerId }) => all.some(partition => serves(world, peerId, partition))),
        'all leaders have stepped down',
      )
      for (const partition of [1, 2, 3]) {
        const startedAt = world.clock.now()
        const sent = node.execute('counter', idIn(partition, 3), add(1), { timeoutMs: 3000 })
        await t.rejects(sent, { code: 'UNAVAILABLE', message: /store memory/ })
        t.ok(world.clock.now() - startedAt < 3010, 'apart from the rounding of timers')
      }
      t.match(node.parts.engine.database(), { problem: { kind: 'unreachable' } })
      t.equal(await node.query('q', 'one', {}), 1, 'queries answer during a short outage')

      await world.advance(120_000)
      const outdated = { code: 'UNAVAILABLE', message: /out of touch with the database/ }
      await t.rejects(node.query('q', 'one', {}), outdated)
      await t.rejects(node.queries.sql('q', 'select 1'), outdated)
      await t.rejects(node.watch('q', 'one', {})[Symbol.asyncIterator]().next(), outdated)
      t.throws(() => node.subscribe({ from: 'start' }), outdated)

      restore()
      await addOnce(world, node, 'c', 'after')
      await settle(world)
      t.same(membersAt(world, 'node-1'), ['node-1', 'node-2', 'node-3'], 'the outage has removed nobody')
      t.equal(node.parts.engine.database()?.problem, null)
      t.equal(await node.query('q', 'one', {}), 1)
    }),
  )

t.test(
  'a node that loses only the database forwards commands to the new leader',
  onDatabase(async (t, world) => {
    await startCluster(world, 2, { partitions: 1 })
    const old = required(leaderOf(world, 1))
    world.database.intercept(({ node }) => (node === old.peerId ? 'fail' : undefined))
    await addOnce(world, old, 'c', 'first')
    t.not(leadersIn(world)[1], old.peerId)
    t.equal(await totalOf(old, 'c'), 1)
  }),
)

t.test(
  'a permanent error is reported, causes one takeover, and ends when it is fixed',
  onDatabase(async (t, world) => {
    const node = await start(world, 'a', { partitions: 1 })
    const [, term = 0] = termsIn(world)
    const denied = new GlynError('EVENT_STORE_ERROR', 'permission denied for table log')
    const fix = world.database.intercept(({ name }) => (name === 'commit' ? denied : undefined))
    await t.rejects(node.execute('counter', 'c', add(1), { timeoutMs: 2000 }), {
      message: /permission denied/,
    })
    await world.advance(60_000)
    t.equal(termsIn(world)[1], term + 1)
    const { engine } = world.partsOf('a')
    t.match(engine.database(), { problem: { kind: 'refused', message: /permission denied/ } })
    t.equal(world.logs.filter(line => line.includes('refuses statements')).length, 1)
    fix()
    await node.execute('counter', 'c', add(1))
    t.equal(await totalOf(node, 'c'), 1)
    await world.advance(6000)
    t.equal(engine.database()?.problem, null)
  }),
)

t.test(
  'a node that reaches no member yields within five seconds, and gets its share back',
  onDatabase(async (t, world) => {
    await startCluster(world, 3, { partitions: 3 })
    const alone = required(leaderOf(world, 0))
    isolate(world, alone)
    const ms = await timeUntil(world, () => !leadersIn(world).includes(alone.peerId), 'it leads nothing')
    t.ok(ms <= 5000, `${ms} ms`)
    await world.advance(20_000)
    const terms = termsIn(world)
    await world.advance(90_000)
    t.same(termsIn(world), terms, 'the leaders stay')
    t.equal(membersAt(world, required(leaderOf(world, 0)).peerId).length, 3, 'it remains a member')
    healAll(world)
    await settle(world)
    t.ok(leadersIn(world).includes(alone.peerId))
  }),
)

t.test(
  "if no node reaches another, the controller's leader takes everything",
  onDatabase(async (t, world) => {
    const nodes = await startCluster(world, 3, { partitions: 3 })
    const leader = required(leaderOf(world, 0))
    for (const node of nodes) isolate(world, node)
    const ms = await timeUntil(world, () => servesAll(world, leader.peerId), 'it leads everything')
    t.ok(ms <= 5000, `${ms} ms`)
    const terms = termsIn(world)
    for (const partition of [1, 2, 3]) await leader.execute('counter', idIn(partition, 3), add(1))
    await world.advance(30_000)
    t.same(termsIn(world), terms)
  }),
)

for (const [what, write] of [
  ['hangs', () => new Promise<never>(() => {})],
  ['fails', () => Promise.reject(new GlynError('STORE_FULL', 'the disk is full'))],
] as const)
  t.test(
    `a leader whose disk ${what} loses its partition, and its last commit counts once`,
    onDatabase(async (t, world) => {
      const errors: Error[] = []
      let broken: string | undefined
      for (const name of ['node-1', 'node-2']) {
        const { store, keys } = world.diskOf(name)
        world.setDisk(name, {
          keys,
          store: { ...store, write: batch => (broken === name ? write() : store.write(batch)) },
        })
      }
      const nodes = await startCluster(world, 2, { partitions: 1, onFatal: error => errors.push(error) })
      const old = required(leaderOf(world, 1))
      const other = required(nodes.find(node => node !== old))
      broken = old.peerId
      await addOnce(world, other, 'c', 'first')
      t.equal(leadersIn(world)[1], other.peerId)
      t.equal(await totalOf(other, 'c'), 1)
      await world.advance(5000)
      t.match(errors, what === 'fails' ? [{ code: 'STORE_FULL' }] : { length: 0 })
      if (what === 'hangs') return
      const { problems } = await (await start(world, 'later')).status({ own: true })
      t.match(
        problems.join(),
        `(${old.peerId}) cannot be reached`,
        'a later member does not take it for a scale-down',
      )
    }),
  )

t.test(
  'a node has one commit in flight, which is bounded by bytes',
  onDatabase(async (t, world) => {
    const node = await start(world, 'a', { partitions: 3 })
    const sizes: number[] = []
    const first = Promise.withResolvers<void>()
    world.database.intercept(statement => {
      if (!isCommandCommit(statement)) return undefined
      const entries = (statement.args[1] as Append[]).flatMap(append => append.entries)
      return sizes.push(entries.reduce((sum, entry) => sum + entryBytes(entry), 0)) === 1
        ? first.promise
        : undefined
    })
    const sent = [node.execute('counter', 'first', add(1))]
    await world.advance(10)
    const group = required(world.partsOf('a').engine.group(1))
    const metadata = { text: 'x'.repeat(8000) }
    for (let count = 0; count < 600; count += 1)
      sent.push(node.execute('counter', `c${count}`, add(1), { metadata }))
    await world.advance(500)
    t.equal(sizes.length, 1)
    first.resolve()
    await Promise.all(sent)
    t.equal(sizes.length, 4)
    t.ok(Math.max(...sizes) < 2 * 1024 * 1024 + 9000)

    world.database.intercept(() => 'hang')
    const results = Array.from({ length: 6 }, () => group.propose(new Uint8Array(1024 * 1024)))
    t.match(results.slice(3, 5), [{ type: 'appended' }, { type: 'refused', reason: 'overloaded' }])
  }),
)

t.test(
  'after a failover that has lost a takeover, the cluster continues in a reused term',
  onDatabase(async (t, world) => {
    const nodes = await startCluster(world, 2, { partitions: 1 })
    const row = required(world.database.tables.partitions[1])
    const { term, leader } = row
    const refused = new GlynError('EVENT_STORE_ERROR', 'no noop is committed')
    const fix = world.database.intercept(({ name }) => (name === 'commit' ? refused : undefined))
    row.term += 5
    await world.advance(1000)
    Object.assign(row, { term, leader })
    fix()
    for (const node of nodes) await addOnce(world, node, 'c', node.peerId)
    t.equal(await totalOf(required(nodes[0]), 'c'), 2)
    t.ok(row.term < term + 5)
  }),
)
