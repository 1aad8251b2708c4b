// The shape of an archive, including its gaps: which increments each series should have, and which of them the newest restore point needs.
import { invariant } from '../../../core/assert.ts'
import { isWarm, objectName, type Span } from './archive-names.ts'
import { type ArchiveReader, branchPointOf, ignoreDamage } from './archive-series.ts'
import type { Increment, IncrementRef } from './increment.ts'

/** The increments of one object, or of one gap between objects. */
export interface Extent extends Span {
  readonly series: number
  /** A gap has the name that a single object would have if it filled the gap. */
  readonly name: string
}

export interface ArchiveLayout {
  readonly archive: ArchiveReader
  /**
   * Returns `ref`, or the start of the next series if `ref` is past the end of its own. Returns null past the end of
   * the archive.
   */
  seek(ref: IncrementRef): IncrementRef | null
  /**
   * Returns the smallest object or the gap that covers an increment. The extent is cut where another series branches
   * off, because a repair must keep that boundary.
   */
  extentAt(ref: IncrementRef): Extent
  /**
   * Returns the preceding increment, null at the start of the history, or undefined if no object of the series can be
   * read.
   */
  before(ref: IncrementRef): IncrementRef | null | undefined
  /**
   * Returns the successors of an increment: the starts of the series that branch off there, then the next increment of
   * its own series.
   */
  after(ref: IncrementRef): readonly IncrementRef[]
  /** True if the newest restore point does not need this increment. */
  isSuperseded(ref: IncrementRef): boolean
  /** True if every object that holds this increment is in a cold storage class. */
  isCold(ref: IncrementRef): boolean
  /** Counts the objects from an increment onwards. An object and its repaired copy count once. */
  countFrom(ref: IncrementRef): number
}

export const firstIncrementRef: IncrementRef = { series: 1, number: 1 }

export const compareIncrementRefs = (a: IncrementRef, b: IncrementRef): number =>
  a.series - b.series || a.number - b.number

/** Reads the beginning of one object of each series. */
export async function readLayout(archive: ArchiveReader): Promise<ArchiveLayout> {
  const origins = new Map<number, IncrementRef | null | undefined>([[1, null]])
  for (const series of archive.series()) {
    if ((await archive.objects(series).filter(isWarm)).length === 0) continue
    const origin = await branchPointOf(archive, series).catch(error => ignoreDamage(error) ?? undefined)
    if (origin !== undefined) origins.set(series, origin)
  }
  const newest = archive.series().at(-1) ?? 0
  /** For each series on the path to the newest restore point, its last increment on that path. */
  const needed = new Map([[newest, Number.POSITIVE_INFINITY]])
  for (let at = origins.get(newest); at != null && !needed.has(at.series); at = origins.get(at.series))
    needed.set(at.series, at.number)

  const branchesOf = (series: number): readonly { readonly series: number; readonly at: number }[] =>
    [...origins].flatMap(([other, origin]) =>
      origin?.series === series ? [{ series: other, at: origin.number }] : [],
    )
  const lengthOf = (series: number): number =>
    Math.max(archive.objects(series).highest, ...branchesOf(series).map(({ at }) => at))

  function gapAt({ series, number }: IncrementRef): Span & { readonly name: string } {
    const objects = archive.objects(series)
    const first = objects.gapStart(number)
    const next = objects.after(number)
    const span = { first, last: next === undefined ? Math.max(number, lengthOf(series)) : next.first - 1 }
    return { ...span, name: objectName({ cluster: archive.cluster, series }, span) }
  }

  return {
    archive,
    seek(ref) {
      for (let { series, number } = ref; series <= newest; series += 1, number = 1)
        if (number <= lengthOf(series)) return { series, number }
      return null
    },
    extentAt(ref) {
      const { series, number } = ref
      const { name, first, last } = archive.objects(series).holding(number).at(-1) ?? gapAt(ref)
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
      const holders = archive.objects(series).holding(number)
      return holders.length > 0 && !holders.some(isWarm)
    },
    countFrom(ref) {
      let count = 0
      for (const series of archive.series().filter(one => one >= ref.series))
        count += archive.objects(series).countFrom(series === ref.series ? ref.number : 1)
      return count
    },
  }
}

/** Throws FILE_DAMAGED. */
export async function readIncrement(archive: ArchiveReader, ref: IncrementRef): Promise<Increment> {
  const increment = (await archive.read(ref)).find(({ number }) => number === ref.number)
  invariant(increment !== undefined, () => `the object of increment ${ref.number} does not hold it`)
  return increment
}
