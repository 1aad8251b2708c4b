// Archiving continues in locations that forbid deletion or have lost offloaded events, and lists little.
import t from 'tap'
import { onVirtualTime, slowTiming } from '../../support/virtual-cluster.ts'
import {
  incrementNames,
  location,
  pay,
  payInRounds,
  restoredEvents,
  startSalvaged,
  startThree,
  withArchive,
} from './tills.ts'

t.test(
  'a location that forbids deletion gets no merged objects and one probe, however often the node restarts',
  t =>
    onVirtualTime(t, async world => {
      const bucket = world.bucket(location)
      bucket.forbidsDeletion = true
      for (let start = 0; start < 3; start += 1) {
        const node = await world.start('a', withArchive)
        await payInRounds(world, node, 7)
        t.match(await node.status(), {
          archive: { problem: null, completeUntil: String },
          problems: { length: 0 },
        })
        await world.stop('a')
      }
      t.equal(bucket.names().length - incrementNames(world).length, 1)
      t.same(
        incrementNames(world).filter(name => !/\/(\d+)-\1$/.test(name)),
        [],
      )
      t.equal(await restoredEvents(world), 21)
    }),
)

t.test('merging ends when the location starts to forbid deletion', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', withArchive)
    await payInRounds(world, node, 2)
    world.bucket(location).forbidsDeletion = true
    await payInRounds(world, node, 25)
    t.match(await node.status(), { archive: { problem: null } })
    t.equal(incrementNames(world).filter(name => !/\/(\d+)-\1$/.test(name)).length, 1)
    t.equal(await restoredEvents(world), 27)
  }),
)

t.test('a bad upload that cannot be deleted does not block the archive', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(location)
    bucket.forbidsDeletion = true
    const node = await world.start('a', withArchive)
    await payInRounds(world, node, 3)
    const known = new Set(bucket.names())
    bucket.fault = ({ operation, name }) => {
      if (operation !== 'read' || known.has(name)) return
      bucket.flipBit(name)
      bucket.fault = undefined
    }
    await payInRounds(world, node, 3)
    t.match(world.logs.join('\n'), /was reported as written .* but reading it returned/)
    t.match(await node.status(), { archive: { problem: null, completeUntil: String } })
    t.equal(await restoredEvents(world), 6)
  }),
)

t.test('the names that members list do not grow with the size of the archive', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(location)
    bucket.forbidsDeletion = true
    const [node] = await startThree(world, { timing: slowTiming })
    if (node === undefined) throw new Error('no node has started')
    await payInRounds(world, node, 12)
    const before = bucket.listedCount
    await payInRounds(world, node, 12)
    // The writer lists two names per round, and each of the other members lists every name once.
    t.ok(bucket.listedCount - before < 80, `${bucket.listedCount - before} names in 12 rounds`)
  }),
)

for (const [part, offset, target] of [
  ['entries', undefined, 'newest'],
  ['header', 40, 'newest'],
  ['entries', undefined, 'old'],
] as const)
  t.test(`with archiveAlone, a bad bit in the ${part} of the ${target} object does not stop archiving`, t =>
    onVirtualTime(t, async world => {
      const options = {
        ...withArchive,
        partitions: 1,
        compressAfter: 10,
        keepLocalMs: 1000,
        archiveAlone: true,
      }
      const pace = { blocks: { charactersMin: 600 }, newestEntries: 10 }
      const first = await world.start(
        'a',
        { aggregates: withArchive.aggregates, partitions: 1, compressAfter: 10 },
        pace,
      )
      // The store keeps its open blocks in memory, so there must be more blocks than that.
      await pay(first, 220)
      await world.advance(5000)
      await world.stop('a')
      let node = await world.start('a', options, pace)
      await world.until(
        async () => ((await node.status()).archive?.left?.entries ?? 0) > 0,
        'events are offloaded',
      )
      const bucket = world.bucket(location)
      const [name = ''] = incrementNames(world)
      const newIds: string[] = []
      if (target === 'old') await payNew(2)
      t.equal(incrementNames(world).length > 1, target === 'old')
      world.kill('a')
      const intact = bucket.objects.get(name) ?? Buffer.alloc(0)
      bucket.flipBit(name, offset)

      node = await world.start('a', options, pace)
      // The damaged object becomes due for merging meanwhile.
      await payNew(10)
      const { archive, problems } = await node.status()
      t.ok(
        world.clock.wallTime() - Date.parse(archive?.restorePoint ?? '') < 15_000,
        'restore points are made',
      )
      t.equal(archive?.completeUntil, null)
      t.match(problems.join('\n'), /cannot be restored completely/)

      const salvaged = await startSalvaged(world)
      // A new series also gets the entries of the damaged object that the node still has.
      for (const id of target === 'newest' ? [...newIds, 't-219'] : newIds)
        t.match(await salvaged.loadEvents('till', id), [{ type: 'Paid' }], id)
      world.kill('salvaged')

      bucket.objects.set(name, intact)
      await world.advance(60_000)
      await node.archive.repair()
      await node.archive.sync()
      t.equal(
        await restoredEvents(world),
        target === 'old' ? 232 : 230,
        'nothing is lost once the object is put back',
      )

      async function payNew(rounds: number): Promise<void> {
        for (let round = 0; round < rounds; round += 1) {
          const id = `new-${newIds.length}`
          newIds.push(id)
          await node.execute('till', id, { type: 'Pay', data: {} })
          await world.advance(10_500)
        }
      }
    }),
  )

t.test('with archiveAlone, the intact increments of a damaged newest object stay restorable', t =>
  onVirtualTime(t, async world => {
    const options = {
      ...withArchive,
      handlers: [],
      partitions: 1,
      compressAfter: 10,
      keepLocalMs: 1000,
      archiveAlone: true,
    }
    const pace = { blocks: { charactersMin: 600 }, newestEntries: 10 }
    let node = await world.start('a', options, pace)
    await world.until(async () => {
      if (incrementNames(world).some(name => name.endsWith('1-0000000008'))) return true
      await pay(node, 40)
      await world.advance(10_000)
      return false
    }, 'eight increments are merged')
    await world.advance(1000)
    const events = await restoredEvents(world)
    world.kill('a')
    const [name = '', ...others] = incrementNames(world)
    t.same(others, [])
    const bucket = world.bucket(location)
    const intact = bucket.objects.get(name) ?? Buffer.alloc(0)
    // The bit is in the entries of the second increment, which the node has offloaded.
    bucket.flipBit(name, intact.indexOf('{"number":3') - 40)
    node = await world.start('a', options, pace)
    await node.execute('till', 'new', { type: 'Pay', data: {} })
    await world.advance(90_000)
    t.match(world.logs.join('\n'), 'Series 2 continues from increment 8 of series 1')
    t.match(incrementNames(world).join(), '/0002/0000000001-0000000001')
    const salvaged = await startSalvaged(world)
    t.match(await salvaged.loadEvents('till', 'new'), [{ type: 'Paid' }])
    const paid = (await salvaged.loadEvents('till', 't-0')).filter(({ type }) => type === 'Paid')
    t.equal(paid.length, events / 40 - 1, 'only the payment in the damaged increment is lost')
  }),
)
