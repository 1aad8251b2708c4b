// The names of an archive's objects. All functions are pure.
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

/** A listing after this name starts with the objects that have the same first increment. */
export const nameBefore = ({ name }: ArchiveObject): string => name.slice(0, name.lastIndexOf('-'))

export const isWarm = ({ coldClass }: ArchiveObject): boolean => coldClass === undefined

/** Returns null for a foreign name. */
export function parseObject({
  name,
  bytes,
  coldClass,
}: Omit<ArchiveObject, keyof Span>): (Series & { readonly object: ArchiveObject }) | null {
  const [, cluster, series, first, last] = namePattern.exec(name) ?? []
  const object = { name, bytes, first: Number(first), last: Number(last) }
  if (cluster === undefined || object.first < 1 || object.last < object.first) return null
  return {
    cluster,
    series: Number(series),
    object: coldClass === undefined ? object : { ...object, coldClass },
  }
}
