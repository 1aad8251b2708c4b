// With one partition, readers follow the log, and keep every guarantee that closing rounds gave them.
import t from 'tap'
import { decodeJson, encodeJson } from '../../../src/core/json/json.ts'
import { defineQuery } from '../../../src/index.ts'
import { decodeRpcFrame } from '../../../src/mesh/rpc-frame.ts'
import { createClosingRounds } from '../../../src/pubsub/closing/closing-rounds.ts'
import { createMemberReports } from '../../../src/pubsub/closing/member-reports.ts'
import { decodeRaftFrame } from '../../../src/replication/raft-frame.ts'
import { createStampClock } from '../../../src/time/stamp-clock.ts'
import { counter } from '../../support/counter.ts'
import { add, healAll, isolate, leaderOf, nextLeader, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { stampsOf } from './closing-scene.ts'

const seen = defineQuery({
  name: 'seen',
  init: db => db.exec('create table seen (sequence integer)'),
  handle(_id, events, { db }) {
    for (const { sequence } of events) db.prepare('insert into seen values (?)').run(sequence)
  },
  answer: { all: db => db.prepare('select sequence from seen order by rowid').pluck().all() },
})
const linkMs = 0.5
const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1)
const write = node => node.execute(counter, 'c-1', add(1))
const read = (node, after?: string) => node.query('seen', 'all', {}, { after })

async function sequencesUntilNow(node) {
  const sequences = []
  for await (const { sequence } of node.subscribe({ from: 'start', until: 'now' })) sequences.push(sequence)
  return sequences
}

/** Three nodes whose frames are recorded. */
async function startScene(world) {
  const sent = { rounds: 0, raft: 0, requests: 0 }
  const spy = ports => ({
    async startMesh(request) {
      const mesh = await ports.startMesh(request)
      const send = (toPeer, channel, bytes) => {
        if (channel === 'rpc' && decodeRpcFrame(bytes).method?.startsWith('order.close')) sent.rounds += 1
        if (channel !== 'raft') return mesh.send(toPeer, channel, bytes)
        const { awaited } = decodeRaftFrame(bytes, { fromPeer: mesh.peerId, toPeer })
        sent.raft += 1
        if (awaited !== undefined) sent.requests += 1
        return mesh.send(toPeer, channel, bytes)
      }
      return { ...mesh, send }
    },
  })
  const start = (name: string, options = {}) =>
    startMember(world, name, { partitions: 1, queries: [seen], ...options }, undefined, spy)
  const nodes = [await start('a'), await start('b'), await start('c')]
  await settle(world)
  await world.advance(5000)
  Object.assign(sent, { rounds: 0, raft: 0, requests: 0 })
  const leader = leaderOf(world, 1)
  return { start, sent, nodes, leader, followers: nodes.filter(node => node !== leader) }
}

/** Returns how long each read of a write waited. The writes follow each other closely, so that commits would be delayed. */
async function readTimes(world, leader, reader, count: number) {
  world.network.setFate(() => linkMs)
  const times = []
  for (let number = 0; number < count; number += 1) {
    const { token } = await write(leader)
    const beganMs = world.clock.now()
    await read(reader, token)
    times.push(world.clock.now() - beganMs)
  }
  return times
}

const onRaft = (claim, body) =>
  t.test(claim, t => onVirtualTime(t, world => body(t, world), { engine: 'raft' }))

for (const engine of ['raft', 'database'] as const)
  t.test(`${engine}: queries and streams start no round, and entries keep their stamps`, t =>
    onVirtualTime(
      t,
      async world => {
        const { sent, nodes } = await startScene(world)
        for (const count of upTo(6)) {
          const { token } = await write(nodes[count % 3])
          t.same(await read(nodes[(count + 1) % 3], token), upTo(count))
          t.same(await sequencesUntilNow(nodes[(count + 1) % 3]), upTo(count))
        }
        t.equal(sent.rounds, 0)
        t.equal(stampsOf(world, 1).filter(Boolean).length, 6)
      },
      { engine },
    ),
  )

