// A rollout stops the next node as soon as a restarted one is ready, so a node that does not work must not be ready for a moment.
import t from 'tap'
import { required, startCluster, startMember } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

/** Cuts or heals the links of `name`, as a wrong secret and its correction do. */
function setLinks(world: World, name: string, change: 'cut' | 'heal'): void {
  for (const { peerId } of world.nodes()) if (peerId !== name) world.network[change](name, peerId)
}

/** Returns the distinct reasons of the next eight seconds, which outlast every grace period. Null means ready. */
async function reasonsOf(world: World, node): Promise<(string | null)[]> {
  const reasons = new Set<string | null>()
  for (let elapsedMs = 0; elapsedMs < 8000; elapsedMs += 20) {
    reasons.add(node.readiness().reason)
    await world.advance(20)
  }
  return [...reasons]
}

const untilReady = (world: World, node) =>
  world.until(
    () => node.readiness().isReady,
    () => `${node.peerId} is ready: ${node.readiness().reason}`,
  )

/** Returns the name of a ready member of a cluster with three full nodes. */
async function startReady(world: World, role: 'full' | 'query'): Promise<string> {
  const [first] = await startCluster(world, 3, { partitions: 2 })
  const node = role === 'full' ? required(first) : await startMember(world, 'reader', { role })
  await untilReady(world, node)
  await world.advance(1000)
  return node.peerId
}

const cutOffReasons = {
  raft: 'it cannot reach a quorum for most partitions',
  database: 'it has not reached another member yet',
}

for (const engine of ['raft', 'database'] as const) {
  for (const [role, end] of [
    ['full', 'stop'],
    ['full', 'kill'],
    ['query', 'stop'],
  ] as const)
    t.test(`after a ${end}, a ${role} node is not ready until it reaches a member (${engine})`, t =>
      onVirtualTime(
        t,
        async world => {
          const name = await startReady(world, role)
          await world[end](name)
          setLinks(world, name, 'cut')
          const node = await startMember(world, name, { role })
          const reasons = await reasonsOf(world, node)
          t.notOk(reasons.includes(null), reasons.join('; '))
          t.equal(node.readiness().reason, cutOffReasons[engine])
          setLinks(world, name, 'heal')
          await untilReady(world, node)
        },
        { engine },
      ),
    )

  t.test(`a single node is ready as soon as it has restarted (${engine})`, t =>
    onVirtualTime(
      t,
      async world => {
        await untilReady(world, await startMember(world, 'a'))
        await world.stop('a')
        t.same(await reasonsOf(world, await startMember(world, 'a')), [null])
      },
      { engine },
    ),
  )
}

for (const fault of ['hang', 'fail'] as const)
  t.test(`a restarted node whose commits ${fault} is not ready, although its heartbeats succeed`, t =>
    onVirtualTime(
      t,
      async world => {
        const name = await startReady(world, 'full')
        await world.stop(name)
        const repair = world.database.intercept(statement =>
          statement.node === name && statement.name === 'commit' ? fault : undefined,
        )
        const node = await startMember(world, name)
        t.same(await reasonsOf(world, node), [
          'it has not committed to the database yet',
          'it cannot commit to the database',
        ])
        repair()
        await untilReady(world, node)
      },
      { engine: 'database' },
    ),
  )

t.test('with a database, one node becomes ready after all have crashed', t =>
  onVirtualTime(
    t,
    async world => {
      const nodes = await startCluster(world, 3, { partitions: 2 })
      for (const { peerId } of nodes) world.kill(peerId)
      const node = await startMember(world, required(nodes[0]).peerId)
      await untilReady(world, node)
      t.same(await reasonsOf(world, node), [null])
    },
    { engine: 'database' },
  ),
)

t.test('with a database, the survivor of two nodes stays ready during its takeover', t =>
  onVirtualTime(
    t,
    async world => {
      const [survivor, other] = await startCluster(world, 2, { partitions: 2 })
      await untilReady(world, survivor)
      world.kill(required(other).peerId)
      t.same(await reasonsOf(world, survivor), [null])
    },
    { engine: 'database' },
  ),
)
