// Reads all of an archive back within a month, so that damage is found before somebody needs what is damaged, and while the nodes may still have
// the history. The member that copies does this.
import type { Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { LogCopy } from '../../runtime/parts/log-copy.ts'
import type { ArchivableBlocks } from '../../store/archivable.ts'
import { createOneAtATime, pause } from '../../time/waiting.ts'
import { type ArchiveObject, objectsWith } from './archive-names.ts'
import { type ArchiveReader, ignoreDamage, ontoPath, pathOf, readArchive } from './archive-series.ts'
import type { ReadOnlyStore } from './archive-turns.ts'
import { walkArchive } from './archive-walk.ts'
import type { Archiver } from './archiver.ts'
import { decodeObject, type Place } from './increment.ts'
import type { ObjectStore } from './object-store.ts'
import { repairObject } from './repair-object.ts'

const roundMs = 30 * 86_400_000
const objectMsMin = 60_000
const objectMsMax = 86_400_000
/** Who does not copy looks again whether it does; and an archive that is away is tried again. */
const againMs = 600_000
const mendAgainMs = 60_000

export interface ArchiveCheck {
  /** What is damaged and could not be written again, in words; null when all that was read is whole. */
  damage(): string | null
  /** Ends when the node closes, and never rejects. */
  run(): Promise<void>
}

export function createArchiveCheck(init: {
  readonly store: ObjectStore
  readonly reading: ReadOnlyStore
  readonly clock: Clock
  readonly log: Log
  readonly cluster: () => string
  readonly ends: ArchivableBlocks['ends']
  readonly copy: Pick<LogCopy, 'entries' | 'head'>
  readonly partitions: () => readonly number[]
  readonly goOnFrom: Archiver['goOnFrom']
  /** This node copies to the archive. */
  readonly isWriter: () => boolean
  /** Where the last round was when this node stopped. */
  readonly from: Place | null
  readonly remember: (place: Place | null) => Promise<void>
  readonly closed: AbortSignal
  /** For tests. */
  readonly paceMs?: number | undefined
}): ArchiveCheck {
  const { reading, clock, log, closed } = init
  const walking = { archive: reading, clock, ends: init.ends, signal: closed }
  let { from } = init
  let isBelieved = false
  /** By the last place before it that is whole. */
  const damaged = new Map<string, { readonly after: Place | null; readonly why: string }>()
  const mending = createOneAtATime()

  async function round(): Promise<void> {
    const steps = walkArchive({
      ...{ ...walking, cluster: init.cluster(), from, isBelieved },
      async beforeObject(archive) {
        const objects = archive.series().reduce((sum, series) => sum + archive.objects(series).length, 0)
        const ms = Math.min(objectMsMax, Math.max(objectMsMin, roundMs / Math.max(1, objects)))
        await init.remember(from)
        await pause(clock, init.paceMs ?? ms, closed)
        closed.throwIfAborted()
      },
    })
    isBelieved = false
    for await (const { place } of steps) {
      from = place
      if (!init.isWriter()) return
    }
    from = null
    await init.remember(null)
  }

  /** What is wrong with the increment that follows; null when nothing is. */
  async function faultAfter(after: Place | null): Promise<string | null> {
    try {
      await walkArchive({ ...walking, cluster: init.cluster(), from: after, isBelieved: true }).next()
      return null
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      return error.message
    }
  }

  async function isWhole(object: ArchiveObject): Promise<boolean> {
    const bytes = (await reading.read(object.name, closed)) ?? Buffer.alloc(0)
    return (await decodeObject(bytes, object.name, { span: object }).catch(ignoreDamage)) !== null
  }

  /**
   * Writes what follows again, in its place; or, where that cannot be, has all from there on copied into a new series. Rejects where nobody has
   * the history.
   */
  async function writeAgain(after: Place | null, why: string): Promise<void> {
    const archive = await readArchive(reading, init.cluster(), closed)
    const next = await following(archive, after)
    if (next !== null) {
      const { series, number, through } = next
      const objects = archive.objects(series)
      const [found] = objectsWith(objects, number)
      if (found !== undefined && (await isWhole(found)))
        throw new Error('nothing in it is damaged, and it does not fit the history')
      const last = (objects.find(({ first }) => first > number)?.first ?? number + 1) - 1
      const object = found ?? { name: `increment ${number} of series ${series}`, first: number, last }
      const again = await repairObject({ ...init, archive, series, object, through, signal: closed })
      if (again !== null) {
        log.warn({ name: object.name, again }, `archive: ${why}; it was written again as ${again}`)
        return
      }
    }
    await checkHistoryAfter(archive, after)
    init.goOnFrom(after, archive.series().at(-1) ?? 0)
  }

  /** A new series that cannot be filled would end all copying. Events leave in their order: who has the next ones has the rest. */
  async function checkHistoryAfter(archive: ArchiveReader, after: Place | null): Promise<void> {
    const increments = after === null ? [] : await archive.read(after)
    const ends = increments.find(({ number }) => number === after?.number)?.ends
    for (const partition of init.partitions()) {
      const head = await init.copy.head(partition, closed)
      await init.copy.entries(partition, head, closed, ends?.get(partition)).next()
    }
  }

  /** True when what follows can be read, now. Otherwise it is named until it can. */
  async function mend(after: Place | null): Promise<boolean> {
    const key = JSON.stringify(after)
    let why = await faultAfter(after)
    if (why !== null && init.isWriter()) {
      try {
        await writeAgain(after, why)
        why = await faultAfter(after)
      } catch (error) {
        closed.throwIfAborted()
        if (!damaged.has(key))
          log.error({}, `archive: ${why}; it could not be written again: ${String(error)}`)
      }
    }
    if (why === null) damaged.delete(key)
    else damaged.set(key, { after, why })
    return why === null
  }

  async function readOn(): Promise<void> {
    if (!init.isWriter()) return
    try {
      await round()
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      const after = from
      const isMended = await mending.run(() => mend(after))
      // What is before it was read already, and may be what is damaged by now.
      isBelieved = true
      if (isMended) return
      // The rest is still read.
      const archive = await readArchive(reading, init.cluster(), closed)
      const fault = await following(archive, after)
      const next = fault && archive.objects(fault.series).find(({ first }) => first > fault.number)
      from =
        fault && next && next.first <= fault.through ? { series: fault.series, number: next.first } : null
    }
  }

  async function mendKnown(): Promise<void> {
    for (const { after } of [...damaged.values()]) await mending.run(() => mend(after))
  }

  async function againAndAgain(action: () => Promise<void>, everyMs: number): Promise<void> {
    let failure: string | null = null
    while (!closed.aborted) {
      try {
        await action()
        failure = null
      } catch (error) {
        if (closed.aborted) return
        // That the archive is away the archiver tells in `status`.
        if (String(error) !== failure) log.warn({}, `archive: it could not be read back: ${String(error)}`)
        failure = String(error)
      }
      await pause(clock, init.paceMs ?? everyMs, closed)
    }
  }

  return {
    damage: () => [...damaged.values()][0]?.why ?? null,
    async run() {
      await Promise.all([againAndAgain(readOn, againMs), againAndAgain(mendKnown, mendAgainMs)])
    },
  }
}

/** The increment after this one on the way to the end, and the last one of its series on that way. Null: there is none, or no way. */
async function following(
  archive: ArchiveReader,
  after: Place | null,
): Promise<(Place & { readonly through: number }) | null> {
  const path = (await pathOf(archive).catch(ignoreDamage)) ?? []
  const { series, number } = ontoPath(path, after) ?? { series: 0, number: 0 }
  const end = path.find(one => one.series > series || (one.series === series && one.number > number))
  if (end === undefined) return null
  return { series: end.series, number: end.series === series ? number + 1 : 1, through: end.number }
}
