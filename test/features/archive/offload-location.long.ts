// A node with offloaded events accepts only their archive or a copy of it, and readers that wait for it are told so.
import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import {
  archive,
  objectsOf,
  offloading,
  pay,
  problemsOf,
  smallBlocks,
  statusOf,
  untilOffloaded,
} from './damaged-archive.ts'

const alone = { ...offloading, archiveAlone: true }
const other = 's3://other'
const moved = { ...alone, archive: other }

async function offloadAndStop(world: World): Promise<void> {
  const node = await world.start('a', alone, smallBlocks)
  await pay(world, node, { rounds: 3, count: 10 })
  await untilOffloaded(world, node, 40)
  await world.stop('a')
}

function copyArchive(world: World, count?: number): void {
  const { objects, names } = world.bucket(archive)
  for (const name of names().slice(0, count))
    world.bucket(other).objects.set(name, objects.get(name) as Buffer)
}

t.test('an empty or incomplete archive is refused, and a complete copy is accepted', t =>
  onVirtualTime(t, async world => {
    world.bucket(archive).forbidsDeletion = true
    await offloadAndStop(world)
    const refusal = {
      code: 'INVALID_ARGUMENT',
      message:
        /offloaded to the archive s3:\/\/archive, and s3:\/\/other does not have all of them.*--archive s3:\/\/archive/,
    }
    await t.rejects(world.start('a', moved, smallBlocks), refusal)
    t.same(world.bucket(other).names(), [], 'nothing was written there')
    copyArchive(world, 2)
    await t.rejects(world.start('a', moved, smallBlocks), refusal)

    copyArchive(world)
    world.bucket(other).objects.delete(objectsOf(world, other)[1] ?? '')
    await t.rejects(world.start('a', moved, smallBlocks), refusal)

    copyArchive(world)
    world.bucket(archive).objects.clear()
    const node = await world.start('a', moved, smallBlocks)
    t.equal((await node.loadEvents('account', 'ann')).length, 30)
    t.match((await statusOf(node))?.left, { location: other, problem: null })
    await world.stop('a')
    await t.rejects(world.start('a', alone, smallBlocks), { message: /--archive s3:\/\/other/ })
  }),
)

t.test('a node starts with an unreachable archive, and status names the one that has its events', t =>
  onVirtualTime(t, async world => {
    await offloadAndStop(world)
    world.bucket(other).fault = () => 'hang'
    const node = await world.start('a', moved, smallBlocks)
    const advice =
      /offloaded to the archive s3:\/\/archive cannot be read.*Start the node with --archive s3:\/\/archive/
    t.match(await problemsOf(node), advice)

    world.bucket(other).fault = undefined
    await world.advance(240_000)
    t.match(await problemsOf(node), /s3:\/\/other, which does not have all of them/)
    t.match(await problemsOf(node), advice)
    await t.rejects(node.loadEvents('account', 'ann'), { message: /rest in the archive s3:\/\/archive only/ })

    world.bucket(other).objects.clear()
    copyArchive(world)
    await world.advance(400_000)
    t.match((await statusOf(node))?.left, { location: other, problem: null })
    t.equal((await node.loadEvents('account', 'ann')).length, 30)
  }),
)

t.test('a handler and a consumer that wait for a slow archive are told so', t =>
  onVirtualTime(t, async world => {
    await offloadAndStop(world)
    world.bucket(archive).fault = () => 'hang'
    let handled = 0
    const mail = defineHandler({
      name: 'mail',
      startFrom: 'beginning',
      onError: 'park',
      handle({ aggregate }) {
        if (aggregate.id === 'ann') handled += 1
      },
    })
    const node = await world.start('a', { ...alone, handlers: [mail] }, smallBlocks)
    await node.consumers.create('billing', { from: 'start' })
    for (let pull = 0; pull < 3; pull += 1) {
      await node.consumers.pull('billing', { max: 10 })
      await world.advance(20_000)
    }
    const problems = await problemsOf(node)
    t.match(problems, /handler mail is waiting for the archive/)
    t.match(problems, /consumer billing is waiting for the archive/)
    t.notMatch(problems, /failing on an event|retrying a failed event|more slowly than|add workers|parked/)
    world.bucket(archive).fault = undefined
    await world.until(() => handled === 30, 'the handler has all events', { withinMs: 600_000 })
  }),
)
