// Clusters on slow links, with events that occupy a link for many election timeouts.
import t from 'tap'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { note } from '../sim/bandwidth-world.ts'
import { limitLink } from '../support/limit-link.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const oneMbit = 125_000
const bytes = 1_000_000
const notes = defineQuery({
  name: 'notes',
  init: db => db.exec('create table if not exists notes (n integer)'),
  handle: (_id, events, { db }) => void db.prepare('insert into notes values (?)').run(events.length),
  answer: { count: db => db.prepare('select total(n) from notes').pluck().get() },
})
const options = { aggregates: [note], partitions: 1 }
const raft = { engine: 'raft' }
const write = (node, size = bytes, timeoutMs = 60_000) =>
  node.execute('note', 'n', { type: 'Note', data: { bytes: size } }, { timeoutMs })

function limit(world, node, others, bytesPerSecond = oneMbit) {
  for (const other of others) {
    limitLink(world.network, node, other, bytesPerSecond)
    limitLink(world.network, other, node, bytesPerSecond)
  }
}

/** The share of the line's speed at which the action moves this many large events. */
async function efficiency(world, { events, bytesPerSecond = oneMbit }, action) {
  const startedAt = world.clock.now()
  await action()
  return (1000 * events * bytes) / bytesPerSecond / (world.clock.now() - startedAt)
}

async function startThree(world) {
  const nodes = {}
  for (const name of 'abc') nodes[name] = await world.start(name, options)
  await world.untilVoters(nodes.a, 3)
  await world.advance(20_000)
  return { nodes, ...world.partsOf('a').engine.leaderOf(1) }
}

t.test('with every link slow, large events are sent once, and cause no election', t =>
  onVirtualTime(
    t,
    async world => {
      const { nodes, leader, term } = await startThree(world)
      limit(world, 'a', 'bc')
      limit(world, 'b', 'c')
      const share = await efficiency(world, { events: 2 }, async () => {
        await write(nodes[leader])
        await write(nodes[leader])
      })
      t.ok(share > 0.9, `${share} of the line's speed`)
      t.same(world.partsOf(leader).engine.leaderOf(1), { leader, term })
      const { notes: noted } = await nodes[leader].status()
      t.match(JSON.stringify(noted), /the link from node \w to node \w is slow: data queues up at 1 Mbit/)
    },
    raft,
  ),
)

t.test('a large command for a leader behind a slow link is not resent until its deadline', t =>
  onVirtualTime(
    t,
    async world => {
      const { nodes, leader } = await startThree(world)
      const others = Object.keys(nodes).filter(name => name !== leader)
      limit(world, leader, others)
      const command = { type: 'Note', data: { bytes, padding: 'x'.repeat(900_000) } }
      await t.resolves(nodes[others[0]].execute('note', 'n', command, { timeoutMs: 40_000 }))
    },
    raft,
  ),
)

t.test('a follower that returns on a slow link gets each large event once', t =>
  onVirtualTime(
    t,
    async world => {
      const { nodes, leader } = await startThree(world)
      const [follower] = Object.keys(nodes).filter(name => name !== leader)
      const others = Object.keys(nodes).filter(name => name !== follower)
      for (const other of others) world.network.cut(follower, other)
      for (let count = 0; count < 3; count += 1) await write(nodes[leader])
      limit(world, follower, others)
      for (const other of others) world.network.heal(follower, other)
      const lastIndexOn = name => world.partsOf(name).engine.status(1).lastIndex
      const share = await efficiency(world, { events: 3 }, () =>
        world.until(() => lastIndexOn(follower) === lastIndexOn(leader), 'the follower has caught up'),
      )
      t.ok(share > 0.85, `${share} of the line's speed`)
    },
    raft,
  ),
)

t.test('a new replica copies large events in bulk over a slow link', t =>
  onVirtualTime(
    t,
    async world => {
      const tuning = { limits: { caughtUpEntriesMax: 3 } }
      const a = await world.start('a', options, tuning)
      for (const size of [bytes, bytes, ...Array(20).fill(1)]) await write(a, size)
      limit(world, 'a', 'b')
      await world.start('b', options, tuning)
      const isCopied = () => world.logs.some(line => /copied history in bulk.*"through":2\d/.test(line))
      await world.until(isCopied, 'the history is copied', { withinMs: 30_000 })
    },
    raft,
  ),
)

// At the lower speed, one event takes longer than a query waits for a read, and than it may stall.
for (const bytesPerSecond of [oneMbit, oneMbit / 10])
  t.test(`a query node catches up at ${bytesPerSecond} bytes per second, and status names the link`, t =>
    onVirtualTime(
      t,
      async world => {
        const a = await world.start('a', options)
        await write(a)
        await write(a)
        limit(world, 'a', 'q', bytesPerSecond)
        const q = await world.start('q', { ...options, role: 'query', queries: [notes] })
        const count = () => q.query('notes', 'count', {}, { timeoutMs: 600_000 })
        const catchingUp = await efficiency(world, { events: 2, bytesPerSecond }, async () => {
          await t.rejects(q.query('notes', 'count', {}, { timeoutMs: 7000 }), { code: 'QUERY_LAGGING' })
          const problem = (await q.status()).problemDetails.find(({ promise }) => promise === 'queries')
          t.match(problem, { what: /the link from node a to node q is slow/, todo: /bandwidth/ })
          t.match(JSON.stringify((await a.status()).notes), /the link from node a to node q is slow/)
          t.equal(await count(), 2)
        })
        t.ok(catchingUp > 0.85, `${catchingUp} of the line's speed`)
        const live = await efficiency(world, { events: 1, bytesPerSecond }, async () => {
          await write(a)
          await world.until(async () => (await count()) === 3, 'the event has arrived')
        })
        t.ok(live > 0.8, `a new event is fetched once: ${live} of the line's speed`)
        t.same(
          world.logs.filter(line => /stalled|cannot read|lost contact/.test(line)),
          [],
        )
      },
      raft,
    ),
  )
