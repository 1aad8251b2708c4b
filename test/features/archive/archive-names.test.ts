// The names of an archive's objects: which one holds an increment, where the chain ends, and what is joined with what.

import { deepStrictEqual } from 'node:assert'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { isArchiveLocation } from '../../../src/api/history/archive-location.ts'
import { type ArchiveObject, objectName } from '../../../src/features/archive/format/archive-names.ts'
import { lastOf } from '../../../src/features/archive/format/archive-series.ts'
import { SeriesObjects, sortObjects } from '../../../src/features/archive/format/series-objects.ts'
import { planNextMerge } from '../../../src/features/archive/writer/plan-merge.ts'
import { createRandom } from '../../store/random.ts'
import { seed } from '../../support/seed.ts'

const cluster = '0199f0c1-7b7e-7c4c-9d5e-2b1f6a3c8d01'
const of = { cluster, series: 1 }
const objectsOf = (...spans: readonly (readonly [first: number, last: number, bytes?: number])[]) =>
  spans.map(([first, last, bytes = 1]) => ({ name: objectName(of, { first, last }), bytes, first, last }))
function seriesOf(objects) {
  const series = new SeriesObjects(null)
  for (const object of objects) series.add(object)
  return series
}
const plan = (objects, bytesMax, damaged = new Set()) =>
  planNextMerge(seriesOf(objects), { clock: null, bytesMax, damaged })
const spanOf = ({ first, last }: Pick<ArchiveObject, 'first' | 'last'>) => [first, last]
const singles = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, place) => [from + place, from + place] as const)

t.test('names are read back, and strangers are left alone', async t => {
  const name = objectName({ cluster, series: 12 }, { first: 9, last: 16 })
  t.equal(name, `${cluster}/0012/0000000009-0000000016`)
  const found = await sortObjects(
    [
      { name, bytes: 5 },
      { name: 'notes.txt', bytes: 1 },
      { name: `${cluster}/check/17`, bytes: 1 },
      { name: `${cluster}/0012/0000000016-0000000009`, bytes: 1 },
    ],
    null,
  )
  t.strictSame([...found.keys()], [cluster])
  t.strictSame(found.get(cluster)?.get(12)?.all, [{ name, bytes: 5, first: 9, last: 16 }])
})

t.test('the largest holder comes first, and a series ends before its first gap', async t => {
  const objects = seriesOf(objectsOf([1, 1], [2, 2], [1, 8], [9, 9], [11, 11]))
  t.strictSame(objects.holding(2).map(spanOf), [
    [1, 8],
    [2, 2],
  ])
  const end = async series => (await lastOf({ objects: () => series }, 1)).number
  t.equal(await end(objects), 9)
  t.equal(await end(seriesOf(objectsOf([1, 8], [2, 2]))), 8)
  t.equal(await end(seriesOf([])), 0)
})

t.test('after any additions and removals, lookups agree with a scan', async t => {
  const random = createRandom(seed)
  const below = limit => Math.floor(random() * limit)
  const highestOf = objects => Math.max(0, ...objects.map(({ last }) => last))
  const isEven = ({ first }) => first % 2 === 0
  const [series, known] = [seriesOf([]), new Map()]
  for (let step = 0; step < 3000; step += 1) {
    const [first, number] = [1 + below(20), below(30)]
    const span = { first, last: first + below(2) * below(8) }
    const drawn = { ...span, name: `${objectName(of, span)}.${below(2)}`, bytes: 1 }
    if (below(16) >= known.size) {
      series.add(drawn)
      known.set(drawn.name, drawn)
    } else {
      const object = [...known.values()][below(known.size + 1)] ?? drawn
      series.remove(object)
      known.delete(object.name)
    }
    const all = [...known.values()].sort((a, b) => a.first - b.first || b.last - a.last)
    const holders = all.filter(({ first, last }) => first <= number && number <= last)
    const outer = all.filter(({ last }, index) => last > highestOf(all.slice(0, index)))
    deepStrictEqual(series.all, all)
    deepStrictEqual(new Set(series.holding(number)), new Set(holders))
    deepStrictEqual(
      [series.highest, series.highestOf(isEven)],
      [highestOf(all), highestOf(all.filter(isEven))],
    )
    deepStrictEqual(
      series.after(number),
      all.find(({ first }) => first > number),
    )
    deepStrictEqual(series.countFrom(number), outer.filter(({ last }) => last >= number).length)
    if (holders.length === 0)
      deepStrictEqual(series.gapStart(number), highestOf(all.filter(({ last }) => last < number)) + 1)
  }
  t.pass(`seed ${seed}`)
})

