// Copies the history into an archive while the node runs: some ten seconds behind, an increment for each restore point.
//
// Every member has one, and that of the controller's leader works. Nothing is agreed on: objects are created only where there is none, so
// whoever comes second, or wakes up after a pause, finds the name taken, and looks again where the archive ends. Entries wait in the log, and
// nowhere else: whatever is wrong with the archive, there is no queue that grows, and at most one call to it is under way.
import type { ArchiveState } from '../../api/archive-status.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { Positions } from '../../core/position.ts'
import { formatToken } from '../../core/token.ts'
import { packageVersion } from '../../platform/version.ts'
import type { LogCopy } from '../../runtime/parts/log-copy.ts'
import type { RestorePoints } from '../../runtime/parts/restore-points.ts'
import {
  type ArchiveObject,
  chainOf,
  joinCount,
  nextJoin,
  objectName,
  objectsWith,
  sortObjects,
  writtenAgainMs,
} from './archive-names.ts'
import { type ArchiveReader, backwards, ignoreDamage, lastOf, readArchive } from './archive-series.ts'
import {
  decodeObject,
  type End,
  type Ends,
  encodeObject,
  frameOf,
  gatheredBytes,
  type IncrementHeader,
  isYetToCome,
  type Place,
  pack,
} from './increment.ts'
import { nextPoint } from './next-point.ts'
import type { ObjectStore } from './object-store.ts'
import { oneCallAtATime } from './one-call-at-a-time.ts'

/** What is new is copied so often. */
export const archiveEveryMs = 10_000
/** For a slow line: an object has up to 8 MB, or 32 when it was joined. */
const callMsMax = 120_000
const joinedBytesMax = 32 * 1024 * 1024
/** After a longer pause, somebody else may have gone on: the end is looked for anew. */
const sureMsMax = 60_000
/** Who does not write looks seldom whether it could, and who does, whether all of it is still there. */
const lookMs = 600_000

export interface Archiver {
  state(): ArchiveState
  /** Copies what is new, if that is the part of this node. Never rejects; one at a time. */
  work(): Promise<void>
  /**
   * Resolves when everything that was acknowledged in the cluster before the call is in the archive, at a complete restore point. Rejects with
   * UNAVAILABLE and the reason if this node is not the writer or the round failed, and with the reason of the signal if that is aborted.
   */
  sync(signal: AbortSignal): Promise<void>
  /** What follows this place cannot be read: the next series after `newest` goes on from there. Null: from the beginning. */
  goOnFrom(place: Place | null, newest: number): void
}

export interface ArchiverInit {
  readonly store: ObjectStore
  readonly clock: Clock
  readonly log: Log
  readonly copy: LogCopy
  readonly restorePoints: RestorePoints
  /** This node leads the controller. */
  readonly isLeader: () => boolean
  /** As far as this node knows: what is new costs nothing while nothing happens. */
  readonly heads: () => Positions
  readonly partitions: () => readonly number[]
  readonly settings: () => ClusterSettings
  /** The location where this node has seen the archive before; undefined for none. */
  readonly seen: () => string | undefined
  readonly remember: (location: string) => Promise<void>
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
  /** Less, for tests. */
  readonly limits?: { readonly callMsMax?: number; readonly gatheredBytes?: number }
}

/** Where the next increment goes. */
interface Tail extends Place {
  readonly after: Place | null
  readonly madeAtMs: number
  /** The last increment ends at a restore point of all partitions. */
  readonly isPoint: boolean
  /** It lacks some of them, in words. */
  readonly lacks: string | null
  readonly ends: Ends
  /** That holds the last increment; null in a new series. */
  readonly object: string | null
}

