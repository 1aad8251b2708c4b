// An operator switches a running cluster to the ring, and back.
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { add, settle, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const onRaft = (t, test) => onVirtualTime(t, test, { engine: 'raft' })
const replicasOf = async (node): Promise<string[]> =>
  (await node.placement()).partitions
    .slice(1)
    .flatMap(({ id, wanted }) => wanted.map(peer => `${id} on ${peer}`))

t.test('a switch copies what it has announced, loses no command, and survives a restart', t =>
  onRaft(t, async world => {
    const [node] = await startCluster(world, 6, { partitions: 12 })
    const addToAll = () =>
      Promise.all(Array.from({ length: 24 }, (_, id) => node.execute(counter, `c-${id}`, add(1))))
    const [byHash, { copiesToSwitch }] = [await replicasOf(node), await node.placement()]

    t.match(await node.changeSettings({ placement: 'ring' }), { placement: 'ring', replicas: 3 })
    for (let round = 0; round < 10; round += 1) await Promise.all([addToAll(), world.advance(200)])
    await settle(world)
    const onRing = await replicasOf(node)
    t.equal(onRing.filter(one => !byHash.includes(one)).length, copiesToSwitch)

    world.kill('node-2')
    const restarted = await startMember(world, 'node-2')
    await settle(world)
    t.match(await restarted.placement(), {
      strategy: 'ring',
      nodes: Array(6).fill({ wantedLeads: 2, wantedReplicas: 6 }),
    })

    await node.changeSettings({ placement: 'hash' })
    await world.advance(1000)
    await settle(world)
    t.same(await replicasOf(node), byHash)
    t.match(await addToAll(), Array(24).fill({ sequence: 11 }))
  }),
)

t.test('the CLI says what a switch costs, and explains the result', async t => {
  const { start, cli, advance } = await createServedWorld(t)
  for (const name of ['data', 'b', 'c', 'd', 'e'])
    await start(name, { aggregates: [counter], partitions: 10 })
  await advance(10_000)
  t.match((await cli('settings')).out, /^placement +hash$/m)
  t.match((await cli('placement')).out, /A hash places.*\n.*placement=ring` would copy \d+ replicas/)
  t.match(await cli('settings placement=even'), { code: 2, err: /placement is "even"; allowed: hash, ring/ })
  t.match(await cli('settings placement=ring'), {
    code: 0,
    out: /^placement +ring$/m,
    err: /^warning: this copies \d+ of 30 replicas to other nodes, about \d+ MiB/,
  })
  await advance(10_000)
  t.match((await cli('placement')).out, 'neighbours on a ring')
  t.match((await cli('explain counter a')).out, 'placement=ring')
  t.match(await cli('settings placement=ring --json'), { code: 0, out: '"ring"', err: /^$/ })
})
