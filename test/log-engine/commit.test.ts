// Commits, reads and notes under the fence.
import t from 'tap'
import { defineHandler } from '../../src/index.ts'
import { add, idIn, leaderOf, logsAgree, required, startCluster } from '../support/steering.ts'
import {
  addOnce,
  isCommandCommit,
  leadersIn,
  onDatabase,
  serves,
  start,
  termsIn,
  totalOf,
} from './database-world.ts'

t.test(
  'nodes find each other through the database, and an empty node has everything after all disks are lost',
  onDatabase(async (t, world) => {
    const nodes = await startCluster(world, 3, { partitions: 3 })
    t.same(leadersIn(world).slice(1).sort(), ['node-1', 'node-2', 'node-3'], 'each node leads a partition')
    const ids = [1, 2, 3].map(partition => idIn(partition, 3))
    for (const node of nodes) for (const id of ids) await node.execute('counter', id, add(1))
    await world.advance(50)
    t.ok(
      [1, 2, 3].every(partition => logsAgree(world, partition)),
      'announcements reach the caches before the next heartbeat',
    )
    for (const { peerId } of nodes) world.wipe(peerId)
    const empty = await start(world, 'empty')
    t.same(await Promise.all(ids.map(id => totalOf(empty, id))), [3, 3, 3])
  }),
)

t.test(
  'a leader whose reply is lost steps down, and the retry takes effect once',
  onDatabase(async (t, world) => {
    const node = await start(world, 'a', { partitions: 1 })
    const [, term = 0] = termsIn(world)
    let commits = 0
    world.database.intercept(statement =>
      isCommandCommit(statement) && ++commits === 1 ? 'lose-reply' : undefined,
    )
    await addOnce(world, node, 'c', 'first')
    t.equal(await totalOf(node, 'c'), 1)
    t.equal(commits, 1, 'the statement was not sent again, and the retry found its command in the log')
    t.equal(termsIn(world)[1], term + 1)
  }),
)

t.test(
  'a takeover fences the commit, the read and the note of the old leader',
  onDatabase(async (t, world) => {
    const nodes = await startCluster(world, 2, { partitions: 1 })
    const old = required(leaderOf(world, 1))
    const other = required(nodes.find(node => node !== old))
    await old.execute('counter', 'c', add(1))
    const { engine } = old.parts
    // The old leader learns nothing, and its process stops before it could step down.
    const delay = Promise.withResolvers<void>()
    const endDelay = world.database.intercept(({ node }) => (node === old.peerId ? delay.promise : undefined))
    const late = old.execute('counter', 'c', add(100), { timeoutMs: 100 }).catch(error => error.code)
    const note = engine.notes?.save(1, '{"late":1}')
    t.equal(await late, 'UNAVAILABLE')
    world.processOf(old.peerId).pause()
    await world.until(() => serves(world, other.peerId, 1), 'the takeover')
    await other.execute('counter', 'c', add(10))
    const read = totalOf(old, 'c')
    endDelay()
    delay.resolve()
    await world.advance(10)
    world.processOf(old.peerId).resume()
    t.equal(await read, 11)
    t.equal(await note, false)
    t.equal(world.database.tables.partitions[1]?.note, null)
  }),
)

t.test(
  'a read is confirmed by the database, so a leader that does not know of its successor cannot answer',
  onDatabase(async (t, world) => {
    const node = await start(world, 'a', { partitions: 1 })
    await node.execute('counter', 'c', add(1))
    const row = required(world.database.tables.partitions[1])
    const { term } = row
    row.term += 1
    t.equal(await totalOf(node, 'c'), 1)
    t.equal(world.partsOf('a').engine.status(1)?.term, term + 2, 'it answered only after a new takeover')
  }),
)

t.test(
  'handlers continue from the note in the database after the loss of the disk',
  onDatabase(async (t, world) => {
    const handled: number[] = []
    const handlers = [defineHandler({ name: 'count', handle: ({ sequence }) => void handled.push(sequence) })]
    const node = await start(world, 'a', { partitions: 1, handlers })
    for (let count = 0; count < 3; count += 1) await node.execute('counter', 'c', add(1))
    await world.advance(5000)
    t.match(world.database.tables.partitions[1]?.note, /count/)
    world.wipe('a')
    await (await start(world, 'a', { handlers })).execute('counter', 'c', add(1))
    await world.until(() => handled.includes(4), 'the new event is handled')
    t.same(handled, [1, 2, 3, 4])
  }),
)