export function createArchiver(init: ArchiverInit): Archiver {
  const { clock, log, copy, closed } = init
  const store = oneCallAtATime(init.store, { clock, msMax: init.limits?.callMsMax ?? callMsMax })
  const cluster = (): string => init.settings().clusterId
  let tail: Tail | null = null
  let sureMs = 0
  /** False: somebody could not be asked whether the end of the archive is that of this history. */
  let isCertain = true
  let isChecked = false
  let isJoinDue = true
  let restorePoint: string | null = null
  let completeMs: number | null = null
  let problem: string | null = null
  let progress: ArchiveState['copying'] = null
  let increments: number | null = null
  /** The last series that is there. */
  let newest = 0
  /** Those of the series before the one that is written. */
  let earlier = 0
  let lookedMs = Number.NEGATIVE_INFINITY
  let working: Promise<void> | undefined
  /** As `goOnFrom` has said, until that series is begun. */
  let cut: { readonly place: Place | null; readonly newest: number } | undefined

  /** Two leaders could overwrite each other's objects otherwise. */
  async function checkCreation(): Promise<void> {
    const name = `${cluster()}/check/${clock.wallTime()}-${Math.floor(clock.now() * 1000)}`
    const first = await store.create(name, Buffer.from('1'), closed)
    const second = await store.create(name, Buffer.from('2'), closed)
    const found = await store.read(name, closed)
    await store.remove(name, closed)
    if (first && !second && found?.toString() === '1') return
    throw new GlynError(
      'INVALID_ARGUMENT',
      'it lets an object be created twice, so two nodes could overwrite what the other has written; allowed: a folder on a disk or NFS, or an S3 service that knows If-None-Match',
    )
  }

  /** Throws UNAVAILABLE when no partition has anybody to ask. */
  async function isOurs(ends: Ends): Promise<boolean> {
    if (ends.size === 0) return true
    let unknown: unknown
    const found = await Promise.all(
      [...ends].map(async ([partition, end]) => {
        try {
          return await copy.has(partition, end, closed)
        } catch (error) {
          // Nobody leads it, and it gets nothing meanwhile. It is asked again.
          if (!hasCode(error, 'UNAVAILABLE')) throw error
          unknown = error
          isCertain = false
          return null
        }
      }),
    )
    if (found.includes(false)) return false
    if (!found.includes(true)) throw unknown
    return true
  }

  /** Throws INVALID_ARGUMENT where it is not the place that it was: else the disk below a folder would fill when nothing is mounted there. */
  async function open(): Promise<{ readonly archive: ArchiveReader; readonly end: Place }> {
    const archive = await readArchive(store, cluster(), closed)
    const end = lastOf(archive, archive.series().at(-1) ?? 0)
    const isSeen = init.seen() === store.location
    if (end.series === 0 && isSeen)
      throw new GlynError(
        'INVALID_ARGUMENT',
        'it had the history of this cluster, and has nothing of it now: look whether the right disk is mounted. To begin anew on purpose, name another folder',
      )
    if (end.series > 0 && !isSeen) await init.remember(store.location)
    earlier = 0
    for (const series of archive.series()) if (series < end.series) earlier += lastOf(archive, series).number
    increments = earlier + end.number
    return { archive, end }
  }

  /** Where the archive ends; or, where it does not fit this history to its end or has lost something, a new series from the last place that does. */
  async function findTail(): Promise<Tail> {
    const { archive, end } = await open()
    const { series } = end
    isCertain = true
    if (cut?.newest !== series) cut = undefined
    const isWhole = cut === undefined && archive.objects(series).every(({ last }) => last <= end.number)
    const from = cut === undefined ? end : (cut.place ?? { series, number: 0 })
    for await (const { place, increment } of backwards(archive, from)) {
      if (!(await isOurs(increment.ends))) continue
      const { ends, point } = increment
      const madeAtMs = Date.parse(increment.madeAt)
      const lacks = point?.lacks ?? null
      const isPoint = point !== null && lacks === null
      if (point !== null) restorePoint = increment.madeAt
      if (isWhole && place.series === series && place.number === end.number) {
        const object = objectsWith(archive.objects(series), end.number)[0]?.name ?? null
        return { ...place, after: increment.after, madeAtMs, isPoint, lacks, ends, object }
      }
      const { series: before, number } = place
      log.warn(
        { series: before, increment: number },
        `archive: what follows increment ${number} of series ${before} is damaged, missing, or of another history; it stays as it is, and series ${series + 1} goes on from there`,
      )
      earlier += end.number
      return { ...newSeries, series: series + 1, after: place, madeAtMs, ends }
    }
    if (series > 0)
      log.warn({ series }, `archive: nothing in it fits this history; series ${series + 1} begins anew`)
    earlier += end.number
    return { ...newSeries, series: series + 1 }
  }

  async function put(
    at: Tail,
    header: Pick<IncrementHeader, 'madeAt' | 'point'>,
    given: Given,
  ): Promise<Tail> {
    const number = at.number + 1
    const ends = new Map(given.ends)
    const increment = {
      ...header,
      ...{ number, ends, after: at.after, cluster: init.settings(), nodeVersion: packageVersion },
      packed: await pack(given.frames),
    }
    const bytes = encodeObject([increment])
    const name = objectName({ cluster: cluster(), series: at.series }, { first: number, last: number })
    if (!(await store.create(name, bytes, closed)))
      throw new GlynError('UNAVAILABLE', `another node has written ${name} just now; tried again`)
    // An answer that says so proves nothing.
    const found = await store.read(name, closed)
    if (found?.equals(bytes) !== true) {
      await store.remove(name, closed)
      const is = found === null ? 'is not there' : `has ${found.length} other bytes`
      throw new GlynError(
        'FILE_DAMAGED',
        `it said that ${name} was written, ${bytes.length} bytes, and it ${is}`,
      )
    }
    // Who was held up for long may find a name free again, because others have written it, and joined it since.
    const objects = sortObjects(await store.list(`${cluster()}/`, closed)).get(cluster())
    const [holder] = objectsWith(objects?.get(at.series) ?? [], number)
    if (holder?.name !== name)
      throw new GlynError('UNAVAILABLE', `another node has gone on after increment ${number}; tried again`)
    newest = Math.max(...(objects?.keys() ?? []))
    // Whoever joins looks whether something is missing. Here it may be that the list is out of date.
    const isWhole = chainOf(objects?.get(at.series) ?? []).last >= number
    if (number % joinCount === 0 || !isWhole) isJoinDue = true
    const { madeAt, point } = header
    const lacks = point?.lacks ?? null
    const isPoint = point !== null && lacks === null
    return { ...at, number, ends, madeAtMs: Date.parse(madeAt), isPoint, lacks, object: name }
  }

  async function copyNew(from: Tail): Promise<Tail> {
    const beganMs = clock.wallTime()
    const point = await nextPoint(init.partitions(), init)
    const { closedMs, lacks } = point
    // After its positions were fixed: what comes later than a moment is in no restore point of that moment.
    const madeAt = new Date(Math.max(clock.wallTime(), from.madeAtMs + 1)).toISOString()
    let at = from
    let given: Given = { frames: [], ends: new Map(from.ends) }
    let bytes = 0
    const total = lagOf(from.ends, point.positions)
    if (total === 0 && lacks !== null && lacks === from.lacks) return from
    for (const [partition, index] of point.positions) {
      const end = given.ends.get(partition)
      if (end?.index === index) continue
      if (end !== undefined && end.index > index)
        throw new GlynError(
          'UNAVAILABLE',
          `partition ${partition} ends at ${index}, and the archive has ${end.index} of its entries; looked again where it goes on`,
        )
      for await (const entries of copy.entries(partition, index, closed, end)) {
        const last = entries.at(-1)
        if (last === undefined) continue
        const frame = frameOf(partition, entries)
        given.frames.push(frame)
        given.ends.set(partition, { index: last.index, hash: Uint8Array.from(last.hash) })
        bytes += frame.length
        if (bytes < (init.limits?.gatheredBytes ?? gatheredBytes)) continue
        at = await put(at, { madeAt, point: null }, given)
        tail = at
        given = { frames: [], ends: new Map(at.ends) }
        bytes = 0
        progress = { done: total - lagOf(at.ends, point.positions), total }
      }
    }
    at = await put(at, { madeAt, point: { closedMs, ...(lacks === null ? {} : { lacks }) } }, given)
    restorePoint = madeAt
    if (lacks === null) completeMs = beganMs
    return at
  }

  /** Otherwise another writer found all of it in the larger object, which is the only one now. */
  async function areThere(parts: readonly ArchiveObject[]): Promise<boolean> {
    for (const { name } of parts) if ((await store.read(name, closed, { bytesMax: 1 })) === null) return false
    return true
  }

  /** Its name. The last one is not looked at. */
  async function firstWhole(objects: readonly ArchiveObject[]): Promise<string | undefined> {
    for (const object of objects.slice(0, -1)) {
      const bytes = (await store.read(object.name, closed)) ?? Buffer.alloc(0)
      if ((await decodeObject(bytes, object.name, { span: object }).catch(ignoreDamage)) !== null)
        return object.name
    }
    return objects.at(-1)?.name
  }

  /** One group at a time: restore points do not wait for all of them. */
  async function join(at: Tail): Promise<Tail> {
    const of = { cluster: cluster(), series: at.series }
    const archive = await readArchive(store, of.cluster, closed)
    const { last } = chainOf(archive.objects(of.series))
    if (last < at.number)
      throw new GlynError(
        'FILE_DAMAGED',
        `increment ${last + 1} of series ${of.series} is missing; what came after it is copied again`,
      )
    const next = nextJoin(archive.objects(of.series), joinedBytesMax)
    isJoinDue = next !== null
    if (next === null) return at
    const { span, parts, isMade } = next
    const againMs = writtenAgainMs(parts)
    const all = archive.objects(of.series)
    // One that was written again has another name, and may lie beside the damaged one.
    const same = all.filter(({ first, last }) => first === span.first && last === span.last)
    const name =
      (isMade ? await firstWhole(same) : undefined) ??
      `${objectName(of, span)}${againMs === 0 ? '' : `.${againMs}`}`
    if (!isMade) {
      const increments = []
      for (let number = span.first; number <= span.last; ) {
        const read = await archive.read({ series: of.series, number })
        increments.push(...read)
        number = (read.at(-1)?.number ?? span.last) + 1
      }
      await store.create(name, encodeObject(increments), closed)
    }
    const bytes = await store.read(name, closed)
    try {
      // Nothing goes before all of it can be read from there.
      await decodeObject(bytes ?? Buffer.alloc(0), name, { span })
    } catch (error) {
      if (!isMade && (await areThere(parts))) await store.remove(name, closed)
      throw error
    }
    const others = [...new Set([...parts, ...same])].filter(other => other.name !== name)
    for (const other of others) await store.remove(other.name, closed)
    return others.some(part => part.name === at.object) ? { ...at, object: name } : at
  }

  /** The local feed can lag behind the leaders, so only they can confirm that nothing is new. */
  async function hasLeadersHeads({ ends }: Tail): Promise<boolean> {
    const heads = await Promise.all(
      init.partitions().map(async id => [id, await copy.head(id, closed)] as const),
    )
    return lagOf(ends, new Map(heads)) === 0
  }

  function work(): Promise<void> {
    working ??= look().finally(() => {
      working = undefined
    })
    return working
  }

  async function sync(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    // A round that is in progress may have fixed its positions before the call.
    await working
    await work()
    signal.throwIfAborted()
    const reason = init.isLeader() && !closed.aborted ? problem : 'this node is not the archive writer'
    if (reason !== null)
      throw new GlynError('UNAVAILABLE', `the archive ${store.location} is not up to date: ${reason}`)
  }

  async function look(): Promise<void> {
    const isWriter = init.isLeader()
    if (!isWriter) {
      tail = null
      completeMs = null
      restorePoint = null
      cut = undefined
      // What kept it from writing may be over.
      if (problem === null && clock.now() - lookedMs < lookMs) return
    }
    try {
      if (!isWriter) {
        await open()
        lookedMs = clock.now()
        problem = null
        return
      }
      if (!isChecked) await checkCreation()
      isChecked = true
      if (clock.now() - sureMs > sureMsMax || !isCertain || cut !== undefined) tail = null
      tail ??= await findTail()
      const beganMs = clock.wallTime()
      if (!tail.isPoint || lagOf(tail.ends, init.heads()) > 0 || !(await hasLeadersHeads(tail))) {
        // Whoever forgot the end, or is another disk now, must not get what follows it.
        const isThere =
          tail.object === null || (await store.read(tail.object, closed, { bytesMax: 1 })) !== null
        tail = await copyNew(isThere ? tail : await findTail())
      } else {
        completeMs = beganMs
      }
      if (init.seen() !== store.location) await init.remember(store.location)
      sureMs = clock.now()
      problem = tail.lacks
      increments = earlier + tail.number
      // What is taken away while nothing happens is missed, too.
      if (clock.now() - lookedMs >= lookMs) isJoinDue = true
      if (isJoinDue) {
        lookedMs = clock.now()
        tail = await join(tail)
      }
    } catch (error) {
      tail = null
      if (closed.aborted) return
      const text = error instanceof Error ? error.message : String(error)
      if (text !== problem) log.warn({ location: store.location }, `archive: ${text}`)
      problem = text
    } finally {
      progress = null
    }
  }

  /** Times only rise within a series, so one that is a year ahead stands for all that follow until then. */
  function wrongTime(): string | null {
    if (tail === null || !isYetToCome(tail.madeAtMs, clock.wallTime())) return null
    return `its newest restore point has the time ${new Date(tail.madeAtMs).toISOString()}, which is yet to come, because the clock of a node was wrong or that of this one is. Until then restore finds what is new without --at only. Name another folder to begin anew`
  }

  function rival(): string | null {
    if (tail === null || newest <= tail.series) return null
    return `series ${newest} was begun there by a copy of this cluster, while this one goes on in series ${tail.series}. Give the copy another folder, or restore has to be told which one you want`
  }

  return {
    state: () => ({
      location: store.location,
      isWriter: init.isLeader(),
      restorePoint,
      completeUntil: completeMs === null ? null : new Date(completeMs).toISOString(),
      ...(tail === null
        ? {}
        : { token: formatToken(new Map([...tail.ends].map(([id, { index }]) => [id, index]))) }),
      copying: progress,
      problem: problem ?? store.waitsFor() ?? rival() ?? wrongTime(),
      increments,
      keys: null,
    }),
    goOnFrom(place, newest) {
      cut = { place, newest }
    },
    work,
    sync,
  }
}

const newSeries: Omit<Tail, 'series'> = {
  ...{ number: 0, after: null, madeAtMs: 0, isPoint: false, lacks: null, ends: new Map(), object: null },
}

interface Given {
  readonly frames: Buffer[]
  readonly ends: Map<number, End>
}

/** Entries that are missing. */
function lagOf(ends: Ends, heads: Positions): number {
  let lag = 0
  for (const [partition, index] of heads)
    if (partition > 0) lag += Math.max(0, index - (ends.get(partition)?.index ?? 0))
  return lag
}
