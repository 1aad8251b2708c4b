// The names of an archive's objects, and which of them are to be joined. Pure.
//
// `<cluster>/<series>/<first>-<last>`: the history is copied in increments that are numbered from 1, and an object holds one or more of
// them. The name is all that two writers have to agree on: who comes second finds that it is taken. A series begins anew where the archive
// does not fit the history any more, and says which increment of an earlier series it goes on from. One that was damaged, and written again, has
// the time of that after its name, and so has what it is joined into.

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
}

const form = /^([0-9a-f-]{36})\/(\d{4,})\/(\d{10,})-(\d{10,})(?:\.\d+)?$/
const padded = (number: number, digits: number): string => String(number).padStart(digits, '0')

export const seriesPrefix = ({ cluster, series }: Series): string => `${cluster}/${padded(series, 4)}/`

/** Names sort as their numbers do. */
export const objectName = (of: Series, { first, last }: Span): string =>
  `${seriesPrefix(of)}${padded(first, 10)}-${padded(last, 10)}`

/** When the last of these objects was written again; 0 when none was. */
export const writtenAgainMs = (objects: readonly Pick<ArchiveObject, 'name'>[]): number =>
  objects.reduce((most, { name }) => Math.max(most, Number(/\.(\d+)$/.exec(name)?.[1] ?? 0)), 0)

/** By cluster and series, in order. What has another name is not ours, and left alone. */
export function sortObjects(
  found: readonly { readonly name: string; readonly bytes: number }[],
): ReadonlyMap<string, ReadonlyMap<number, readonly ArchiveObject[]>> {
  const clusters = new Map<string, Map<number, ArchiveObject[]>>()
  for (const { name, bytes } of found) {
    const [, cluster, series, first, last] = form.exec(name) ?? []
    if (cluster === undefined) continue
    const object = { name, bytes, first: Number(first), last: Number(last) }
    if (object.first < 1 || object.last < object.first) continue
    const all = clusters.get(cluster) ?? new Map<number, ArchiveObject[]>()
    clusters.set(cluster, all)
    all.set(Number(series), [...(all.get(Number(series)) ?? []), object])
  }
  for (const all of clusters.values())
    for (const objects of all.values()) objects.sort((a, b) => a.first - b.first || b.last - a.last)
  return clusters
}

/** Those that hold an increment: the largest, which the others were joined into, first. */
export const objectsWith = (objects: readonly ArchiveObject[], number: number): readonly ArchiveObject[] =>
  objects
    .filter(({ first, last }) => first <= number && number <= last)
    .sort((a, b) => b.last - b.first - (a.last - a.first))

/** The largest objects that follow each other from increment 1 on. `isWhole`: nothing lies after a gap. */
export function chainOf(objects: readonly ArchiveObject[]): {
  readonly chain: readonly ArchiveObject[]
  readonly last: number
  readonly isWhole: boolean
} {
  const chain: ArchiveObject[] = []
  let last = 0
  // In order, so that none is looked at twice.
  for (const object of objects) {
    if (object.first > last + 1) break
    if (object.last <= last) continue
    chain.push(object)
    last = object.last
  }
  return { chain, last, isWhole: objects.every(object => object.last <= last) }
}

/** So many neighbours become one. */
export const joinCount = 8

export interface Join {
  readonly span: Span
  /** It is there already, and only the parts have to go. */
  readonly isMade: boolean
  readonly parts: readonly ArchiveObject[]
}

/**
 * The next objects to join, the smallest first; null when all is done. Groups begin at fixed numbers, so that every writer finds the same
 * ones. `bytesMax`: of the result.
 */
export function nextJoin(objects: readonly ArchiveObject[], bytesMax: number): Join | null {
  const { chain, last } = chainOf(objects)
  // In order: what lies in a larger one follows it.
  let outer: ArchiveObject | undefined
  const inner: ArchiveObject[] = []
  for (const object of objects) {
    if (outer !== undefined && object.last <= outer.last) inner.push(object)
    else if (inner.length > 0) break
    else outer = object
  }
  if (outer !== undefined && inner.length > 0)
    return { span: { first: outer.first, last: outer.last }, isMade: true, parts: inner }
  for (let size = joinCount; size <= last; size *= joinCount) {
    const groups = new Map<number, ArchiveObject[]>()
    for (const object of chain) {
      const group = Math.floor((object.first - 1) / size)
      // One that reaches into the next group is larger than this size.
      if (Math.floor((object.last - 1) / size) !== group) continue
      groups.set(group, [...(groups.get(group) ?? []), object])
    }
    for (const [group, parts] of groups) {
      const span = { first: group * size + 1, last: (group + 1) * size }
      const isFull = parts[0]?.first === span.first && parts.at(-1)?.last === span.last
      const bytes = parts.reduce((sum, part) => sum + part.bytes, 0)
      if (isFull && parts.length > 1 && bytes <= bytesMax) return { span, isMade: false, parts }
    }
  }
  return null
}
