// The names of an archive's objects, the gaps between them, and which of them to merge next. All functions are pure.
//
// The history is copied in increments, which are numbered from 1. An object named `<cluster>/<series>/<first>-<last>` holds one or more of
// them. Writers need to agree on nothing but the name: the second one finds it taken. A new series starts when the end of the archive is damaged
// or does not match the history, and records which increment of an earlier series it continues. A repaired object has the suffix `.<time>`.

/** Increments of one series, both ends included. */
export interface Span {
  readonly first: number
  readonly last: number
}

export interface Series {
  readonly cluster: string
  readonly series: number
}

export interface ArchiveObject extends Span {
  readonly name: string
  readonly bytes: number
  /** The storage class, if the object must be restored from it before it can be read. */
  readonly coldClass?: string
}

const namePattern = /^([0-9a-f-]{36})\/(\d{4,})\/(\d{10,})-(\d{10,})(?:\.\d+)?$/
const padded = (number: number, digits: number): string => String(number).padStart(digits, '0')

export const seriesPrefix = ({ cluster, series }: Series): string => `${cluster}/${padded(series, 4)}/`

/** Names sort as their numbers do. */
export const objectName = (of: Series, { first, last }: Span): string =>
  `${seriesPrefix(of)}${padded(first, 10)}-${padded(last, 10)}`

/** The time of the latest repair among these objects, or 0 if there was none. */
export const lastRepairMs = (objects: readonly Pick<ArchiveObject, 'name'>[]): number =>
  objects.reduce((most, { name }) => Math.max(most, Number(/\.(\d+)$/.exec(name)?.[1] ?? 0)), 0)

/** Orders by first increment, and puts a merged object before its parts. */
export const compareSpans = (a: Span, b: Span): number => a.first - b.first || b.last - a.last

/** Groups a listing by cluster and series, and sorts each series. Foreign names are ignored. */
export function sortObjects(
  found: readonly Omit<ArchiveObject, keyof Span>[],
): ReadonlyMap<string, ReadonlyMap<number, readonly ArchiveObject[]>> {
  const clusters = new Map<string, Map<number, ArchiveObject[]>>()
  for (const listed of found) {
    const [, cluster, series, first, last] = namePattern.exec(listed.name) ?? []
    if (cluster === undefined) continue
    const object = { ...listed, first: Number(first), last: Number(last) }
    if (object.first < 1 || object.last < object.first) continue
    const all = clusters.get(cluster) ?? new Map<number, ArchiveObject[]>()
    clusters.set(cluster, all)
    const objects = all.get(Number(series)) ?? []
    all.set(Number(series), objects)
    objects.push(object)
  }
  for (const all of clusters.values()) for (const objects of all.values()) objects.sort(compareSpans)
  return clusters
}

/** The objects that hold an increment, the largest first. */
export const objectsWith = (objects: readonly ArchiveObject[], number: number): readonly ArchiveObject[] =>
  objects
    .filter(({ first, last }) => first <= number && number <= last)
    .sort((a, b) => b.last - b.first - (a.last - a.first))

/**
 * Returns the largest objects that form a contiguous chain from increment 1. `isWhole` is true if no object lies beyond
 * a gap.
 */
export function chainOf(objects: readonly ArchiveObject[]): {
  readonly chain: readonly ArchiveObject[]
  readonly last: number
  readonly isWhole: boolean
} {
  const chain: ArchiveObject[] = []
  let last = 0
  // The objects are sorted, so one pass is enough.
  for (const object of objects) {
    if (object.first > last + 1) break
    if (object.last <= last) continue
    chain.push(object)
    last = object.last
  }
  return { chain, last, isWhole: objects.every(object => object.last <= last) }
}

/** The highest increment number, regardless of gaps. 0 without objects. */
export const highestNumber = (objects: readonly Span[]): number =>
  objects.reduce((most, { last }) => Math.max(most, last), 0)

/** The increments from 1 to `through` that none of the sorted objects holds. */
export function gapsIn(objects: readonly Span[], through: number): readonly Span[] {
  const gaps: Span[] = []
  let covered = 0
  for (const { first, last } of objects) {
    if (first > through) break
    if (first > covered + 1) gaps.push({ first: covered + 1, last: first - 1 })
    covered = Math.max(covered, last)
  }
  return covered < through ? [...gaps, { first: covered + 1, last: through }] : gaps
}

/** This many adjacent objects are merged into one. */
export const mergeGroupSize = 8

export interface MergePlan {
  readonly span: Span
  /** The merged object exists already, and only its parts remain to be deleted. */
  readonly isWritten: boolean
  readonly parts: readonly ArchiveObject[]
}

/**
 * Returns the next objects to merge, the smallest first, or null. Groups start at fixed numbers, so every writer picks the same ones.
 * `bytesMax` limits the merged object.
 *
 * Repaired, cold and damaged objects are never merged, and neither is anything that overlaps them: each may hold restore points that the
 * others lack. This leaves at most seven more objects per level of merging.
 */
export function planNextMerge(
  objects: readonly ArchiveObject[],
  bytesMax: number,
  damaged: Pick<ReadonlySet<string>, 'has'> = new Set(),
): MergePlan | null {
  const isPinned = (object: ArchiveObject): boolean =>
    object.coldClass !== undefined || damaged.has(object.name) || lastRepairMs([object]) > 0
  const mergeable: ArchiveObject[] = []
  for (const [outer, ...inner] of overlapping(objects)) {
    if (isPinned(outer) || inner.some(object => isPinned(object) || object.last > outer.last)) continue
    if (inner.length > 0)
      return { span: { first: outer.first, last: outer.last }, isWritten: true, parts: inner }
    mergeable.push(outer)
  }
  for (let size = mergeGroupSize; size <= (mergeable.at(-1)?.last ?? 0); size *= mergeGroupSize) {
    for (const [group, parts] of Map.groupBy(mergeable, ({ first }) => Math.floor((first - 1) / size))) {
      const span = { first: group * size + 1, last: (group + 1) * size }
      const count = parts.reduce((sum, { first, last }) => sum + last - first + 1, 0)
      const bytes = parts.reduce((sum, part) => sum + part.bytes, 0)
      const isFull = count === size && parts.at(-1)?.last === span.last
      if (isFull && parts.length > 1 && bytes <= bytesMax) return { span, isWritten: false, parts }
    }
  }
  return null
}

/** Splits sorted objects into runs that share increments. Most runs have one object. */
function overlapping(objects: readonly ArchiveObject[]): readonly [ArchiveObject, ...ArchiveObject[]][] {
  const runs: [ArchiveObject, ...ArchiveObject[]][] = []
  let covered = 0
  for (const object of objects) {
    if (object.first <= covered) runs.at(-1)?.push(object)
    else runs.push([object])
    covered = Math.max(covered, object.last)
  }
  return runs
}
