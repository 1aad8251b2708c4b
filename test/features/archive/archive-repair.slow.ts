// Missing and damaged objects of an archive are repaired as soon as any member notices them, and a repair deletes nothing.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { gather } from '../../support/gather.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import {
  archive,
  ledger,
  objectsOf,
  offloading,
  pay,
  problemsOf,
  repairsOf,
  restoredEvents,
  smallBlocks,
  statusOf,
  untilOffloaded,
  writerOf,
} from './damaged-archive.ts'

/** Restarts the node a month later, so that its verification is due. */
async function verify(world: World): Promise<GlynNode> {
  await world.stop('a')
  world.turnCalendar(30 * 86_400_000)
  const node = await world.start('a', ledger)
  await world.advance(60_000)
  return node
}

const repairThrough = (node: GlynNode) => node.archive.repair({ timeoutMs: 60_000 })

const harms: Readonly<Record<string, (world: World, name: string) => void>> = {
  'a bad bit in its entries': (world, name) => world.bucket(archive).flipBit(name),
  'a bad bit in its header': (world, name) => world.bucket(archive).flipBit(name, 40),
  'no bytes': (world, name) => world.bucket(archive).objects.set(name, Buffer.alloc(0)),
  'been deleted': (world, name) => world.bucket(archive).objects.delete(name),
}

for (const [what, harm] of Object.entries(harms))
  t.test(`after the repair of an object that has ${what}, later restore points can be restored`, t =>
    onVirtualTime(t, async world => {
      const bucket = world.bucket(archive)
      const points = await pay(world, await world.start('a', ledger), { rounds: 4 })
      const { name = '', atMs = 0 } = points[1] ?? {}
      harm(world, name)
      const before = objectsOf(world)
      bucket.forbidsDeletion = true
      const node = await verify(world)
      t.match(repairsOf(world), { length: 1, 0: name })
      t.same(
        bucket.calls.filter(call => call.operation === 'remove' && before.includes(call.name)),
        [],
      )
      t.equal(await problemsOf(node), '')
      t.equal(await restoredEvents(world, points[2]?.atMs), 3)
      t.equal(await restoredEvents(world), 4)
      const isHeaderIntact = what.includes('entries')
      t.equal(
        await restoredEvents(world, atMs),
        isHeaderIntact ? 2 : 1,
        'an intact header keeps its restore point',
      )
    }),
  )

t.test('a merged object keeps its restore points', t =>
  onVirtualTime(t, async world => {
    const points = await pay(world, await world.start('a', ledger), { rounds: 10 })
    const [merged = ''] = objectsOf(world)
    t.match(merged, /1-0+8$/)
    world.bucket(archive).flipBit(merged)
    await verify(world)
    t.match(repairsOf(world), { length: 1, 0: merged })
    for (const [index, { atMs }] of points.entries()) t.equal(await restoredEvents(world, atMs), index + 1)
  }),
)

t.test('a deleted object is repaired while the node runs, without a new series', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', ledger)
    const points = await pay(world, node, { rounds: 3 })
    world.bucket(archive).objects.delete(objectsOf(world)[0] ?? '')
    await world.advance(100_000)
    t.equal(repairsOf(world).length, 1)
    t.equal(await problemsOf(node), '')
    t.equal(await restoredEvents(world, points[1]?.atMs), 2)
    t.notMatch(objectsOf(world).join(), '/0002/')
  }),
)

t.test('every gap that a listing shows is repaired, also behind a cold object', t =>
  onVirtualTime(t, async world => {
    await pay(world, await world.start('a', ledger), { rounds: 7 })
    await world.stop('a')
    const [, , cold = '', , , missing = ''] = objectsOf(world)
    world.bucket(archive).cold.set(cold, 'GLACIER')
    world.bucket(archive).objects.delete(missing)
    await world.start('a', ledger)
    await world.advance(60_000)
    t.match(repairsOf(world), { length: 1, 0: missing })
  }),
)

t.test('a few bad reads cause no repair', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(archive)
    const [, { name = '' } = {}] = await pay(world, await world.start('a', ledger), { rounds: 4 })
    const intact = bucket.objects.get(name) ?? Buffer.alloc(0)
    let badReads = 3
    bucket.fault = call => {
      if (call.operation !== 'read' || call.name !== name) return
      bucket.objects.set(name, intact)
      if (badReads-- > 0) bucket.flipBit(name)
    }
    const node = await verify(world)
    t.ok(badReads < 0, 'the object was read again')
    t.same(repairsOf(world), [])
    t.equal(await problemsOf(node), '')
  }),
)

t.test('damage that offloading meets is repaired at once, and offloading continues', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { ...offloading, archiveAlone: true }, smallBlocks)
    // The consumer keeps the events on the node until the object is damaged.
    await node.consumers.create('slow', { from: 'start' })
    const [, { name = '' } = {}] = await pay(world, node, { rounds: 3, count: 10 })
    world.bucket(archive).flipBit(name)
    await node.consumers.remove('slow')
    await world.advance(30_000)
    t.match(repairsOf(world), [name])
    await untilOffloaded(world, node, 30)
    t.equal(await problemsOf(node), '')
  }),
)

