// Reads an archive as a backup of a moment: the bytes of one, up to the last restore point before it. So all that is true of backups is
// true of archives, and `restore` and `verify` know nothing of them.
import type { AggregateKey } from '../../core/command.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { formatToken } from '../../core/token.ts'
import { type BackupHeader, backupVersion } from '../backup-contents.ts'
import { encodeBackup } from '../encode-backup.ts'
import { objectsWith } from './archive-names.ts'
import { type ArchiveReader, backwards, ignoreDamage, readArchive } from './archive-series.ts'
import { chooseCluster } from './choose-cluster.ts'
import { type Ends, type Increment, isYetToCome, type Place, unpack } from './increment.ts'
import type { ObjectStore } from './object-store.ts'
import { readAfterPoint } from './removed-later.ts'
import { endsOf, salvageHistory } from './salvage-history.ts'
import { salvagingReader } from './salvaging-reader.ts'

export interface ArchiveMoment {
  /** Null: the newest restore point. */
  readonly atMs: number | null
  /** Needed where the archive holds several. With `/2` after it: the second series only, where two copies of a cluster have written. */
  readonly cluster?: string | undefined
  readonly signal: AbortSignal
  /** Aggregates that were deleted after the restore point, and are to be restored nevertheless. */
  readonly undelete?: readonly AggregateKey[]
  /** Yields a gap for the entries that are damaged or missing, instead of throwing. */
  readonly skipsDamage?: boolean
  /** Receives the message of every fault that was skipped, possibly repeatedly. */
  readonly onDamage?: (message: string) => void
  readonly onPhase?: (phase: string) => void
}

/** One restore point of an archive. Each call reads the same point again, even if the archive has grown. */
export type ArchivedPoint = () => AsyncGenerator<Uint8Array, void, undefined>

const iso = (timeMs: number): string => new Date(timeMs).toISOString()

/** Throws ENTITY_NOT_FOUND when there is no restore point before that moment, INVALID_ARGUMENT when it is not clear which cluster is meant, FILE_DAMAGED. */
export async function* archiveAsBackup(
  store: ObjectStore,
  moment: ArchiveMoment,
): AsyncGenerator<Uint8Array, void, undefined> {
  yield* (await openArchivedPoint(store, moment))()
}

/** Throws as {@link archiveAsBackup} does. */
export async function openArchivedPoint(store: ObjectStore, moment: ArchiveMoment): Promise<ArchivedPoint> {
  const { atMs, signal, undelete = [], skipsDamage = false, onDamage = () => {}, onPhase } = moment
  const { location } = store
  const [id, only] = moment.cluster?.split('/') ?? []
  onPhase?.('listing the archive')
  const intact = await readArchive(store, await chooseCluster(store, { cluster: id, signal }), signal)
  const archive = skipsDamage ? salvagingReader(intact, { store, signal, onDamage }) : intact
  onPhase?.('finding the restore point')
  const found = await findPoint(archive, atMs, {
    location,
    only: only === undefined ? null : Number(only),
    skipsDamage,
  })
  const { madeAt, point, cluster, nodeVersion } = found.increment
  const ends = endsOf(found.increment)
  onPhase?.('looking for later deletions')
  const header: BackupHeader = {
    version: backupVersion,
    cluster,
    token: formatToken(new Map([...ends].map(([partition, { index }]) => [partition, index]))),
    restorePoint:
      point?.lacks === undefined
        ? { isMade: true, closedMs: point?.closedMs ?? 0 }
        : { isMade: false, why: point.lacks },
    takenAt: madeAt,
    nodeVersion,
    isMixed: true,
    ...(await readAfterPoint(intact, found, { store, signal, atMs, undelete, onDamage })),
  }
  return () =>
    encodeBackup(
      header,
      skipsDamage ? salvageHistory(archive, found, location) : entriesThrough(archive, found.place, location),
    )
}

/** The newest series that had begun by then, and in it the last restore point that was made by then. */
async function findPoint(
  archive: ArchiveReader,
  atMs: number | null,
  {
    location,
    only,
    skipsDamage,
  }: { readonly location: string; readonly only: number | null; readonly skipsDamage: boolean },
): Promise<{ readonly place: Place; readonly increment: Increment }> {
  const isBefore = ({ madeAt }: Increment): boolean => atMs === null || Date.parse(madeAt) <= atMs
  let earliest: string | null = null
  for (const series of archive.series().toReversed()) {
    if (only !== null && series !== only) continue
    const objects = archive.objects(series)
    const last = await lastBegun(archive, series, atMs, skipsDamage)
    // An older restore point in place of one that is damaged would be a loss that nobody hears of.
    for await (const found of backwards(archive, { series, number: last }, { isStrict: !skipsDamage })) {
      if (found.increment.point === null) continue
      if (isBefore(found.increment)) {
        if (atMs !== null) await checkTimes(archive, found, { atMs, location })
        if (only !== null) return found
        const alone = checkAlone(archive, series, { atMs, location })
        await (skipsDamage ? alone.catch(ignoreDamage) : alone)
        return found
      }
      earliest = found.increment.madeAt
    }
    const [first] = objects
    if (first === undefined) continue
    const beginning = archive.first(series, first)
    earliest = (await (skipsDamage ? beginning.catch(ignoreDamage) : beginning))?.madeAt ?? earliest
  }
  const when = atMs === null ? '' : ` of ${iso(atMs)} or before; the first one is of about ${earliest}`
  throw new GlynError('ENTITY_NOT_FOUND', `${location} has no restore point${when}`)
}

/**
 * The last increment of the objects of a series that begin by then; 0 for none. Throws FILE_DAMAGED only where it depends on one that is
 * damaged.
 */
async function lastBegun(
  archive: ArchiveReader,
  series: number,
  atMs: number | null,
  skipsDamage = false,
): Promise<number> {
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
  if (fault === undefined || atMs === null || skipsDamage) return last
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
