// A node is healthy only if it can commit, even while its heartbeats succeed.
import t from 'tap'
import { defineQuery } from '../../src/index.ts'
import { idIn, leaderOf, required, settle, startCluster } from '../support/steering.ts'
import { addOnce, leadersIn, onDatabase, start, termsIn, timeUntil, totalOf } from './database-world.ts'

const problemsAt = async (node): Promise<string> => (await node.status()).problems.join('\n')

for (const [statement, fault] of [
  ['commit', 'hang'],
  ['commit', 'fail'],
  ['read', 'fail'],
])
  t.test(
    `the only node whose ${statement}s ${fault} hands its partitions over, and gets them back`,
    onDatabase(async (t, world) => {
      const nodes = await startCluster(world, 2, { partitions: 2 })
      const leaders = leadersIn(world)
      const { peerId } = required(leaderOf(world, 1))
      const other = required(nodes.find(node => node.peerId !== peerId))
      const repair = world.database.intercept(({ node, name }) =>
        node === peerId && name === statement ? fault : undefined,
      )
      const sent = [1, 2].map(partition => addOnce(world, other, idIn(partition, 2), 'once'))
      const ms = await timeUntil(world, () => !leadersIn(world).includes(peerId), 'the takeover')
      t.ok(ms < 9000, `${ms} ms`)
      await Promise.all(sent)
      t.match(await problemsAt(other), /cannot commit to the database/)
      t.ok(other.readiness().isReady)
      const terms = termsIn(world)
      await world.advance(15_000)
      t.same(termsIn(world), terms, 'it gets nothing back while it is blocked')

      repair()
      await world.advance(12_000)
      await settle(world)
      t.same(leadersIn(world), leaders)
      t.equal(await totalOf(other, idIn(1, 2)), 1)
      t.equal(await problemsAt(other), '')
    }),
  )

t.test(
  'if no node can commit, even idle ones report it, no leader changes, and queries answer',
  onDatabase(async (t, world) => {
    const queries = [defineQuery({ name: 'q', init() {}, handle() {}, answer: { one: () => 1 } })]
    const nodes = await startCluster(world, 3, { partitions: 3, queries })
    const leaders = leadersIn(world)
    const lock = Promise.withResolvers()
    const moves = []
    world.database.intercept(({ name, args: [change] }) => {
      if (name === 'assign' && !change.leader.startsWith(leaders[change.partition])) moves.push(change)
      return name === 'commit' ? lock.promise : undefined
    })
    const sent = addOnce(world, required(nodes[0]), 'c', 'once')
    await world.advance(5000)
    for (const node of nodes) {
      t.match((await node.status()).database.problem, { message: /confirms heartbeats, but no commit/ })
      t.notOk(node.readiness().isReady)
    }
    await world.advance(35_000)
    for (const node of nodes) t.equal(await node.query('q', 'one', {}), 1)
    lock.resolve()
    const unlockedAt = world.clock.now()
    await sent
    t.ok(world.clock.now() - unlockedAt < 15_000, 'commands resume within 15 s')
    await world.advance(5000)
    t.same(moves, [])
    t.equal(await totalOf(required(nodes[0]), 'c'), 1)
    t.equal(await problemsAt(nodes[0]), '')
  }),
)

t.test(
  'a deployment and a scale-down report no problem',
  onDatabase(async (t, world) => {
    await startCluster(world, 3, { partitions: 4 })
    const problems = new Set()
    // Slow transfers let `status` see partitions without a leader.
    world.database.intercept(({ name }) => (name === 'assign' ? world.advance(300) : undefined))
    async function observe(): Promise<void> {
      for (let count = 0; count < 12; count += 1) {
        for (const node of world.nodes()) problems.add(await problemsAt(node))
        await world.advance(250)
      }
    }
    for (const number of [1, 2]) {
      await start(world, `new-${number}`)
      await observe()
      await world.stop(`node-${number}`)
      await observe()
    }
    await world.stop('node-3')
    for (let count = 0; count < 4; count += 1) await observe()
    t.same([...problems], [''])
  }),
)
