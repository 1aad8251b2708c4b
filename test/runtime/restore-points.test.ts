// Restore points on real nodes that share one process: who waits while a partition is closed, and when there is none.
import t, { type Test } from 'tap'
import { hasCode } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createRestorePoints } from '../../src/runtime/parts/restore-points.ts'
import { eventually } from '../support/eventually.ts'
import { createMemoryCluster, type MemoryCluster, type MemoryNode } from './memory-cluster.ts'
import { settle } from './settle.ts'

const aggregate = { type: 'counter', id: 'a' }
const signal = AbortSignal.timeout(120_000)
const add = { type: 'Add', data: { by: 1 } }

const startThree = (t: Test): Promise<MemoryCluster> => start(t, ['a', 'b', 'c'])

async function start(t: Test, names: readonly string[]): Promise<MemoryCluster> {
  const cluster = createMemoryCluster()
  t.teardown(() => cluster.stop())
  for (const peerId of names) await cluster.start(peerId)
  await settle(cluster)
  return cluster
}

const nodeOf = (cluster: MemoryCluster, place: number): MemoryNode => {
  const node = cluster.nodes[place]
  if (node === undefined) throw new Error(`there is no node ${place}`)
  return node
}

/** On a busy machine, leaderships may change hands at any time. */
async function leaderOf(cluster: MemoryCluster, partition: number): Promise<MemoryNode> {
  const find = (): MemoryNode | undefined =>
    cluster.nodes.find(({ parts }) => parts.engine.status(partition)?.canServe === true)
  await eventually(() => find() !== undefined, `somebody leads partition ${partition}`)
  const leader = find()
  if (leader === undefined) throw new Error(`nobody leads partition ${partition}`)
  return leader
}

/** The leader may have lost it again in the moment when it is asked. */
async function closeOnLeader(cluster: MemoryCluster, partition: number) {
  for (;;) {
    const leader = await leaderOf(cluster, partition)
    try {
      return { leader, closed: leader.parts.host.close(partition) }
    } catch (error) {
      if (!hasCode(error, 'NOT_LEADER')) throw error
      await new Promise(resolve => setTimeout(resolve, 20))
    }
  }
}

t.test('any node makes one of all partitions, with what was acknowledged before', async t => {
  const cluster = await startThree(t)
  for (const { parts, execute } of cluster.nodes) {
    for (let n = 0; n < 10; n += 1) await execute(`k${n}`, add)
    const partitions = parts.dataPartitions()
    const heads = await Promise.all(partitions.map(id => parts.logCopy.head(id, signal)))
    const point = await parts.restorePoints.make(partitions, signal)
    t.match(point, { type: 'made', closedMs: Number })
    if (point.type !== 'made') return
    t.strictSame([...point.positions.keys()], partitions)
    t.strictSame([...point.positions.values()], heads)
  }
})

t.test('while a partition is closed, people go on, and what nodes send by themselves waits', async t => {
  // One that is alone keeps its leaderships, however busy the machine is.
  const cluster = await start(t, ['a'])
  const partition = nodeOf(cluster, 0).parts.partitionOf(aggregate)
  const { host } = (await leaderOf(cluster, partition)).parts
  const send = (commandId: string) =>
    host.execute(partition, { aggregate, command: add, commandId, metadata: {} })
  const closed = host.close(partition)
  await closed.settled()
  const before = closed.index()
  let isAnswered = false
  const own = send('glyn:out/payment/1.0/x').then(outcome => {
    isAnswered = true
    return outcome
  })
  for (const commandId of ['person', 'glyn:past/record']) t.match(await send(commandId), { type: 'accepted' })
  await closed.confirm()
  t.equal(closed.index(), before + 2)
  t.notOk(isAnswered)
  t.throws(() => host.close(partition), { code: 'UNAVAILABLE' }, 'two restore points do not mix')
  closed.open()
  t.match(await own, { type: 'accepted', sequence: 3, replayed: false })
  t.throws(() => closed.index(), { code: 'UNAVAILABLE' }, 'it did not stay closed')
})

t.test('who loses the leadership did not stay closed, and lets go of what waited', async t => {
  const cluster = await startThree(t)
  const partition = nodeOf(cluster, 0).parts.partitionOf(aggregate)
  const { leader, closed } = await closeOnLeader(cluster, partition)
  const { host, engine } = leader.parts
  const waiting = host.execute(partition, { aggregate, command: add, commandId: 'glyn:x', metadata: {} })
  const other = engine.status(partition)?.configuration.voters.find(id => id !== engine.id) ?? ''
  engine.group(partition)?.transferLeadership(other)
  engine.touch(partition)
  await t.rejects(waiting, { code: 'NOT_LEADER' })
  await t.rejects(closed.confirm())
})

t.test('without a leader there is none, and nothing is closed', async t => {
  const cluster = await startThree(t)
  const [a, b, c] = cluster.nodes
  if (a === undefined || b === undefined || c === undefined) return
  b.crash()
  c.crash()
  await eventually(() => a.parts.engine.status(1)?.role !== 'leader', 'the leader notices')
  const point = await a.parts.restorePoints.make(a.parts.dataPartitions(), signal)
  t.match(point, { type: 'none', why: /partition \d could not be reached/ })
})

t.test('a partition here that cannot be closed holds nobody up for ever', async t => {
  const points = createRestorePoints({
    ...{ self: 'a', log: silentLog, rpc: { serve() {} } as never, leaderWait: {} as never },
    clock: { ...systemClock, after: (ms, action) => systemClock.after(ms / 100, action) },
    engine: { status: () => ({ canServe: true }) } as never,
    table: { leaderOf: () => ({ leader: 'a', term: 1 }) },
    router: { route: async () => 'a' } as never,
    // As with a disk that does not answer.
    reactions: { hold: () => () => {}, logPlaces: () => new Promise(() => {}) },
    ...{ host: {} as never, checkMember() {} },
  })
  t.match(await points.make([1], AbortSignal.timeout(5000)), {
    type: 'none',
    why: /a did not answer in time.* partition 1 /,
  })
})