onRaft('a commit reaches a waiting reader on a follower at once', async (t, world) => {
  const { sent, leader, followers } = await startScene(world)
  const times = await readTimes(world, leader, followers[0], 20)
  t.ok(Math.max(...times) <= 3, times.join())
  t.ok(sent.raft <= 6 * 20, `${sent.raft} frames: the requests travel with the acknowledgements`)
})

onRaft('the first question under load asks for the commit that it waits for', async (t, world) => {
  const { sent, leader, followers } = await startScene(world)
  world.network.setFate(() => linkMs)
  for (const _ of upTo(10)) await write(leader)
  const [waitedMs] = await readTimes(world, leader, followers[0], 1)
  t.ok(waitedMs <= 3, `${waitedMs} ms`)
  t.equal(sent.requests, 1)
})

onRaft('without a reader, commits join other frames, also soon after a question', async (t, world) => {
  const { sent, leader, followers } = await startScene(world)
  await readTimes(world, leader, followers[0], 1)
  for (const _ of upTo(100)) await write(leader)
  t.equal(sent.requests, 8)
  t.ok(sent.raft < 4.3 * 100, `${sent.raft} frames`)
})

onRaft('the rounds of a member of 0.11.0 are answered', async (t, world) => {
  const { leader, followers } = await startScene(world)
  const { clock } = world
  const { feed, rpc, engine } = followers[0].parts
  const stamps = createStampClock(clock)
  const reports = createMemberReports({
    close: {
      async tryOn(peerId, request, options) {
        const answer = await rpc.request(peerId, 'order.close', encodeJson(request), options)
        return { failure: null, answer: decodeJson(answer) }
      },
    },
    fullMembers: () => new Set([leader.peerId, followers[1].peerId]),
    lastProposed: () => 0,
    quorumOf: engine.quorumOf,
    stamps,
    clock,
    onCommitted() {},
    onAnswer: () => older.review(),
  })
  const older = createClosingRounds({ feed, reports, stamps, clock, isAlone: () => false })
  for (const _ of upTo(3)) {
    const { position } = await write(leader)
    await world.advance(3000)
    stamps.observe(followers[0].parts.pubsub.closing.stamper.next())
    older.request()
    await world.advance(50)
    t.same([[...older.heads()], older.leftOut()], [[[1, position.index]], []])
  }
  older.stop()
})

onRaft('readers of a cut-off leader never see what an election discards', async (t, world) => {
  const { sent, nodes, leader } = await startScene(world)
  await read(leader, (await write(leader)).token)
  isolate(world, leader)
  const lost = leader.execute(counter, 'lost', add(1), { timeoutMs: 500 }).catch(error => error.code)
  const next = await nextLeader(world, 1, leader)
  const { token } = await write(next)
  t.same(await read(next, token), [1, 2])
  t.match(await lost, /UNAVAILABLE|OUTCOME_UNKNOWN/)
  t.same(await read(leader), [1])
  t.same(await sequencesUntilNow(leader), [1])
  await t.rejects(read(leader, 'now'), { code: 'UNAVAILABLE' })
  await t.rejects(read(leader, token), { code: 'QUERY_LAGGING' })

  healAll(world)
  for (const node of nodes) t.same(await read(node, token), [1, 2])
  const [before, after] = stampsOf(world, 1).filter(Boolean)
  t.ok(before < after, 'the new leader stamps higher')
  t.equal(sent.rounds, 0)
})

onRaft('until now includes the last write, also on a node that lags', async (t, world) => {
  const { start, leader } = await startScene(world)
  const q = await start('q', { role: 'query', queries: [] })
  await world.advance(5000)
  for (const count of [2, 4, 6]) {
    for (const _ of upTo(2)) await write(q)
    await write(leader)
    t.equal((await sequencesUntilNow(q)).length, count * 1.5)
  }
})

