// A node whose disk is full or stalled gives up its leaderships, and the other nodes keep working.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { type HeldStore, holdable } from '../aggregates/single-host.ts'
import { counter } from '../support/counter.ts'
import { add, exitOf, type Member, membersOf, required, settle, startMember } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const diskFull = new GlynError('STORE_FULL', 'store memory: the disk is full')

const ledBy = ({ parts }: Member): readonly number[] =>
  parts.engine.partitions().filter(partition => parts.engine.status(partition)?.role === 'leader')

/** Starts three nodes. Returns the one that leads the most partitions, the controls of its disk, and the other nodes. */
async function startThree(world: World) {
  const stores = new Map<string, HeldStore>()
  for (const name of ['a', 'b', 'c']) {
    const disk = world.diskOf(name)
    const store = holdable(disk.store)
    stores.set(name, store)
    world.setDisk(name, { ...disk, store })
    await startMember(world, name, { partitions: 6 })
  }
  await settle(world)
  const [busiest, ...others] = membersOf(world).sort((a, b) => ledBy(b).length - ledBy(a).length)
  const node = required(busiest)
  return { node, store: required(stores.get(node.peerId)), others }
}

t.test('a node with a full disk hands over its leaderships before it exits, and no command fails', t =>
  onVirtualTime(t, async world => {
    const { node, store, others } = await startThree(world)
    t.ok(ledBy(node).length > 0, 'it leads something')
    const ids = Array.from({ length: 30 }, (_, n) => `acc-${n}`)
    const addToAll = (from: Member) => Promise.all(ids.map(id => from.execute(counter, id, add(1))))
    await addToAll(node)
    const ledAtExit: (readonly number[])[] = []
    const { stop } = node.parts
    node.parts.stop = () => {
      ledAtExit.push(ledBy(node))
      return stop()
    }
    const exit = exitOf(world, node)
    store.fail(diskFull)
    const outcomes = await addToAll(required(others[0]))
    t.ok(outcomes.every(({ type }) => type === 'accepted'))
    t.equal(await exit, diskFull)
    t.same(ledAtExit, [[]], 'it leads nothing when it begins to close')
    t.equal(node.parts.failure(), diskFull)
    await world.until(
      () => required(others[0]).parts.membership.shutdownReasonOf(node.peerId) === diskFull.message,
      'others know why',
    )
    for (const id of ids) {
      const { state, sequence } = await required(others[1]).loadAggregate(counter, id)
      t.same({ id, state, sequence }, { id, state: { total: 2 }, sequence: 2 })
    }
    t.same(
      others.map(({ parts }) => parts.failure()),
      [undefined, undefined],
      'the others keep running',
    )
  }),
)

t.test('other nodes lead while a disk is stalled, and nothing is lost', t =>
  onVirtualTime(t, async world => {
    const { node, store, others } = await startThree(world)
    store.hold()
    const ids = Array.from({ length: 30 }, (_, n) => `acc-${n}`)
    const outcomes = await Promise.all(
      ids.map((id, n) => required(others[n % 2]).execute(counter, id, add(1), { timeoutMs: 30_000 })),
    )
    t.ok(
      outcomes.every(({ type }) => type === 'accepted'),
      'commands are answered by nodes whose disks work',
    )
    t.equal(node.parts.failure(), undefined, 'slow is not failed')
    store.release()
    await Promise.all(ids.map(id => node.execute(counter, id, add(1))))
    for (const id of ids) t.same((await node.loadAggregate(counter, id)).state, { total: 2 })
    await world.until(() => ledBy(node).length > 0, 'it gets its share again')
  }),
)
