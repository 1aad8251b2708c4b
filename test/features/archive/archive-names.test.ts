// The names of an archive's objects: which one holds an increment, where the chain ends, and what is joined with what.
import t from 'tap'
import { isArchiveLocation } from '../../../src/api/archive-location.ts'
import {
  type ArchiveObject,
  chainOf,
  gapsIn,
  objectName,
  objectsWith,
  planNextMerge,
  sortObjects,
} from '../../../src/features/archive/format/archive-names.ts'

const cluster = '0199f0c1-7b7e-7c4c-9d5e-2b1f6a3c8d01'
const of = { cluster, series: 1 }
const objectsOf = (...spans: readonly (readonly [first: number, last: number, bytes?: number])[]) =>
  sortObjects(spans.map(([first, last, bytes = 1]) => ({ name: objectName(of, { first, last }), bytes })))
    .get(cluster)
    ?.get(1) ?? []
const spanOf = ({ first, last }: Pick<ArchiveObject, 'first' | 'last'>) => [first, last]
const singles = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, place) => [from + place, from + place] as const)

t.test('names are read back, and strangers are left alone', async t => {
  const name = objectName({ cluster, series: 12 }, { first: 9, last: 16 })
  t.equal(name, `${cluster}/0012/0000000009-0000000016`)
  const found = sortObjects([
    { name, bytes: 5 },
    { name: 'notes.txt', bytes: 1 },
    { name: `${cluster}/check/17`, bytes: 1 },
    { name: `${cluster}/0012/0000000016-0000000009`, bytes: 1 },
  ])
  t.strictSame([...found.keys()], [cluster])
  t.strictSame(found.get(cluster)?.get(12), [{ name, bytes: 5, first: 9, last: 16 }])
})

t.test('the chain takes the largest objects, and ends before a gap', async t => {
  const objects = objectsOf([1, 1], [2, 2], [1, 8], [9, 9], [11, 11])
  const { chain, last, isWhole } = chainOf(objects)
  t.strictSame(chain.map(spanOf), [
    [1, 8],
    [9, 9],
  ])
  t.equal(last, 9)
  t.equal(isWhole, false)
  t.strictSame(objectsWith(objects, 2).map(spanOf), [
    [1, 8],
    [2, 2],
  ])
  t.strictSame(chainOf([]), { chain: [], last: 0, isWhole: true })
})

t.test('eight neighbours are joined, then eight of those, up to a size', async t => {
  t.equal(planNextMerge(objectsOf(...singles(1, 7)), 100), null)
  t.match(planNextMerge(objectsOf(...singles(1, 17)), 100), { span: { first: 1, last: 8 }, isWritten: false })
  t.match(planNextMerge(objectsOf([1, 8], ...singles(9, 17)), 100), { span: { first: 9, last: 16 } })
  const eights = Array.from({ length: 8 }, (_, place) => [place * 8 + 1, place * 8 + 8, 8] as const)
  t.match(planNextMerge(objectsOf(...eights), 100), { span: { first: 1, last: 64 } })
  t.equal(planNextMerge(objectsOf(...eights), 63), null, 'the result would be too large')
})

t.test('what a joined object holds already only has to go', async t => {
  const next = planNextMerge(objectsOf([1, 8], [9, 9], [10, 10], [9, 16], [3, 3], ...singles(17, 24)), 100)
  t.match(next, { span: { first: 1, last: 8 }, isWritten: true })
  t.strictSame(next?.parts.map(spanOf), [[3, 3]])
})

t.test('gaps are found up to a given increment', async t => {
  const objects = objectsOf([2, 2], [3, 10], [4, 4], [13, 13])
  t.strictSame(gapsIn(objects, 15).map(spanOf), [
    [1, 1],
    [11, 12],
    [14, 15],
  ])
  t.strictSame(gapsIn(objects, 11).map(spanOf), [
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
    t.match(planNextMerge([first, { ...first, name: `${first.name}.17` }, ...rest], 100), later)
    t.match(planNextMerge([{ ...first, coldClass: 'GLACIER' }, ...rest], 100), later)
    t.match(planNextMerge(objects, 100, new Set([first.name])), later)
    t.match(planNextMerge(rest, 100), later)
  },
)

// Three days in a location that forbids deletion. large-archive.long.ts has a month.
t.test('26,000 unmerged objects are sorted, checked and planned', async t => {
  const names = singles(1, 26_000).map(([first, last]) => ({
    name: objectName(of, { first, last }),
    bytes: 9,
  }))
  const objects = sortObjects(names).get(cluster)?.get(1) ?? []
  t.equal(objects.length, 26_000)
  t.strictSame(gapsIn(objects, 26_000), [])
  t.equal(planNextMerge(objects, 10), null)
})

t.test('a busy year is some hundred objects', async t => {
  let objects: readonly ArchiveObject[] = []
  const bytesMax = 32 * 1024 * 1024
  // Every tenth second, for a day; larger numbers only repeat it.
  for (let number = 1; number <= 8640; number += 1) {
    objects = [...objects, { name: `${number}`, bytes: 2000, first: number, last: number }]
    for (
      let next = number % 8 === 0 ? planNextMerge(objects, bytesMax) : null;
      next !== null;
      next = planNextMerge(objects, bytesMax)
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
  t.ok(isArchiveLocation('file:///mnt/my archive'))
  t.notOk(isArchiveLocation('file:///mnt/100%'))
  t.notOk(isArchiveLocation('file:///mnt%2Farchive'))
})

t.test('a place says no password', async t => {
  t.ok(isArchiveLocation('s3://bucket/x?endpoint=https://s3.example.org'))
  t.notOk(isArchiveLocation('s3://bucket/x?endpoint=https://me:secret@s3.example.org'))
  t.notOk(isArchiveLocation('s3://me:secret@bucket/x'))
})
