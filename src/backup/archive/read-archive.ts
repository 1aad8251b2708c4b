// Reads an archive as a backup of a moment: the bytes of one, up to the last restore point before it. So all that is true of backups is
// true of archives, and `restore` and `verify` know nothing of them.
import { createHash } from 'node:crypto'
import { GlynError, hasCode } from '../../core/errors.ts'
import { formatToken } from '../../core/token.ts'
import { encodeEntries } from '../../pubsub/topic-message.ts'
import type { BackupEnd, BackupHeader } from '../backup-contents.ts'
import { backupVersion } from '../backup-contents.ts'
import { backupMagic, encodeFrame } from '../backup-frames.ts'
import { objectsWith, sortObjects } from './archive-names.ts'
import { type ArchiveReader, backwards, ignoreDamage, lastOf, readArchive } from './archive-series.ts'
import { type Ends, type Increment, isYetToCome, type Place, unpack } from './increment.ts'
import type { ObjectStore } from './object-store.ts'
import { removedAfter } from './removed-later.ts'

export interface ArchiveMoment {
  /** Null: the newest restore point. */
  readonly atMs: number | null
  /** Needed where the archive holds several. With `/2` after it: the second series only, where two copies of a cluster have written. */
  readonly cluster?: string | undefined
  readonly signal: AbortSignal
}

const iso = (timeMs: number): string => new Date(timeMs).toISOString()

/** Throws ENTITY_NOT_FOUND when there is no restore point before that moment, INVALID_ARGUMENT when it is not clear which cluster is meant, FILE_DAMAGED. */
export async function* archiveAsBackup(
  store: ObjectStore,
  { atMs, cluster, signal }: ArchiveMoment,
): AsyncGenerator<Uint8Array, void, undefined> {
  const [id, only] = cluster?.split('/') ?? []
  const archive = await readArchive(store, await chooseCluster(store, { cluster: id, signal }), signal)
  const { place, increment } = await findPoint(archive, atMs, {
    location: store.location,
    only: only === undefined ? null : Number(only),
  })
  const { ends, madeAt, point } = increment
  const removedLater = await removedAfter(archive, { place, increment }, store.location)
  const header: BackupHeader = {
    version: backupVersion,
    cluster: increment.cluster,
    token: formatToken(new Map([...ends].map(([partition, { index }]) => [partition, index]))),
    restorePoint:
      point?.lacks === undefined
        ? { isMade: true, closedMs: point?.closedMs ?? 0 }
        : { isMade: false, why: point.lacks },
    takenAt: madeAt,
    nodeVersion: increment.nodeVersion,
    isMixed: true,
    ...(removedLater.aggregates.length > 0 ||
    removedLater.unreadable !== null ||
    removedLater.writtenAgainAt !== undefined
      ? { removedLater }
      : {}),
  }
  const sha256 = createHash('sha256')
  const pass = (bytes: Buffer): Buffer => {
    sha256.update(bytes)
    return bytes
  }
  yield pass(Buffer.concat([backupMagic, encodeFrame('header', Buffer.from(JSON.stringify(header)))]))
  for await (const { partition, entries } of entriesThrough(archive, place, store.location))
    yield pass(encodeFrame('entries', encodeEntries({ partition, entries })))
  const end: BackupEnd = {
    partitions: [...ends].map(([partition, { index, hash }]) => ({
      ...{ partition, index },
      hash: Buffer.from(hash).toString('hex'),
    })),
    sha256: sha256.digest('hex'),
  }
  yield encodeFrame('end', Buffer.from(JSON.stringify(end)))
}

