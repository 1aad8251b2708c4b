// Reads an archive: which objects there are, and the increments of a series in order.
import { GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import { type ArchiveObject, chainOf, objectName, objectsWith, sortObjects } from './archive-names.ts'
import { decodeObject, type Increment, type Place } from './increment.ts'
import type { ObjectStore } from './object-store.ts'

/** Enough for the first header of an object. */
const beginningBytes = 256 * 1024

const listsMax = 10

export interface ArchiveReader {
  readonly cluster: string
  /** Series with objects, ascending. */
  series(): readonly number[]
  objects(series: number): readonly ArchiveObject[]
  /** The storage class of an object that cannot be read without restoring it first. Undefined for other objects. */
  coldClass(name: string): string | undefined
  /**
   * Returns all increments of an intact object that holds this place. If there is none, throws FILE_DAMAGED with the place (see
   * {@link damagedPlaceOf}).
   */
  read(place: Place): Promise<readonly Increment[]>
  /** The first increment of an object, or of its repaired copy. Its entries may be missing. */
  first(series: number, object: ArchiveObject): Promise<Increment>
}

/** The place that a FILE_DAMAGED error of an archive reader is about. */
export const damagedPlaceOf = (error: unknown): Place | undefined =>
  isGlynError(error) ? (error.details as { readonly place?: Place } | undefined)?.place : undefined

export const damagedAt = (place: Place, error: GlynError): GlynError =>
  new GlynError('FILE_DAMAGED', error.message, { details: { ...(error.details as object), place } })

/** A list takes time. What was joined meanwhile may be in it neither in parts nor whole, so only one that comes twice counts. */
async function listSteadily(
  store: Pick<ObjectStore, 'location' | 'list'>,
  prefix: string,
  signal: AbortSignal,
): ReturnType<ObjectStore['list']> {
  let before: string | null = null
  for (let left = listsMax; left > 0; left -= 1) {
    const objects = await store.list(prefix, signal)
    const names = objects
      .map(({ name }) => name)
      .sort()
      .join('\n')
    if (names === before) return objects
    before = names
  }
  throw new GlynError('UNAVAILABLE', `${store.location}: what is there changed ${listsMax} times in a row`)
}

export async function readArchive(
  store: Pick<ObjectStore, 'location' | 'list' | 'read'>,
  cluster: string,
  signal: AbortSignal,
): Promise<ArchiveReader> {
  let found: ReadonlyMap<number, readonly ArchiveObject[]> = new Map()
  let cold: ReadonlyMap<string, string | undefined> = new Map()
  const refresh = async (): Promise<void> => {
    const listed = await listSteadily(store, `${cluster}/`, signal)
    found = sortObjects(listed).get(cluster) ?? new Map()
    cold = new Map(listed.filter(one => one.coldClass !== undefined).map(one => [one.name, one.coldClass]))
  }
  await refresh()
  const objects = (series: number): readonly ArchiveObject[] => found.get(series) ?? []

  async function readOne({ series, number }: Place): Promise<readonly Increment[] | GlynError> {
    const single = objectName({ cluster, series }, { first: number, last: number })
    let fault = new GlynError(
      'FILE_DAMAGED',
      `${store.location}: ${single} is missing, and no other one holds it`,
    )
    // A damaged original is older than its repaired copy, so a lifecycle rule moves it to cold storage first.
    const holders = objectsWith(objects(series), number).toSorted(
      (a, b) => Number(cold.has(a.name)) - Number(cold.has(b.name)),
    )
    for (const object of holders) {
      signal.throwIfAborted()
      const bytes = await store.read(object.name, signal)
      if (bytes === null) continue
      try {
        return await decodeObject(bytes, `${store.location}: ${object.name}`, { span: object })
      } catch (error) {
        if (!(error instanceof GlynError)) throw error
        fault = error
      }
    }
    return fault
  }

  async function read(place: Place): Promise<readonly Increment[]> {
    const found = await readOne(place)
    if (!(found instanceof GlynError)) return found
    // It may have been joined with others since the list was made.
    await refresh()
    const again = await readOne(place)
    if (again instanceof GlynError) throw damagedAt(place, again)
    return again
  }

  return {
    cluster,
    series: () => [...found.keys()].sort((a, b) => a - b),
    objects,
    coldClass: name => cold.get(name),
    read,
    async first(series, object) {
      const name = `${store.location}: ${object.name}`
      const place = { series, number: object.first }
      const hasCopy = (): boolean => objectsWith(objects(series), object.first).length > 1
      const bytes =
        cold.has(object.name) && hasCopy()
          ? null
          : await store.read(object.name, signal, { bytesMax: beginningBytes })
      try {
        const [increment] =
          bytes === null ? [] : await decodeObject(bytes, name, { span: object, isBeginning: true })
        if (increment !== undefined) return increment
      } catch (error) {
        if (!hasCode(error, 'FILE_DAMAGED')) throw error
        if (!hasCopy()) throw damagedAt(place, error)
      }
      const increment = (await read(place)).find(({ number }) => number === object.first)
      if (increment !== undefined) return increment
      throw damagedAt(place, new GlynError('FILE_DAMAGED', `${name} has no beginning`))
    },
  }
}

/** Yields increments backwards from a place, through the series that it goes on from. What is damaged is left out, or thrown. */
export async function* backwards(
  archive: ArchiveReader,
  from: Place,
  { isStrict = false }: { readonly isStrict?: boolean } = {},
): AsyncGenerator<{ readonly place: Place; readonly increment: Increment }, void, undefined> {
  for (let place: Place | null = from; place !== null && place.number > 0; ) {
    const { series, number }: Place = place
    let increments: readonly Increment[]
    try {
      increments = await archive.read(place)
    } catch (error) {
      if (isStrict || !(error instanceof GlynError && error.code === 'FILE_DAMAGED')) throw error
      const smallest = objectsWith(archive.objects(series), number).at(-1)
      place = { series, number: Math.min(smallest?.first ?? number, number) - 1 }
      continue
    }
    for (const increment of increments.toReversed())
      if (increment.number <= number) yield { place: { series, number: increment.number }, increment }
    const first = increments[0]
    if (first === undefined) return
    place = first.number > 1 ? { series, number: first.number - 1 } : first.after
  }
}

/** When the last object of the newest series begins; null without any. */
export async function newestTime(archive: ArchiveReader): Promise<number | null> {
  const series = archive.series().at(-1)
  const object = series === undefined ? undefined : archive.objects(series).at(-1)
  if (series === undefined || object === undefined) return null
  return Date.parse((await archive.first(series, object)).madeAt)
}

/** The place that a series continues from. Every object of the series records it. Throws FILE_DAMAGED if all of them are damaged. */
export async function afterOf(archive: ArchiveReader, series: number): Promise<Place | null> {
  let fault: unknown = new GlynError(
    'FILE_DAMAGED',
    `all of series ${series} of cluster ${archive.cluster} is missing`,
  )
  const objects = archive.objects(series)
  const readable = objects.filter(({ name }) => archive.coldClass(name) === undefined)
  let hasFailed = false
  for (const object of readable.length > 0 ? readable : objects) {
    try {
      return (await archive.first(series, object)).after
    } catch (error) {
      // One unreadable object must not hide the series. A second one indicates an outage.
      const isDamage = hasCode(error, 'FILE_DAMAGED')
      if (!isDamage && hasFailed) throw error
      if (!hasFailed) fault = error
      hasFailed ||= !isDamage
    }
  }
  throw fault
}

/**
 * The series that lead to the end of the newest one, the oldest first, each with its last increment on that way. What else there is was given up.
 * Throws FILE_DAMAGED.
 */
export async function pathOf(archive: ArchiveReader): Promise<readonly Place[]> {
  const series = archive.series().at(-1)
  if (series === undefined) return []
  const number = archive.objects(series).reduce((most, { last }) => Math.max(most, last), 0)
  const path: Place[] = []
  for (let end: Place | null = { series, number }; end !== null; end = await afterOf(archive, end.series))
    path.unshift(end)
  return path
}

/** The place itself; or where the path turns off before it, for one that was given up. Null: before the beginning. */
export function ontoPath(path: readonly Place[], place: Place | null): Place | null {
  if (place === null) return null
  const end = path.findLast(({ series }) => series <= place.series)
  if (end === undefined) return null
  if (end.series === place.series && place.number <= end.number) return place
  // Beyond the end, it is a place of another archive.
  return end === path.at(-1) ? null : end
}

/**
 * Yields increments forwards from a place on, through the series that go on from there, to the end. Throws FILE_DAMAGED for what is damaged or
 * missing in between.
 */
export async function* forwards(
  archive: ArchiveReader,
  from: Place,
): AsyncGenerator<{ readonly place: Place; readonly increment: Increment }, void, undefined> {
  /** Where a later series goes on from the one before: what follows there is damaged, or of another history. */
  const forks = new Map<string, number>()
  for (const series of archive.series()) {
    if (series <= from.series) continue
    // Nothing of it can be read, so there is no way through it.
    const after = await afterOf(archive, series).catch(ignoreDamage)
    if (after !== null) forks.set(`${after.series}/${after.number}`, series)
  }
  for (let { series, number } = from; ; ) {
    const increments = await archive.read({ series, number })
    let fork: number | undefined
    for (const increment of increments) {
      if (increment.number < number) continue
      number = increment.number
      yield { place: { series, number }, increment }
      fork = forks.get(`${series}/${number}`)
      if (fork !== undefined) break
    }
    if (fork !== undefined) {
      series = fork
      number = 1
    } else if (archive.objects(series).some(({ last }) => last > number)) number += 1
    else return
  }
}

export function ignoreDamage(error: unknown): null {
  if (hasCode(error, 'FILE_DAMAGED')) return null
  throw error
}

/** The last increment of a series before a gap. */
export const lastOf = (archive: ArchiveReader, series: number): Place => ({
  series,
  number: chainOf(archive.objects(series)).last,
})
