// Archives with many objects, at full size. archive-names.test.ts and archive-locations.long.ts run smaller ones.
import t from 'tap'
import {
  gapsIn,
  objectName,
  planNextMerge,
  sortObjects,
} from '../../../src/features/archive/format/archive-names.ts'
import { onVirtualTime, slowTiming } from '../../support/virtual-cluster.ts'
import { location, payInRounds, startThree } from './tills.ts'

const cluster = '0199f0c1-7b7e-7c4c-9d5e-2b1f6a3c8d01'
const of = { cluster, series: 1 }
const singles = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, place) => [from + place, from + place] as const)

// A month in a location that forbids deletion. Quadratic code would exceed the timeout of the test.
t.test('260,000 unmerged objects are sorted, checked and planned', async t => {
  const names = singles(1, 260_000).map(([first, last]) => ({
    name: objectName(of, { first, last }),
    bytes: 9,
  }))
  const objects = sortObjects(names).get(cluster)?.get(1) ?? []
  t.equal(objects.length, 260_000)
  t.strictSame(gapsIn(objects, 260_000), [])
  t.equal(planNextMerge(objects, 10), null)
})

t.test('the names that members list do not grow with the size of the archive', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(location)
    bucket.forbidsDeletion = true
    const [node] = await startThree(world, { timing: slowTiming })
    if (node === undefined) throw new Error('no node has started')
    await payInRounds(world, node, 40)
    const before = bucket.listedCount
    await payInRounds(world, node, 60)
    // The writer lists two names per round, and each of the other members lists every name once.
    t.ok(bucket.listedCount - before < 400, `${bucket.listedCount - before} names in 60 rounds`)
  }),
)
