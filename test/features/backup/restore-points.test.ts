// A restore point briefly closes all partitions. These tests show which commands wait meanwhile, and when it fails.

import t from 'tap'
import { createMemberCalls } from '../../../src/cluster/member-calls.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createRestorePoints } from '../../../src/features/backup/restore-points.ts'
import { counter } from '../../support/counter.ts'
import { add, leaderOf, membersOf, required, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const aggregate = { type: 'counter', id: 'a' }
const { signal } = new AbortController()

t.test('any node makes a restore point of all partitions that includes all acknowledged commands', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 4 })
    for (const node of membersOf(world)) {
      const { parts } = node
      for (let n = 0; n < 10; n += 1) await node.execute(counter, `k${n}`, add(1))
      const partitions = parts.dataPartitions()
      const heads = await Promise.all(partitions.map(id => parts.logCopy.head(id, signal)))
      const point = await parts.restorePoints.make(partitions, signal)
      t.match(point, { type: 'made', closedMs: Number })
      if (point.type !== 'made') return
      t.strictSame([...point.positions.keys()], partitions)
      t.strictSame([...point.positions.values()], heads)
    }
  }),
)

t.test('a closed partition accepts commands from clients and holds back those from nodes', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 1)
    const partition = required(membersOf(world)[0]).parts.partitionOf(aggregate)
    const { host } = required(leaderOf(world, partition)).parts
    const send = (commandId: string) =>
      host.execute(partition, { aggregate, command: add(1), commandId, metadata: {} })
    const closed = host.close(partition)
    await closed.settled()
    const before = closed.index()
    let isAnswered = false
    const own = send('glyn:out/payment/1.0/x').then(outcome => {
      isAnswered = true
      return outcome
    })
    for (const commandId of ['person', 'glyn:past/record'])
      t.match(await send(commandId), { type: 'accepted' })
    await closed.confirm()
    t.equal(closed.index(), before + 2)
    t.notOk(isAnswered)
    t.throws(() => host.close(partition), { code: 'UNAVAILABLE' }, 'two restore points do not mix')
    closed.open()
    t.match(await own, { type: 'accepted', sequence: 3, replayed: false })
    t.throws(() => closed.index(), { code: 'UNAVAILABLE' }, 'it did not stay closed')
  }),
)

t.test('a leader that steps down reopens its partition and rejects the waiting commands', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 4 })
    const partition = required(membersOf(world)[0]).parts.partitionOf(aggregate)
    const { host, engine } = required(leaderOf(world, partition)).parts
    const closed = host.close(partition)
    const waiting = host.execute(partition, { aggregate, command: add(1), commandId: 'glyn:x', metadata: {} })
    const other = engine.status(partition)?.configuration.voters.find(id => id !== engine.id) ?? ''
    engine.group(partition)?.transferLeadership(other)
    engine.touch(partition)
    await t.rejects(waiting, { code: 'NOT_LEADER' })
    await t.rejects(closed.confirm())
  }),
)

t.test('no restore point is made without a leader', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 4 })
    const [a, b, c] = membersOf(world)
    if (a === undefined || b === undefined || c === undefined) return
    world.kill(b.peerId)
    world.kill(c.peerId)
    await world.until(() => a.parts.engine.status(1)?.role !== 'leader', 'the leader notices')
    const point = await a.parts.restorePoints.make(a.parts.dataPartitions(), signal)
    t.match(point, { type: 'none', why: /partition \d could not be reached/ })
  }),
)

t.test('a local partition that cannot be closed does not block the restore point indefinitely', t =>
  onVirtualTime(t, async world => {
    const points = createRestorePoints({
      members: createMemberCalls({ self: 'a', rpc: { serve() {} } } as never),
      log: silentLog,
      clock: world.clock,
      engine: { status: () => ({ canServe: true }) } as never,
      table: { leaderOf: () => ({ leader: 'a', term: 1 }) },
      router: { route: async () => 'a' } as never,
      // As with a disk that does not answer.
      reactions: { hold: () => () => {}, logPositions: () => new Promise(() => {}) },
      host: {} as never,
    })
    t.match(await points.make([1], signal), {
      type: 'none',
      why: /a did not answer in time.* partition 1 /,
    })
  }),
)