async function chooseCluster(
  store: ObjectStore,
  { cluster, signal }: Pick<ArchiveMoment, 'cluster' | 'signal'>,
): Promise<string> {
  const found = sortObjects(await store.list(cluster === undefined ? '' : `${cluster}/`, signal))
  const [only, ...others] = found.keys()
  if (only === undefined) {
    const what = cluster === undefined ? 'no archive of a cluster' : `nothing of cluster ${cluster}`
    throw new GlynError('ENTITY_NOT_FOUND', `there is ${what} at ${store.location}`)
  }
  if (others.length === 0) return only
  const each = await Promise.all([...found.keys()].map(one => describe(store, one, signal)))
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${store.location} has the history of ${found.size} clusters; name one with --cluster: ${each.join('; ')}`,
  )
}

async function describe(store: ObjectStore, cluster: string, signal: AbortSignal): Promise<string> {
  const archive = await readArchive(store, cluster, signal)
  for await (const { increment } of backwards(archive, lastOf(archive, archive.series().at(-1) ?? 0)))
    return `${cluster}, topic ${increment.cluster.topic}, until ${increment.madeAt}`
  return `${cluster}, damaged`
}

/** The newest series that had begun by then, and in it the last restore point that was made by then. */
async function findPoint(
  archive: ArchiveReader,
  atMs: number | null,
  { location, only }: { readonly location: string; readonly only: number | null },
): Promise<{ readonly place: Place; readonly increment: Increment }> {
  const isBefore = ({ madeAt }: Increment): boolean => atMs === null || Date.parse(madeAt) <= atMs
  let earliest: string | null = null
  for (const series of archive.series().toReversed()) {
    if (only !== null && series !== only) continue
    const objects = archive.objects(series)
    const last = await lastBegun(archive, series, atMs)
    // An older restore point in place of one that is damaged would be a loss that nobody hears of.
    for await (const found of backwards(archive, { series, number: last }, { isStrict: true })) {
      if (found.increment.point === null) continue
      if (isBefore(found.increment)) {
        if (atMs !== null) await checkTimes(archive, found, { atMs, location })
        if (only === null) await checkAlone(archive, series, { atMs, location })
        return found
      }
      earliest = found.increment.madeAt
    }
    const [first] = objects
    if (first !== undefined) earliest = (await archive.first(series, first)).madeAt
  }
  const when = atMs === null ? '' : ` of ${iso(atMs)} or before; the first one is of about ${earliest}`
  throw new GlynError('ENTITY_NOT_FOUND', `${location} has no restore point${when}`)
}

/**
 * The last increment of the objects of a series that begin by then; 0 for none. Throws FILE_DAMAGED only where it depends on one that is
 * damaged.
 */
async function lastBegun(archive: ArchiveReader, series: number, atMs: number | null): Promise<number> {
  const objects = archive.objects(series)
  const faults = new Map<number, unknown>()
  const timeOf = async (place: number): Promise<number | null> => {
    const object = objects[place]
    if (object === undefined) return null
    try {
      return Date.parse((await archive.first(series, object)).madeAt)
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      faults.set(place, error)
      return null
    }
  }
  // By halves: the objects before `low` begin early enough.
  let low = atMs === null ? objects.length : 0
  for (let high = objects.length; atMs !== null && low < high; ) {
    const middle = Math.floor((low + high) / 2)
    let place = middle
    let timeMs = await timeOf(place)
    while (timeMs === null && place + 1 < high) timeMs = await timeOf(++place)
    if (timeMs !== null && timeMs <= atMs) low = place + 1
    else high = middle
  }
  // A part that lies beside what it was joined into comes after that.
  const last = objects.slice(0, low).reduce((most, object) => Math.max(most, object.last), 0)
  const fault = faults.get(low)
  if (fault === undefined || atMs === null) return last
  // Times only rise: what is damaged is later than the one before it.
  const before = last === 0 ? undefined : (await archive.read({ series, number: last })).at(-1)
  if (before !== undefined && Date.parse(before.madeAt) >= atMs) return last
  const hint = before === undefined ? '' : `. What is before it is whole: --at ${before.madeAt}`
  throw new GlynError('FILE_DAMAGED', `${(fault as Error).message}${hint}`, { cause: fault })
}

/** An older series ends before the next one begins, unless a copy of the cluster runs beside it: then only people know which one they want. */
async function checkAlone(
  archive: ArchiveReader,
  series: number,
  { atMs, location }: { readonly atMs: number | null; readonly location: string },
): Promise<void> {
  const [object] = archive.objects(series)
  const older = archive.series().filter(other => other < series)
  if (object === undefined || older.length === 0) return
  const { madeAt } = await archive.first(series, object)
  for (const other of older) {
    // What is damaged there is why the next one was begun.
    const number = await lastBegun(archive, other, atMs).catch(ignoreDamage)
    if (number === null) continue
    const from = { series: other, number }
    for await (const { place, increment } of backwards(archive, from)) {
      if (place.series !== other) break
      if (atMs !== null && Date.parse(increment.madeAt) > atMs) continue
      if (!isYetToCome(Date.parse(increment.madeAt), Date.parse(madeAt))) break
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${location}: two copies of cluster ${archive.cluster} have written there at the same time: series ${series} begins at ${madeAt}, and series ${other} went on until ${increment.madeAt}; name one: --cluster ${archive.cluster}/${series}, or --cluster ${archive.cluster}/${other}`,
      )
    }
  }
}

/** A clock that was ahead once has given its time to what came later, also to what was made before that moment. */
async function checkTimes(
  archive: ArchiveReader,
  { place, increment }: { readonly place: Place; readonly increment: Increment },
  { atMs, location }: { readonly atMs: number; readonly location: string },
): Promise<void> {
  const next = { series: place.series, number: place.number + 1 }
  if (
    atMs === Date.parse(increment.madeAt) ||
    objectsWith(archive.objects(next.series), next.number).length === 0
  )
    return
  const found = (await archive.read(next).catch(ignoreDamage))?.find(({ number }) => number === next.number)
  if (found === undefined || !isYetToCome(Date.parse(found.madeAt), Date.now())) return
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${location}: what came after ${increment.madeAt} has the time ${found.madeAt}, because a clock was wrong, so nobody can tell what of it was there at ${iso(atMs)}; allowed: --at ${increment.madeAt}, or before; or no --at, for the newest restore point`,
  )
}

/** From the first entry of the history, through all series that lead there. Where something is damaged, it says what can be restored. */
async function* entriesThrough(
  archive: ArchiveReader,
  place: Place,
  location: string,
): ReturnType<typeof unpack> {
  let whole: string | null = null
  try {
    const path: Place[] = []
    for (let next: Place | null = place; next !== null; ) {
      path.unshift(next)
      const [first]: readonly Increment[] = await archive.read({ series: next.series, number: 1 })
      next = first?.after ?? null
    }
    let ends: Ends = new Map()
    for (const { series, number: through } of path)
      for (let number = 1; number <= through; ) {
        const increments = await archive.read({ series, number })
        for (const increment of increments) {
          if (increment.number < number || increment.number > through) continue
          yield* unpack(increment, { name: `${location}, series ${series}`, ends })
          ends = increment.ends
          if (increment.point !== null) whole = increment.madeAt
        }
        number = (increments.at(-1)?.number ?? through) + 1
      }
  } catch (error) {
    if (!hasCode(error, 'FILE_DAMAGED') || whole === null) throw error
    const text = `${error.message}. What is before it is whole: --at ${whole}`
    throw new GlynError('FILE_DAMAGED', text, { cause: error, details: error.details })
  }
}