t.test('eight neighbours are joined, then eight of those, up to a size', async t => {
  t.equal(await plan(objectsOf(...singles(1, 7)), 100), null)
  t.match(await plan(objectsOf(...singles(1, 17)), 100), { span: { first: 1, last: 8 }, isWritten: false })
  t.match(await plan(objectsOf([1, 8], ...singles(9, 17)), 100), { span: { first: 9, last: 16 } })
  const eights = Array.from({ length: 8 }, (_, place) => [place * 8 + 1, place * 8 + 8, 8] as const)
  t.match(await plan(objectsOf(...eights), 100), { span: { first: 1, last: 64 } })
  t.equal(await plan(objectsOf(...eights), 63), null, 'the result would be too large')
})

t.test('what a joined object holds already only has to go', async t => {
  const next = await plan(objectsOf([1, 8], [9, 9], [10, 10], [9, 16], [3, 3], ...singles(17, 24)), 100)
  t.match(next, { span: { first: 1, last: 8 }, isWritten: true })
  t.strictSame(next?.parts.map(spanOf), [[3, 3]])
})

t.test('gaps are found up to a given increment', async t => {
  const objects = seriesOf(objectsOf([2, 2], [3, 10], [4, 4], [13, 13]))
  t.strictSame((await objects.gaps(15)).map(spanOf), [
    [1, 1],
    [11, 12],
    [14, 15],
  ])
  t.strictSame((await objects.gaps(11)).map(spanOf), [
    [1, 1],
    [11, 11],
  ])
})

t.test(
  'a group with a repaired, cold, damaged or missing object stays as it is, and later groups are merged',
  async t => {
    const objects = objectsOf(...singles(1, 16))
    const [first, ...rest] = objects as [ArchiveObject, ...ArchiveObject[]]
    const later = { span: { first: 9, last: 16 } }
    t.match(await plan([first, { ...first, name: `${first.name}.17` }, ...rest], 100), later)
    t.match(await plan([{ ...first, coldClass: 'GLACIER' }, ...rest], 100), later)
    t.match(await plan(objects, 100, new Set([first.name])), later)
    t.match(await plan(rest, 100), later)
  },
)

// Three days in a location that forbids deletion. large-archive.long.ts has a month.
t.test('26,000 unmerged objects are sorted, checked and planned', async t => {
  const names = singles(1, 26_000).map(([first, last]) => ({
    name: objectName(of, { first, last }),
    bytes: 9,
  }))
  const objects = (await sortObjects(names.toReversed(), null)).get(cluster).get(1)
  t.equal(objects.all.length, 26_000)
  t.strictSame(await objects.gaps(26_000), [])
  t.equal(await planNextMerge(objects, { clock: null, bytesMax: 10, damaged: new Set() }), null)
})

t.test('a busy year is some hundred objects', async t => {
  let objects: readonly ArchiveObject[] = []
  const bytesMax = 32 * 1024 * 1024
  // Every tenth second, for a day; larger numbers only repeat it.
  for (let number = 1; number <= 8640; number += 1) {
    objects = [...objects, { name: `${number}`, bytes: 2000, first: number, last: number }]
    for (
      let next = number % 8 === 0 ? await plan(objects, bytesMax) : null;
      next !== null;
      next = await plan(objects, bytesMax)
    ) {
      const { span, parts } = next
      const bytes = parts.reduce((sum, part) => sum + part.bytes, 0)
      objects = [...objects.filter(one => !parts.includes(one)), { name: '', bytes, ...span }].sort(
        (a, b) => a.first - b.first,
      )
    }
  }
  t.ok(objects.length < 40, `${objects.length} objects`)
})

t.test('a folder is one that can have such a path', async t => {
  const folder = pathToFileURL('/mnt').href
  t.ok(isArchiveLocation(`${folder}/my archive`))
  t.notOk(isArchiveLocation(`${folder}/100%`))
  t.notOk(isArchiveLocation(`${folder}%2Farchive`))
})

t.test('a place says no password', async t => {
  t.ok(isArchiveLocation('s3://bucket/x?endpoint=https://s3.example.org'))
  t.notOk(isArchiveLocation('s3://bucket/x?endpoint=https://me:secret@s3.example.org'))
  t.notOk(isArchiveLocation('s3://me:secret@bucket/x'))
})
