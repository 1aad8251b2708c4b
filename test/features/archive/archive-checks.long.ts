// The writer notices an archive that cannot be restored, also in an idle cluster, and `status` never calls such an archive complete.
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { onVirtualTime, slowTiming, type World } from '../../support/virtual-cluster.ts'
import {
  incrementNames,
  location,
  nodeNamed,
  payInRounds,
  restoredEvents,
  startThree,
  withArchive,
  writerName,
} from './tills.ts'

const minuteMs = 60_000

/** An idle node whose archive has a merged object and some single ones, with 12 events. */
async function startIdle(world: World) {
  const node = await world.start('a', { ...withArchive, timing: slowTiming })
  await payInRounds(world, node, 12)
  await world.advance(minuteMs)
  return { node, bucket: world.bucket(location), names: incrementNames(world) }
}

async function assertFailedCheck(t: Test, node: GlynNode, text: RegExp): Promise<void> {
  const { archive, problems } = await node.status()
  t.equal(archive?.completeUntil, null)
  t.match(
    problems.find(problem => problem.includes('cannot be restored completely')),
    text,
  )
  t.notMatch(problems.join('\n'), /\bs behind/)
  await t.rejects(node.archive.sync({ timeoutMs: 3000 }), { message: text })
}

async function assertHealthy(t: Test, world: World, node: GlynNode, events: number): Promise<void> {
  const { archive, problems } = await node.status()
  t.match(archive, { problem: null, completeUntil: String })
  t.same(problems, [])
  t.equal(await restoredEvents(world), events)
}

t.test('a deleted archive is a problem within a minute', t =>
  onVirtualTime(t, async world => {
    const { node, bucket } = await startIdle(world)
    const objects = new Map(bucket.objects)
    bucket.objects.clear()
    await world.advance(minuteMs)
    await assertFailedCheck(t, node, /no objects of this cluster any more.* another --archive location/)
    for (const [name, bytes] of objects) bucket.objects.set(name, bytes)
    await world.advance(minuteMs)
    await assertHealthy(t, world, node, 12)
  }),
)

for (const [end, index] of [
  ['first', 0],
  ['newest', -1],
] as const) {
  for (const fault of ['missing', 'damaged'])
    t.test(`a ${fault} ${end} object is found within a minute, and repaired`, t =>
      onVirtualTime(t, async world => {
        const { node, bucket, names } = await startIdle(world)
        const name = names.at(index) ?? ''
        if (fault === 'missing') bucket.objects.delete(name)
        else bucket.flipBit(name)
        bucket.fault = ({ operation }) => {
          if (operation === 'create') throw new GlynError('UNAVAILABLE', 'the bucket is full')
        }
        await world.advance(minuteMs)
        t.match(await node.status(), { archive: { completeUntil: null, problem: String } })
        bucket.fault = undefined
        await world.advance(3 * minuteMs)
        await assertHealthy(t, world, node, 12)
        await payInRounds(world, node, 10)
        await assertHealthy(t, world, node, 22)
        t.equal(
          bucket.objects.has(name),
          fault === 'damaged',
          'a damaged object stays, and no name is used twice',
        )
      }),
    )

  t.test(`a cold ${end} object is a problem within a minute, and archiving continues`, t =>
    onVirtualTime(t, async world => {
      const { node, bucket, names } = await startIdle(world)
      bucket.cold.set(names.at(index) ?? '', 'GLACIER')
      await world.advance(minuteMs)
      await assertFailedCheck(t, node, /is in the storage class GLACIER.* Remove the lifecycle rule/)
      await payInRounds(world, node, 10)
      bucket.cold.clear()
      t.equal(await restoredEvents(world), 22)
      await world.advance(11 * minuteMs)
      await assertHealthy(t, world, node, 22)
    }),
  )
}

t.test('a first object that is listed but cannot be read is a problem', t =>
  onVirtualTime(t, async world => {
    const { node, bucket, names } = await startIdle(world)
    bucket.fault = ({ operation, name }) => {
      if (operation === 'read' && name === names[0]) throw new GlynError('UNAVAILABLE', 'AccessDenied')
    }
    await world.advance(minuteMs)
    await assertFailedCheck(t, node, /cannot be read: AccessDenied\. Check its storage class/)
  }),
)

t.test('the hourly listing finds cold and missing objects in the middle', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { ...withArchive, timing: slowTiming })
    await payInRounds(world, node, 13)
    const bucket = world.bucket(location)
    const [, missing = '', , cold = ''] = incrementNames(world)
    bucket.cold.set(cold, 'DEEP_ARCHIVE')
    await world.advance(60 * minuteMs)
    await assertFailedCheck(t, node, /DEEP_ARCHIVE/)
    bucket.cold.clear()
    await node.archive.sync()
    bucket.objects.delete(missing)
    await world.advance(61 * minuteMs)
    t.match(world.logs.join('\n'), `check failed: ${missing} is missing`)
    await assertHealthy(t, world, node, 13)
    t.notMatch(incrementNames(world).join(), '/0002/', 'the gap is repaired in place')
  }),
)

t.test('completeUntil never covers a command that the writer has not received yet', t =>
  onVirtualTime(t, async world => {
    const nodes = await startThree(world)
    const writer = nodeNamed(world, await writerName(world))
    const { partitions } = await writer.status()
    const { id: partition, leader } =
      partitions.find(({ id, leader }) => id > 0 && leader !== writer.peerId) ?? {}
    const other = nodeNamed(world, leader ?? '')
    let id = ''
    for (let number = 0; id === ''; number += 1) {
      const outcome = await other.execute('till', `t-${number}`, { type: 'Pay', data: {} })
      if (outcome.type === 'accepted' && outcome.position.partition === partition) id = `t-${number}`
    }
    await world.advance(20_000)
    const before = await restoredEvents(world)
    const completeMs = async () => Date.parse((await writer.status()).archive?.completeUntil ?? '')
    const last = await completeMs()
    await world.until(async () => (await completeMs()) > last, 'a round has ended', { everyMs: 20 })
    // The writer is cut off shortly before its next round, and still believes that it leads.
    await world.advance((await completeMs()) + 9800 - world.clock.wallTime())
    for (const node of nodes) if (node !== writer) world.network.mute(node.peerId, writer.peerId)
    await other.execute('till', id, { type: 'Pay', data: {} })
    const acknowledgedMs = world.clock.wallTime()
    await world.advance(400)
    const { archive } = await writer.status({ own: true })
    t.equal(archive?.isWriter, true)
    t.equal(await restoredEvents(world), before)
    t.ok(Date.parse(archive?.completeUntil ?? '') < acknowledgedMs)
  }),
)
