// Backups with marks, and pauses that reach only some partitions.
import t from 'tap'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { defineHandler } from '../../../src/index.ts'
import { leaderOf, required, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, createWork, emit, emitAll, named, problemsOf, withLimits } from './jobs.ts'

t.test('a restored cluster repeats no call beyond a backlog', t =>
  onVirtualTime(t, async world => {
    const calls = []
    let isBroken = true
    const carrier = defineHandler({
      name: 'carrier',
      filter: { aggregateTypes: ['job'] },
      concurrency: 5,
      handle({ id }) {
        if (id.startsWith('job/broken/') && isBroken) throw new Error('the carrier refuses')
        calls.push(id)
      },
    })
    const options = { aggregates, handlers: [carrier], partitions: 1 }
    const node = await startMember(world, 'a', options, withLimits({ shareRows: { instance: 9, tenant: 9 } }))
    await emitAll(node, named(600, 'broken/o'))
    await emit(node, 'small/o', 'Done', 250)
    await world.until(() => calls.length === 250, 'the small tenant is served', { everyMs: 10 })
    const { signal } = new AbortController()
    const own = { store: world.diskOf('b').store, peerId: 'b', timeMs: world.clock.wallTime(), signal }
    await fillStore(node.backup(), 'backup', { ...own, clusterId: '01900000-0000-7000-8000-000000000001' })
    world.kill('a')
    isBroken = false
    await (await startMember(world, 'b', options)).resume()
    await world.until(() => new Set(calls).size === 850, 'the backlog is gone')
    t.equal(calls.length, 850)
  }),
)

t.test('pause, list and status agree after a pause that has missed a partition', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, { ...createWork().options, partitions: 3 })
    const missed = required(leaderOf(world, 2))
    const caller = required(nodes.find(node => node !== missed))
    const { setPaused } = missed.parts.reactions
    missed.parts.reactions.setPaused = () => new Promise(() => {})
    await t.rejects(caller.processes.pause('work', { timeoutMs: 1000 }), {
      message:
        /^work is paused in only 2 of 3 partitions, so repeat this command\. Partition 2 did not confirm it/,
      details: { unconfirmed: [2] },
    })
    await world.advance(1000)
    for (const node of nodes) {
      t.match(await node.processes.list(), [{ pausedBy: 'operator', pausedPartitions: 2, partitions: 3 }])
      t.match(
        await problemsOf(node),
        /process work is paused in only 2 of 3 partitions.*glyn-node processes pause work/,
      )
    }
    missed.parts.reactions.setPaused = setPaused
    await caller.processes.pause('work')
    await world.advance(1000)
    t.equal((await caller.processes.list())[0].pausedPartitions, undefined)
    t.notMatch(await problemsOf(missed), /in only/)
  }),
)