onRaft('a node that does not know the head fails, and follows the log once it does', async (t, world) => {
  const { start, sent, nodes, leader } = await startScene(world)
  await start('q', { role: 'query', queries: [] })
  await write(leader)
  for (const name of ['q', 'a', 'b', 'c']) world.kill(name)
  const q = await start('q', { role: 'query' })
  await t.rejects(sequencesUntilNow(q), { code: 'UNAVAILABLE', details: { partitions: [1] } })
  t.same((await q.status()).cluster.causalOrder.leftOut, [1])

  const [a] = await Promise.all(nodes.map(({ peerId }) => start(peerId)))
  await world.advance(30_000)
  t.same(await sequencesUntilNow(q), [1])
  t.same((await q.status()).cluster.causalOrder.leftOut, [])
  sent.rounds = 0
  t.same(await read(q, (await write(a)).token), [1, 2])
  t.equal(sent.rounds, 0)
})

onRaft(
  'a replica that starts without a quorum serves what it has, and follows the log later',
  async (t, world) => {
    const { start, nodes, leader } = await startScene(world)
    for (const _ of upTo(2)) await write(leader)
    await world.advance(1000)
    for (const { peerId } of nodes) await world.stop(peerId)
    const a = await start('a')
    t.same(await sequencesUntilNow(a), [1], 'the last commit index is stored only with the next entry')
    t.same((await a.status()).cluster.causalOrder.leftOut, [1])

    await Promise.all([start('b'), start('c')])
    await settle(world)
    t.same(await read(a, (await write(a)).token), upTo(3))
    t.same(await sequencesUntilNow(a), upTo(3))
    t.same((await a.status()).cluster.causalOrder.leftOut, [])
  },
)

onRaft('the last commit reaches the streams of all nodes, even if gossip is lost', async (t, world) => {
  const { start, nodes, leader } = await startScene(world)
  const readers = [...nodes, await start('q', { role: 'query' })]
  const streams = readers.map(node => node.subscribe({ from: 'start' })[Symbol.asyncIterator]())
  world.network.setFate(({ kind }) => (kind === 'gossip' ? 'lost' : linkMs))
  for (const sequence of upTo(3)) {
    const received = []
    for (const stream of streams) void stream.next().then(({ value }) => received.push(value?.sequence))
    await world.advance(3000)
    await write(leader)
    await world.advance(10)
    t.ok(received.length >= nodes.length, 'replicas do not depend on gossip')
    await world.advance(1000)
    t.same(received, Array(readers.length).fill(sequence))
  }
  for (const stream of streams) await stream.return()
})

onRaft("`after: 'now'` on a node without a replica does not wait for gossip", async (t, world) => {
  const { start, leader } = await startScene(world)
  const q = await start('q', { role: 'query' })
  await read(q, 'now')
  world.network.setFate(({ kind }) => (kind === 'gossip' ? 'lost' : linkMs))
  for (const count of upTo(3)) {
    await write(leader)
    const beganMs = world.clock.now()
    t.same(await read(q, 'now'), upTo(count))
    t.ok(world.clock.now() - beganMs <= 10, `${world.clock.now() - beganMs} ms`)
  }
})

onRaft('a follower that acknowledges after the quorum also gets the commit at once', async (t, world) => {
  const { leader, followers } = await startScene(world)
  const [far] = followers
  world.network.setFate(({ from, to }) => ([from, to].includes(far.peerId) ? 2 : 1))
  for (const _ of upTo(10)) {
    const { token } = await write(leader)
    const beganMs = world.clock.now()
    await read(far, token)
    t.ok(world.clock.now() - beganMs <= 4, `${world.clock.now() - beganMs} ms`)
  }
})

onRaft('a question on an idle follower asks for no commit', async (t, world) => {
  const { sent, leader, followers } = await startScene(world)
  await write(leader)
  await world.advance(100)
  t.same(await read(followers[0]), [1])
  await world.advance(100)
  t.equal(sent.requests, 0)
})