t.test('damage that a fetch meets on another member is repaired from the node that keeps all events', t =>
  onVirtualTime(t, async world => {
    world.bucket(archive).forbidsDeletion = true
    const keeper = await world.start('a', { ...ledger, compressAfter: 0 }, smallBlocks)
    const b = await world.start('b', offloading, smallBlocks)
    const c = await world.start('c', offloading, smallBlocks)
    await world.untilVoters(keeper, 3)
    const [, { name = '' } = {}] = await pay(world, keeper, { rounds: 3, count: 10 })
    const member = (await writerOf(b)) === 'b' ? c : b
    await untilOffloaded(world, member, 40)
    world.bucket(archive).flipBit(name)
    const readAll = () => gather(member.subscribe({ from: 'start', until: 'now' })).catch(() => null)
    await readAll()
    await world.advance(30_000)
    t.match(repairsOf(world), [name])
    t.equal((await readAll())?.filter(({ aggregate }) => aggregate.id === 'ann').length, 30)
    t.not(await writerOf(member), member.peerId)
    t.notMatch(await problemsOf(keeper), /damaged|cannot be read/)
  }),
)

t.test('damage that no node can repair stays a problem, costs little, and blocks no other repair', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(archive)
    bucket.forbidsDeletion = true
    const alone = { ...offloading, archiveAlone: true }
    let node = await world.start('a', alone, smallBlocks)
    const [, { name: lost = '' } = {}] = await pay(world, node, { rounds: 3, count: 10 })
    await untilOffloaded(world, node, 40)
    await world.stop('a')
    // Without `keepLocalMs`, the events of the next objects stay on the node.
    const keeping = { ...ledger, compressAfter: 0 }
    node = await world.start('a', keeping, smallBlocks)
    const [{ name: repairable = '' } = {}] = await pay(world, node, { rounds: 3, id: 'bob' })
    await world.stop('a')
    const intact = bucket.objects.get(lost) ?? Buffer.alloc(0)
    for (const name of [lost, repairable]) bucket.flipBit(name)
    world.turnCalendar(30 * 86_400_000)
    await world.start('a', keeping, smallBlocks)
    await world.advance(120_000)
    t.match(repairsOf(world), { length: 1, 0: repairable })

    await world.stop('a')
    node = await world.start('a', keeping, smallBlocks)
    await world.advance(60_000)
    const advice = new RegExp(`${lost}.*Not repaired: no replica.*restore recovers everything except`)
    t.match(await problemsOf(node), advice, 'also after a restart')
    t.equal((await statusOf(node))?.completeUntil, null)

    await world.advance(600_000)
    bucket.calls.length = 0
    await world.advance(600_000)
    const reads = bucket.calls.filter(({ name }) => name === lost).length
    t.ok(reads < 50, `${reads} reads in ten minutes`)

    bucket.objects.set(lost, intact)
    t.match(await repairThrough(node), { damaged: { length: 0 } })
    t.equal((await statusOf(node))?.damage, null)
  }),
)

t.test('a repair on command reads everything through any member, and reports what it did', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(archive)
    const points = await pay(world, await world.start('a', ledger), { rounds: 7 })
    const member = await world.start('b', ledger)
    const [, second = '', third = '', , cold = '', , newest = ''] = objectsOf(world)
    bucket.flipBit(second, 40)
    bucket.objects.delete(third)
    bucket.cold.set(cold, 'GLACIER')
    const report = await repairThrough(member)
    const [newName] = repairsOf(world)
    t.match(newName, /0002-0+3\.\d+$/, 'adjacent objects are repaired together')
    t.match(report, {
      repaired: [
        { name: second, problem: /checksum/, newName },
        { name: third, problem: /missing/, newName },
      ],
      damaged: { length: 0 },
      cold: 1,
    })
    t.ok(bucket.objects.has(second) && bucket.objects.has(newest))
    bucket.cold.clear()
    t.match(await repairThrough(member), { repaired: { length: 0 }, damaged: { length: 0 }, cold: 0 })
    t.equal(await restoredEvents(world, points[3]?.atMs), 4)
  }),
)

t.test('a gap that an earlier release bridged with a new series is filled, too', t =>
  onVirtualTime(t, async world => {
    const { objects } = world.bucket(archive)
    const points = await pay(world, await world.start('a', ledger), { rounds: 4 })
    await world.stop('a')
    // The writer starts series 2 when the newest object is damaged, so the later objects are hidden for a while.
    const [, second = '', ...later] = objectsOf(world)
    const kept = later.map(name => [name, objects.get(name) as Buffer] as const)
    for (const name of later) objects.delete(name)
    objects.set(second, Buffer.alloc(0))
    const node = await world.start('a', ledger)
    await pay(world, node)
    t.match(objectsOf(world).at(-1), '/0002/')
    objects.delete(second)
    for (const [name, bytes] of kept) objects.set(name, bytes)

    await repairThrough(node)
    t.equal(await restoredEvents(world, points[2]?.atMs), 3)
    t.equal(await restoredEvents(world), 5)
  }),
)
