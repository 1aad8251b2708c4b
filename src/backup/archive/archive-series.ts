// Reads an archive: which objects there are, and the increments of a series in order.
import { GlynError, hasCode } from '../../core/errors.ts'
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
  /** Those of the object that holds it, with this one. Throws FILE_DAMAGED when none does, or each that does is damaged. */
  read(place: Place): Promise<readonly Increment[]>
  /** The first increment of an object; its entries may be missing. */
  first(series: number, object: ArchiveObject): Promise<Increment>
}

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
  const refresh = async (): Promise<void> => {
    found = sortObjects(await listSteadily(store, `${cluster}/`, signal)).get(cluster) ?? new Map()
  }
  await refresh()
  const objects = (series: number): readonly ArchiveObject[] => found.get(series) ?? []

  async function readOne({ series, number }: Place): Promise<readonly Increment[] | GlynError> {
    const single = objectName({ cluster, series }, { first: number, last: number })
    let fault = new GlynError(
      'FILE_DAMAGED',
      `${store.location}: ${single} is missing, and no other one holds it`,
    )
    for (const object of objectsWith(objects(series), number)) {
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
    if (again instanceof GlynError) throw again
    return again
  }

  return {
    cluster,
    series: () => [...found.keys()].sort((a, b) => a - b),
    objects,
    read,
    async first(series, object) {
      const bytes = await store.read(object.name, signal, { bytesMax: beginningBytes })
      const increments =
        bytes === null
          ? (await read({ series, number: object.first })).filter(({ number }) => number === object.first)
          : await decodeObject(bytes, `${store.location}: ${object.name}`, {
              span: object,
              isBeginning: true,
            })
      const [increment] = increments
      if (increment !== undefined) return increment
      throw new GlynError('FILE_DAMAGED', `${store.location}: ${object.name} has no beginning`)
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

/** What a series goes on from: each of its objects says so. Throws FILE_DAMAGED when none can be read. */
async function afterOf(archive: ArchiveReader, series: number): Promise<Place | null> {
  let fault = new GlynError(
    'FILE_DAMAGED',
    `all of series ${series} of cluster ${archive.cluster} is missing`,
  )
  for (const object of archive.objects(series)) {
    try {
      return (await archive.first(series, object)).after
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      fault = error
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
