// Chooses the objects that the writer merges next.
import { slicesOf, type Turns } from '../../../time/slices.ts'
import { type ArchiveObject, lastRepairMs, type Span } from '../format/archive-names.ts'
import type { SeriesObjects } from '../format/series-objects.ts'

/** This many adjacent objects are merged into one. */
export const mergeGroupSize = 8

export interface MergePlan {
  readonly span: Span
  /** The merged object exists already, and only its parts remain to be deleted. */
  readonly isWritten: boolean
  readonly parts: readonly ArchiveObject[]
}

interface PlanOptions {
  readonly clock: Turns
  /** Limits the merged object. */
  readonly bytesMax: number
  readonly damaged: ReadonlySet<string>
}

/**
 * Returns the next objects to merge, the smallest first, or null. Groups start at fixed numbers, so every writer picks the same ones.
 *
 * Repaired, cold and damaged objects are never merged, and neither is anything that overlaps them: each may hold restore points that the
 * others lack. This leaves at most seven more objects per level of merging.
 */
export async function planNextMerge(objects: SeriesObjects, options: PlanOptions): Promise<MergePlan | null> {
  const isPinned = (object: ArchiveObject): boolean =>
    object.coldClass !== undefined || options.damaged.has(object.name) || lastRepairMs([object]) > 0
  const mergeable: ArchiveObject[] = []
  for await (const runs of slicesOf(await overlapping(objects), options.clock))
    for (const [outer, ...inner] of runs) {
      if (isPinned(outer) || inner.some(object => isPinned(object) || object.last > outer.last)) continue
      if (inner.length > 0)
        return { span: { first: outer.first, last: outer.last }, isWritten: true, parts: inner }
      mergeable.push(outer)
    }
  for (let size = mergeGroupSize; size <= objects.highest; size *= mergeGroupSize) {
    const plan = await firstFullGroup(mergeable, size, options)
    if (plan !== null) return plan
  }
  return null
}

/** Splits the objects into runs that share increments. Most runs have one object. */
async function overlapping(objects: SeriesObjects): Promise<readonly [ArchiveObject, ...ArchiveObject[]][]> {
  const runs: [ArchiveObject, ...ArchiveObject[]][] = []
  let covered = 0
  for await (const slice of objects.slices())
    for (const object of slice) {
      if (object.first <= covered) runs.at(-1)?.push(object)
      else runs.push([object])
      covered = Math.max(covered, object.last)
    }
  return runs
}

/** Finds several objects that together hold exactly one group of `size` increments. */
async function firstFullGroup(
  mergeable: readonly ArchiveObject[],
  size: number,
  { clock, bytesMax }: PlanOptions,
): Promise<MergePlan | null> {
  let group = { first: 0, count: 0, bytes: 0, parts: [] as ArchiveObject[] }
  for await (const slice of slicesOf(mergeable, clock))
    for (const object of slice) {
      const first = object.first - ((object.first - 1) % size)
      if (first !== group.first) group = { first, count: 0, bytes: 0, parts: [] }
      group.count += object.last - object.first + 1
      group.bytes += object.bytes
      group.parts.push(object)
      const isFull = group.count === size && object.last === first + size - 1
      if (isFull && group.parts.length > 1 && group.bytes <= bytesMax)
        return { span: { first, last: object.last }, isWritten: false, parts: group.parts }
    }
  return null
}
