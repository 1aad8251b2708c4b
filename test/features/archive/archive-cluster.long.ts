// The leader of the controller writes the archive. Everything that was acknowledged before `completeUntil` is in it.
import t from 'tap'
import { parseToken } from '../../../src/core/history/token.ts'
import { add, leaderOf, required, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { restored } from './some-archive.ts'

const archive = 's3://archive'

t.test('the archive of three nodes under load stays complete, also when its writer is killed', t =>
  onVirtualTime(t, async world => {
    let nodes = await startCluster(world, 3, { archive, partitions: 4 }, { archiveEveryMs: 300 })
    const acknowledged: { readonly partition: number; readonly index: number }[] = []
    let isOver = false
    async function work(worker: number): Promise<void> {
      for (let count = 0; !isOver; count += 1) {
        const node = required(nodes[count % nodes.length])
        const outcome = await node.execute('counter', `k${worker}-${count % 10}`, add(1), {
          timeoutMs: 30_000,
        })
        if (outcome.type === 'accepted') acknowledged.push(outcome.position)
        await world.advance(50 * world.random())
      }
    }
    async function check(text: string): Promise<void> {
      const before = [...acknowledged]
      const beganMs = world.clock.wallTime()
      await world.until(
        async () => {
          const status = await leaderOf(world, 0)?.status({ own: true })
          return Date.parse(status?.archive?.completeUntil ?? '') > beganMs
        },
        'the archive has caught up',
        { everyMs: 100 },
      )
      const { token, events } = await restored(world.bucket(archive).open('reader', world.clock))
      const positions = parseToken(token)
      t.ok(before.length > 0 && events >= before.length, `${text}: ${events} events`)
      t.same(
        before.filter(({ partition, index }) => index > (positions.get(partition) ?? 0)),
        [],
      )
    }

    // A killed node never answers, so the workers call only the nodes that will survive.
    const writer = required(leaderOf(world, 0))
    nodes = nodes.filter(node => node !== writer)
    const load = Promise.all([1, 2, 3, 4].map(work))
    await world.until(() => acknowledged.length > 100, 'there is load')
    for (let round = 0; round < 10; round += 1) await check('all nodes are running')
    t.match(await writer.status({ own: true }), { archive: { isWriter: true } })
    world.kill(writer.peerId)
    await check('another node has taken over')
    isOver = true
    await load
    await check('at the end')
  }),
)
