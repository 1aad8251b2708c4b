// The shape of an archive, including its gaps: which increments each series should have, and which of them the newest restore point needs.
import { invariant } from '../../core/assert.ts'
import { objectName, objectsWith, type Span } from './archive-names.ts'
import { type ArchiveReader, afterOf, ignoreDamage } from './archive-series.ts'
import type { Increment, Place } from './increment.ts'

/** The increments of one object, or of one gap between objects. */
export interface Extent extends Span {
  readonly series: number
  /** A gap has the name that a single object would have in its place. */
  readonly name: string
}

export interface ArchiveLayout {
  readonly archive: ArchiveReader
  /** The place itself, or the start of the next series if the place is past the end of its own. Null: the archive ends before it. */
  seek(place: Place): Place | null
  /** The smallest object or the gap at a place. It is cut where another series branches off, because a repair must keep that boundary. */
  extentAt(place: Place): Extent
  /** The increment that precedes a place. Null: the place is the start of the history. Undefined: no object of its series can be read. */
  before(place: Place): Place | null | undefined
  /** The increments that continue from a place: the starts of the series that branch off there, then the next one of its own series. */
  after(place: Place): readonly Place[]
  /** True if the newest restore point does not need this increment. */
  isSuperseded(place: Place): boolean
  /** True if every object that holds this place is in a cold storage class. */
  isCold(place: Place): boolean
  /** The number of objects from a place on. An object and its repaired copy count once. */
  countFrom(place: Place): number
}

export const firstPlace: Place = { series: 1, number: 1 }

export const comparePlaces = (a: Place, b: Place): number => a.series - b.series || a.number - b.number

/** Reads the beginning of one object of each series. */
export async function readLayout(archive: ArchiveReader): Promise<ArchiveLayout> {
  const isColdObject = ({ name }: { readonly name: string }): boolean => archive.coldClass(name) !== undefined
  const origins = new Map<number, Place | null | undefined>([[1, null]])
  for (const series of archive.series()) {
    if (archive.objects(series).every(isColdObject)) continue
    const origin = await afterOf(archive, series).catch(error => ignoreDamage(error) ?? undefined)
    if (origin !== undefined) origins.set(series, origin)
  }
  const newest = archive.series().at(-1) ?? 0
  /** For each series on the way to the newest restore point, its last increment on that way. */
  const needed = new Map([[newest, Number.POSITIVE_INFINITY]])
  for (let at = origins.get(newest); at != null && !needed.has(at.series); at = origins.get(at.series))
    needed.set(at.series, at.number)

  const branchesOf = (series: number): readonly { readonly series: number; readonly at: number }[] =>
    [...origins].flatMap(([other, origin]) =>
      origin?.series === series ? [{ series: other, at: origin.number }] : [],
    )
  const lengthOf = (series: number): number =>
    Math.max(
      archive.objects(series).reduce((most, { last }) => Math.max(most, last), 0),
      ...branchesOf(series).map(({ at }) => at),
    )

  function gapAt({ series, number }: Place): Span & { readonly name: string } {
    const objects = archive.objects(series)
    const first = objects.reduce((most, { last }) => (last < number ? Math.max(most, last) : most), 0) + 1
    const next = objects.find(object => object.first > number)
    const span = { first, last: next === undefined ? Math.max(number, lengthOf(series)) : next.first - 1 }
    return { ...span, name: objectName({ cluster: archive.cluster, series }, span) }
  }

  return {
    archive,
    seek(place) {
      for (let { series, number } = place; series <= newest; series += 1, number = 1)
        if (number <= lengthOf(series)) return { series, number }
      return null
    },
    extentAt(place) {
      const { series, number } = place
      const { name, first, last } = objectsWith(archive.objects(series), number).at(-1) ?? gapAt(place)
      const branches = branchesOf(series).map(({ at }) => at)
      return {
        series,
        name,
        first: Math.max(first, ...branches.filter(at => at < number).map(at => at + 1)),
        last: Math.min(last, ...branches.filter(at => at >= number)),
      }
    },
    before: ({ series, number }) => (number > 1 ? { series, number: number - 1 } : origins.get(series)),
    after: ({ series, number }) => [
      ...branchesOf(series)
        .filter(({ at }) => at === number)
        .map(branch => ({ series: branch.series, number: 1 }))
        .reverse(),
      ...(number < lengthOf(series) ? [{ series, number: number + 1 }] : []),
    ],
    isSuperseded: ({ series, number }) => number > (needed.get(series) ?? 0),
    isCold({ series, number }) {
      const holders = objectsWith(archive.objects(series), number)
      return holders.length > 0 && holders.every(isColdObject)
    },
    countFrom(place) {
      let count = 0
      for (const series of archive.series().filter(one => one >= place.series)) {
        let through = series === place.series ? place.number - 1 : 0
        for (const { last } of archive.objects(series)) {
          if (last > through) count += 1
          through = Math.max(through, last)
        }
      }
      return count
    },
  }
}

/** Throws FILE_DAMAGED. */
export async function readIncrement(archive: ArchiveReader, place: Place): Promise<Increment> {
  const increment = (await archive.read(place)).find(({ number }) => number === place.number)
  invariant(increment !== undefined, () => `the object of increment ${place.number} does not hold it`)
  return increment
}
