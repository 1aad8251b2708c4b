// A cluster that was set back to a disk snapshot does not continue behind its archive.
import t from 'tap'
import { recover } from '../../../src/features/recovery/recover.ts'
import { planRecovery } from '../../../src/features/recovery/recovery-plan.ts'
import { copyOf } from '../../../src/testing/simulator/world/simulated-disk.ts'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { backUpLog } from '../log-admin/databases.ts'

const archive = 's3://archive'
const options = { aggregates: [counter], partitions: 2, archive }
const outdated = {
  code: 'STORE_OUTDATED',
  message: /has entries that this cluster lacks.*restore s3:.*recover/,
}

/** Archives a total of 1, takes the snapshots, and archives commands that add 10 each. Then all nodes are stopped and set back. */
async function setBack(world: World, names: readonly string[], lostCommands = 1): Promise<void> {
  const nodes = []
  for (const name of names) nodes.push(await world.start(name, options))
  const [node] = nodes
  await world.untilVoters(node, names.length)
  await node.execute(counter, 'c', add(1))
  await node.archive.sync()
  const snapshots = names.map(name => ({ ...world.diskOf(name), store: copyOf(world.diskOf(name).store) }))
  for (let sent = 0; sent < lostCommands; sent += 1) await node.execute(counter, 'c', add(10))
  await node.archive.sync()
  for (const [index, name] of names.entries()) {
    world.kill(name)
    world.setDisk(name, snapshots[index])
  }
}

/** Starts a node that sends a command at once. Resolves with the error that ends it. */
function exitOf(world: World, name: string, accepted: unknown[], ports = undefined): Promise<unknown> {
  return new Promise(resolve => {
    world.clock.after(120_000, () => resolve('it is still running'))
    world.start(name, { ...options, onFatal: resolve }, {}, ports).then(
      node =>
        node.execute(counter, 'c', add(100)).then(
          outcome => accepted.push(outcome),
          () => {},
        ),
      resolve,
    )
  })
}

const raft = { engine: 'raft' } as const

t.test('a single node takes no command, and the archive keeps its history', t =>
  onVirtualTime(
    t,
    async world => {
      await setBack(world, ['a'])
      const accepted = []
      t.match(await exitOf(world, 'a', accepted), outdated)
      t.strictSame(accepted, [])
      world.kill('a')
      await world.restore('restored', { archive })
      const node = await world.start('restored', options)
      t.match(await node.loadAggregate(counter, 'c'), { state: { total: 11 } })
    },
    raft,
  ),
)

t.test('a node takes no command if its log ends long before the archive', t =>
  onVirtualTime(
    t,
    async world => {
      await setBack(world, ['a'], 20)
      const accepted = []
      t.match(await exitOf(world, 'a', accepted), outdated)
      t.strictSame(accepted, [])
    },
    raft,
  ),
)

t.test('three nodes that were set back together take no command', t =>
  onVirtualTime(
    t,
    async world => {
      await setBack(world, ['a', 'b', 'c'])
      const accepted = []
      t.match(await Promise.race(['a', 'b', 'c'].map(name => exitOf(world, name, accepted))), outdated)
      await world.advance(30_000)
      t.strictSame(accepted, [])
    },
    raft,
  ),
)

t.test('a node that could not read the archive at its start stops when the archive returns', t =>
  onVirtualTime(
    t,
    async world => {
      await setBack(world, ['a'])
      let isDown = true
      const flaky = ports => ({
        async openObjectStore(location) {
          const store = await ports.openObjectStore(location)
          return {
            ...store,
            list: (...call) => (isDown ? Promise.reject(new Error('unreachable')) : store.list(...call)),
          }
        },
      })
      const accepted = []
      const exit = exitOf(world, 'a', accepted, flaky)
      await world.until(() => accepted.length === 1, 'an unreachable archive stops no command')
      isDown = false
      t.match(await exit, outdated)
      t.notMatch([...world.bucket(archive).objects.keys()].join(), '/0002/', 'it starts no series')
      world.kill('a')
      isDown = true
      await t.rejects(world.start('a', options, {}, flaky), outdated, 'it remembers')
    },
    raft,
  ),
)

t.test('recover accepts the loss, and a restore then follows the recovered history', t =>
  onVirtualTime(
    t,
    async world => {
      await setBack(world, ['a'])
      await exitOf(world, 'a', [])
      world.kill('a')
      const survivors = [{ path: 'a', peerId: 'a', store: world.diskOf('a').store }]
      await recover(planRecovery(survivors), survivors, { timeMs: world.clock.wallTime() })
      const node = await world.start('a', options)
      await node.execute(counter, 'c', add(2))
      await node.archive.sync()
      await world.stop('a')
      await t.resolves(world.start('a', options), 'it restarts')
      await world.stop('a')
      await world.restore('restored', { archive })
      const restored = await world.start('restored', options)
      t.match(await restored.loadAggregate(counter, 'c'), { state: { total: 3 } })
    },
    raft,
  ),
)

t.test('a follower that lags behind the archive starts, and can lead', t =>
  onVirtualTime(
    t,
    async world => {
      const a = await world.start('a', options)
      for (const name of ['b', 'c']) await world.start(name, options)
      await world.untilVoters(a, 3)
      await world.stop('c')
      await a.execute(counter, 'c', add(1))
      await a.archive.sync()
      const c = await world.start('c', options)
      await world.until(
        async () =>
          (await c.status()).partitions.some(({ leader }) => leader === 'c') ||
          world.partsOf('c').controller.isLeader(),
        'c leads',
      )
      await world.stop('a')
      t.match(await c.execute(counter, 'c', add(1)), { type: 'accepted' })
    },
    raft,
  ),
)

t.test('a database that was restored to an earlier state takes no command', t =>
  onVirtualTime(
    t,
    async world => {
      const node = await world.start('a', options)
      const restore = backUpLog(world.database)
      await node.execute(counter, 'c', add(1))
      await node.archive.sync()
      world.wipe('a')
      restore()
      const accepted = []
      t.match(await exitOf(world, 'b', accepted), {
        code: 'STORE_OUTDATED',
        message: /its database is an old copy.*store adopt/,
      })
      t.strictSame(accepted, [])
    },
    { engine: 'database' },
  ),
)
