// Which nodes can tell whether a new server has all commits.
import t from 'tap'
import { add, exitOf, leaderOf, required, startCluster } from '../support/steering.ts'
import { membersAt, onDatabase, start } from './database-world.ts'

t.test(
  'a follower halts the cluster if the database has lost an entry that was announced, but not read yet',
  onDatabase(async (t, world) => {
    const nodes = await startCluster(world, 2, { partitions: 1 })
    const leader = required(leaderOf(world, 1))
    const follower = required(nodes.find(node => node !== leader))
    await world.advance(1000)
    const { tables } = world.database
    const allowReads = world.database.intercept(({ name }) => (name === 'read' ? 'fail' : undefined))
    await leader.execute('counter', 'c', add(1))
    await world.advance(20)
    world.kill(leader.peerId)
    const lost = required(required(tables.partitions[1]).log.pop())
    tables.currentServer = 'memory/2'
    allowReads()
    t.equal(follower.store.log(1).term(lost.index), undefined, 'the follower does not have the entry')
    t.match(await exitOf(world, follower), { code: 'HISTORY_TRUNCATED' })
    t.match(tables.cluster?.halt, `lost entry ${lost.index} of partition 1`)
    t.equal(tables.recordedServer, 'memory/1')
  }),
)

t.test(
  'the cache of a node that was removed long ago does not confirm a new server',
  onDatabase(async (t, world) => {
    await startCluster(world, 2)
    await world.stop('node-2')
    await world.until(() => membersAt(world, 'node-1').length === 1, 'the removal')
    const { controller, membership } = world.partsOf('node-1')
    for (let number = 1; controller.state().nodes.has('node-2'); number += 1) {
      const peerId = `later-${number}`
      const node = { ...membership.self(), peerId, role: 'query', addresses: [] } as const
      await controller.submit({ type: 'put-node', node }, { timeoutMs: 1000 })
      await controller.submit({ type: 'remove-node', peerId }, { timeoutMs: 1000 })
    }
    world.wipe('node-1')
    world.database.tables.currentServer = 'memory/2'
    await start(world, 'node-2')
    await world.advance(3000)
    t.equal(world.database.tables.recordedServer, 'memory/1')
    t.ok(world.partsOf('node-2').engine.isServerUnconfirmed())
  }),
)
