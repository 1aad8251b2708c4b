// Archives with many objects, at full size. archive-names.test.ts and archive-locations.long.ts run smaller ones.

import { linkSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { objectName } from '../../../src/features/archive/format/archive-names.ts'
import { sortObjects } from '../../../src/features/archive/format/series-objects.ts'
import { openFolderStore } from '../../../src/features/archive/locations/folder-store.ts'
import { planNextMerge } from '../../../src/features/archive/writer/plan-merge.ts'
import { directoryOf } from '../../support/directory-of.ts'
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
  const objects = (await sortObjects(names.toReversed(), null)).get(cluster).get(1)
  t.equal(objects.all.length, 260_000)
  t.strictSame(await objects.gaps(260_000), [])
  t.equal(await planNextMerge(objects, { clock: null, bytesMax: 10, damaged: new Set() }), null)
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

t.test('a large folder is read in a thread, and listed in slices', async t => {
  const root = directoryOf(t)
  const folder = join(root, cluster, '0001')
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(root, '.content'), 'abc')
  const names = singles(1, 10_500).map(([first, last]) => objectName(of, { first, last }))
  for (const name of names) linkSync(join(root, '.content'), join(root, name))
  const [store, { signal }] = [openFolderStore(pathToFileURL(root)), new AbortController()]
  const list = options => store.list(`${cluster}/0001/`, signal, options)
  const threads = []
  const onThread = ({ threadId }) => threads.push(threadId)
  process.on('worker', onThread)
  t.teardown(() => process.off('worker', onThread))

  t.equal((await list()).map(({ name }) => name).join(), names.join())
  t.same(await list({ after: names.at(-2) }), [{ name: names.at(-1), bytes: 3 }])
  t.equal(threads.length, 2)

  let turn = 0
  const turns = new Set()
  await list({
    onProgress() {
      turns.add(turn)
      setImmediate(() => turn++)
    },
  })
  t.equal(turns.size, 6)

  rmSync(folder, { recursive: true })
  t.same(await list(), [], 'the thread passes on the code of its error')
  await store.create(names[0], Buffer.from('a'), signal)
  await list()
  threads.length = 0
  t.same(await list(), [{ name: names[0], bytes: 1 }])
  t.same(threads, [], 'a folder that has shrunk needs no thread')
})
