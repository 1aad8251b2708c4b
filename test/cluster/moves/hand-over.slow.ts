// A node that stops gracefully first hands over its leaderships, so clients of other nodes notice nothing.
import t from 'tap'
import type { Accepted } from '../../../src/core/aggregate/outcome.ts'
import { type Log, silentLog } from '../../../src/core/log.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  leaderOf,
  logsAgree,
  type Member,
  membersOf,
  required,
  settle,
  startCluster,
  startMember,
} from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const partitions = 4
const counters = Array.from({ length: 12 }, (_, n) => `c${n}`)

t.test('no command fails during a rolling restart', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions })
    const failures: unknown[] = []
    const sums = new Map<string, number>()
    let slowestMs = 0
    let isOver = false
    let stopping: Member | undefined
    const clients = counters.map(async (id, client) => {
      for (let n = client; !isOver; n += 1) {
        const nodes = membersOf(world).filter(node => node !== stopping)
        const node = required(nodes[n % nodes.length])
        const startedAt = world.clock.now()
        try {
          const outcome = (await node.execute(counter, id, add(1), { timeoutMs: 60_000 })) as Accepted
          sums.set(id, outcome.sequence)
        } catch (error) {
          failures.push(error)
        }
        slowestMs = Math.max(slowestMs, world.clock.now() - startedAt)
        await world.advance(100)
      }
    })
    for (const name of ['node-1', 'node-2', 'node-3']) {
      const node = required(membersOf(world).find(({ peerId }) => peerId === name))
      const led = (): number =>
        node.parts.engine
          .partitions()
          .filter(partition => node.parts.engine.status(partition)?.role === 'leader').length
      stopping = node
      const { left } = await node.parts.reconciler.handOver({ timeoutMs: 60_000 })
      t.same([left, led()], [0, 0], `${name} leads nothing any more`)
      await world.stop(name)
      await startMember(world, name)
      stopping = undefined
      await settle(world)
    }
    isOver = true
    await Promise.all(clients)
    t.same(failures, [])
    t.comment(`the slowest command took ${Math.round(slowestMs)} ms`)
    for (const id of counters) {
      t.same(
        (await required(membersOf(world)[0]).loadAggregate(counter, id)).state,
        { total: sums.get(id) },
        id,
      )
    }
  }),
)

t.test('a stopping node gets no leadership back, even where it is the preferred leader', t =>
  onVirtualTime(t, async world => {
    const transfers: string[] = []
    const log: Log = {
      ...silentLog,
      debug({ to }, message) {
        if (/transferring leadership to the preferred node/.test(message)) transfers.push(String(to))
      },
    }
    await startCluster(world, 3, { partitions: 8, log })
    const node = required(leaderOf(world, 1))
    const led = (): readonly number[] =>
      node.parts.engine
        .partitions()
        .filter(partition => node.parts.engine.status(partition)?.role === 'leader')
    t.ok(led().includes(1))
    await node.parts.reconciler.handOver({ timeoutMs: 60_000 })
    transfers.length = 0
    // Without the hand-over, the others would transfer leaderships back within this time.
    await world.advance(10_000)
    t.notOk(transfers.includes(node.peerId), 'no leadership is transferred to it')
    await world.stop(node.peerId)
    await startMember(world, node.peerId)
    await settle(world)
    const back = required(membersOf(world).at(-1))
    t.equal(leaderOf(world, 1), back, 'after a restart, it leads again')
  }),
)

t.test('a single node has no successor, and its hand-over ends at once', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 1, { partitions })
    const node = required(membersOf(world)[0])
    const startedAt = world.clock.now()
    t.same(await node.parts.reconciler.handOver({ timeoutMs: 60_000 }), { led: 0, left: 0 })
    t.ok(world.clock.now() - startedAt < 100, 'long before its deadline')
    t.match(await node.execute(counter, 'a', add(1)), { type: 'accepted' }, 'it serves to its end')
  }),
)

t.test('a hand-over to unreachable voters ends at its deadline', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 1 })
    const leader = required(leaderOf(world, 1))
    for (const node of membersOf(world)) {
      if (node !== leader)
        for (const other of membersOf(world))
          if (other !== node) world.network.mute(node.peerId, other.peerId)
    }
    const startedAt = world.clock.now()
    await leader.parts.reconciler.handOver({ timeoutMs: 150 })
    t.ok(world.clock.now() - startedAt < 1000, 'it does not wait for its voters')
  }),
)

t.test('all replicas have the same log after a graceful restart', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 2 })
    for (const id of counters) await required(membersOf(world)[0]).execute(counter, id, add(1))
    const node = required(leaderOf(world, 1))
    await world.stop(node.peerId)
    for (const id of counters) await required(membersOf(world)[0]).execute(counter, id, add(1))
    await startMember(world, node.peerId)
    for (const partition of [0, 1, 2]) {
      await world.until(() => logsAgree(world, partition), `the logs of partition ${partition} agree`)
    }
    await settle(world)
    t.equal(membersOf(world).filter(each => each.parts.isLocal(1)).length, 3)
  }),
)
