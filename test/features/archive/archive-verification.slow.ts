// The monthly verification reads every object, whatever happens to the nodes.
import t from 'tap'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import {
  archive,
  ledger,
  objectsOf,
  pay,
  problemsOf,
  repairsOf,
  statusOf,
  writerOf,
} from './damaged-archive.ts'

const dayMs = 86_400_000

/** Records the objects that are read from now on. */
function watchReads(world: World): () => readonly string[] {
  const { calls } = world.bucket(archive)
  const from = calls.length
  return () => calls.slice(from).flatMap(({ operation, name }) => (operation === 'read' ? name : []))
}

t.test('a node that restarts every two days verifies 40 objects within a month', t =>
  onVirtualTime(t, async world => {
    world.bucket(archive).forbidsDeletion = true
    const points = await pay(world, await world.start('a', ledger), { rounds: 40 })
    await world.stop('a')
    const { name = '' } = points[37] ?? {}
    world.bucket(archive).flipBit(name)
    const repairedByDay: number[] = []
    for (let day = 2; day <= 30; day += 2) {
      world.turnCalendar(2 * dayMs)
      await world.start('a', ledger)
      await world.advance(30_000)
      await world.stop('a')
      repairedByDay.push(repairsOf(world).length)
    }
    t.equal(repairedByDay[5], 0, 'the work is spread over the month')
    t.match(repairsOf(world), { length: 1, 0: name })
    const node = await world.start('a', ledger)
    await world.advance(15_000)
    t.match((await statusOf(node))?.verifiedAt, /^2026-01-/)
  }),
)

t.test('a new writer continues where the previous one stopped', t =>
  onVirtualTime(t, async world => {
    world.bucket(archive).forbidsDeletion = true
    const a = await world.start('a', ledger)
    for (const name of ['b', 'c']) await world.start(name, ledger)
    await world.untilVoters(a, 3)
    const points = await pay(world, a, { rounds: 12 })
    const first = await writerOf(a)
    world.kill(first)
    world.turnCalendar(14 * dayMs)
    await world.advance(25_000)
    const second = await writerOf(world.nodes()[0] ?? a)
    const reads = watchReads(world)
    await world.start(first, ledger)
    world.turnCalendar(7 * dayMs)
    world.kill(second)
    await world.advance(25_000)
    t.notOk(reads().includes(points[3]?.name ?? ''), 'what the previous writer verified is not read again')
    t.ok(reads().includes(points[8]?.name ?? ''), 'the third quarter is read')
  }),
)

for (const obstacle of ['cold', 'unreadable'])
  t.test(`an object that is ${obstacle} does not keep later damage from being repaired`, t =>
    onVirtualTime(t, async world => {
      const bucket = world.bucket(archive)
      await pay(world, await world.start('a', ledger), { rounds: 5 })
      await world.stop('a')
      const [, blocked = '', , damaged = ''] = objectsOf(world)
      if (obstacle === 'cold') bucket.cold.set(blocked, 'GLACIER')
      else
        bucket.fault = ({ operation, name }) => {
          if (operation === 'read' && name === blocked) throw new Error('EIO: i/o error')
        }
      bucket.flipBit(damaged)
      world.turnCalendar(30 * dayMs)
      const node = await world.start('a', ledger)
      await world.advance(60_000)
      t.match(repairsOf(world), { length: 1, 0: damaged })
      if (obstacle === 'cold') t.match(world.logs.join('\n'), /skipped objects in a cold storage class/)
      else t.match(await problemsOf(node), `${blocked} cannot be read: EIO`)
    }),
  )
