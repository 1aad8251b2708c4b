// An orderly stop leaves everything that was acknowledged in the archive, or logs what is missing.
import t from 'tap'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { copiedKeys, note, startCluster } from './customers.ts'
import { location, nodeNamed, pay, restoredEvents, startThree, withArchive, writerName } from './tills.ts'

const warnings = (world: World): string[] => world.logs.filter(line => / warn archive: /.test(line))

async function timedStop(world: World, name: string): Promise<number> {
  const startedAt = world.clock.now()
  await world.stop(name)
  return world.clock.now() - startedAt
}

t.test('a single node archives its last commands before it stops', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', withArchive)
    await world.advance(3000)
    await pay(node, 21)
    t.ok((await timedStop(world, 'a')) < 500)
    t.equal(await restoredEvents(world), 21)
    t.same(warnings(world), [])
  }),
)

for (const order of ['abc', 'bca', 'cab', 'cba'])
  t.test(`three nodes stop one after the other, in the order ${order}`, t =>
    onVirtualTime(t, async world => {
      await startThree(world)
      const [first = '', second = '', last = ''] = order
      for (const name of [first, second]) {
        await pay(nodeNamed(world, last), 10)
        await world.stop(name)
      }
      t.ok((await timedStop(world, last)) < 2000, 'the last node does not wait for a quorum')
      t.equal(await restoredEvents(world), 20)
      t.same(warnings(world), [])
    }),
  )

for (const [seed, skewMs] of [0, 0, 10, 30, 100, 300].entries())
  t.test(`three nodes stop within ${2 * skewMs} ms`, t =>
    onVirtualTime(
      t,
      async world => {
        const nodes = await startThree(world)
        for (const node of nodes) await pay(node, 7)
        const names = seed % 2 === 0 ? ['a', 'b', 'c'] : ['c', 'b', 'a']
        const durations = await Promise.all(
          names.map(async (name, index) => {
            await world.advance(index * skewMs)
            return await timedStop(world, name)
          }),
        )
        t.ok(Math.max(...durations) <= 7100, durations.join())
        t.equal(await restoredEvents(world), 21)
        t.same(warnings(world), [])
      },
      { seed: seed + 1 },
    ),
  )

t.test('the final copy includes the keys', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, ['a', 'b', 'c'])
    const { cluster } = await nodeNamed(world, 'a').status()
    await world.advance(30_000)
    for (const node of nodes) await note(node, `customer-of-${node.peerId}`)
    await Promise.all(['a', 'b', 'c'].map(world.stop))
    const { has } = await copiedKeys(world, cluster.id)
    t.same(
      ['a', 'b', 'c'].filter(name => !has(`customer-of-${name}`)),
      [],
    )
  }),
)

t.test(
  'a location that hangs does not delay the stop beyond its deadline, and the log names what is missing',
  t =>
    onVirtualTime(t, async world => {
      const node = await world.start('a', { ...withArchive, handlers: [], partitions: 1 })
      await node.archive.sync()
      world.bucket(location).fault = () => 'hang-forever'
      await pay(node, 20)
      t.ok((await timedStop(world, 'a')) <= 5010)
      t.match(warnings(world), [
        /the final copy failed: .*The archive lacks the entries \d+ to \d+ of partition 1\. Keep the data/,
      ])
      const [, first, last] = /entries (\d+) to (\d+)/.exec(warnings(world)[0] ?? '') ?? []
      t.equal(Number(last) - Number(first) + 1, 20)
    }),
)

t.test('the last node names what is missing after the writer and the quorum were lost', t =>
  onVirtualTime(t, async world => {
    const nodes = await startThree(world)
    const writer = await writerName(world)
    const [last, other] = nodes.filter(({ peerId }) => peerId !== writer)
    if (last === undefined || other === undefined) throw new Error('there are no followers')
    await world.advance(3000)
    await last.archive.sync()
    await pay(last, 5)
    await world.advance(100)
    for (const name of [writer, other.peerId]) world.kill(name)
    await world.stop(last.peerId)
    const { missing } = JSON.parse(/\{.*/.exec(warnings(world).at(-1) ?? '')?.[0] ?? '{}') as {
      missing: { first: number; last: number }[]
    }
    t.equal(
      missing.reduce((sum, { first, last }) => sum + last - first + 1, 0),
      5,
    )
    t.equal(await restoredEvents(world), 0)
  }),
)
