// The steps of one verification: copy, replay and compare. If the rows differ, it finds out why.
import { statSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { removedEventType } from '../../../core/aggregate/system-types.ts'
import { GlynError } from '../../../core/errors.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { counted } from '../../../core/text/counted.ts'
import { removeFile } from '../../../machine/remove-file.ts'
import { diskUnder, workingBytesOn } from '../../../platform/disk-space.ts'
import { serveRead } from '../host/serve-read.ts'
import type { ReadModelImage } from '../runner-messages.ts'
import { describeUnreadable, exceedsNoise } from './compare-tables.ts'
import type { ReadModelFacts } from './read-model-facts.ts'
import { Replay, type ReplayInit, ReplayStopped } from './replay.ts'
import type {
  QueryVerification,
  TableDifference,
  VerificationObstacle,
  VerificationProgress,
  VerifiedTable,
} from './verification.ts'

export interface VerifyInit extends ReplayInit {
  readonly live: ReadModelImage
  /** Their number before the copy is taken. */
  readonly lateEntries: number
  /** The folder for the copy and the replays, which the caller deletes. Null if they are in memory, like the read model. */
  readonly folder: string | null
  onProgress(progress: VerificationProgress): void
}

export interface Verdict extends Pick<QueryVerification, 'tables' | 'obstacles'> {
  readonly result: 'equal' | 'different' | 'cannot-compare'
  /** The late entries of the copy. Omitted if another verification could judge them differently. */
  readonly lateEntries?: number
}

/** Two read models exist at a time, and one of them has a write-ahead log that may grow as large. */
const spaceFactor = 3

const cannotCompare = (kind: VerificationObstacle['kind'], text: string): Verdict => ({
  result: 'cannot-compare',
  tables: [],
  obstacles: [{ kind, text }],
})

const notCompared = (table: string): VerificationObstacle => ({
  kind: 'unreadable',
  text: describeUnreadable(table),
})

/** Throws if the verification cannot be finished. */
export async function verifyReadModel(init: VerifyInit): Promise<Verdict> {
  await prepareFolder(init)
  try {
    return await compareWithReplays(init)
  } catch (error) {
    if (!(error instanceof ReplayStopped)) throw error
    // The result is stored, so it must not quote the error, which may contain personal data.
    if (init.parks)
      return {
        ...cannotCompare('parked', `a rebuild would park an event, because ${error.message}`),
        lateEntries: init.lateEntries,
      }
    const text = `a rebuild would stall, because ${error.message}: ${locatedMessage(error.cause)}. Correct the query`
    throw new GlynError('QUERY_FAILED', text)
  }
}

async function compareWithReplays(init: VerifyInit): Promise<Verdict> {
  const { live, folder } = init
  const pathOf = (name: string): string => (folder === null ? ':memory:' : join(folder, `${name}.db`))
  const progress = (phase: VerificationProgress['phase']) => {
    init.onProgress({ phase, done: 0, total: 0 })
    return (done: number, total: number): void => init.onProgress({ phase, done, total })
  }
  const scratchPath = pathOf('differences')
  const copyPath = folder === null ? null : pathOf('copy')

  const first = await Replay.run(init, async replay => {
    const { facts } = await replay.copy({ type: 'copy', from: live, to: copyPath }, progress('copying'))
    if (facts.parked > 0) {
      const entries = counted(facts.parked, 'entry', 'entries')
      return cannotCompare('parked', `it has parked ${entries}; retry or drop the parked events first`)
    }
    await replay.build(
      { path: pathOf('first'), until: facts.checkpoints, isVaried: false },
      progress('replaying'),
    )
    const baseline = copyPath === null ? live : { path: copyPath }
    return {
      ...(await replay.compare({ type: 'compare', baseline, scratchPath }, progress('comparing'))),
      live: facts,
    }
  })
  if ('result' in first) return first
  const { tables } = first
  if (tables.length + first.unreadable.length === 0)
    return { result: 'equal', tables, obstacles: [], lateEntries: first.live.lateEntries }
  // If an event has failed in the replay, that replay may be the one with the wrong order.
  const covered = first.facts.lateEntries > 0 ? {} : { lateEntries: first.live.lateEntries }
  const lostInputs = tables.length === 0 ? [] : await findObstacles(init, first.live, first.facts)
  const obstacles = [...lostInputs, ...first.unreadable.map(notCompared)]
  // A query that lags may still have the rows of erased events, and the samples would outlive them.
  if (obstacles.some(({ kind }) => kind === 'erased' || kind === 'removed'))
    return {
      result: 'cannot-compare',
      tables: tables.map(({ samples: _, ...table }) => table),
      obstacles,
      ...covered,
    }
  if (lostInputs.length > 0 || tables.length === 0)
    return { result: 'cannot-compare', tables, obstacles, ...covered }

  const unstable = (table: TableDifference): VerifiedTable => ({
    ...table,
    isStale: false,
    isDeterministic: false,
  })
  // The rows of a write from a timer depend on the moment of the comparison.
  if ([first.live, first.facts].some(({ unsafeWrites }) => unsafeWrites.includes('late')))
    return { result: 'different', tables: tables.map(unstable), obstacles, ...covered }
  if (copyPath !== null) await removeFile(copyPath)
  try {
    const second = await Replay.run(init, async replay => {
      const plan = { path: pathOf('second'), until: first.live.checkpoints, isVaried: true }
      await replay.build(plan, progress('replaying-again'))
      return await replay.compare(
        { type: 'compare', baseline: first.image, scratchPath },
        progress('comparing-again'),
      )
    })
    const causeOf = (one: TableDifference): VerifiedTable => ({
      ...one,
      isStale: exceedsNoise(one, second.tables),
      isDeterministic: second.tables.every(({ table }) => table !== one.table),
    })
    return { result: 'different', tables: tables.map(causeOf), obstacles, ...covered }
  } catch (error) {
    if (!(error instanceof ReplayStopped)) throw error
    return { result: 'different', tables: tables.map(unstable), obstacles, ...covered }
  }
}

/** Returns what the live read model has received, and a replay cannot. A rebuild would then lose rows. */
async function findObstacles(
  init: VerifyInit,
  { inputs: live }: ReadModelFacts,
  { inputs: replay }: ReadModelFacts,
): Promise<readonly VerificationObstacle[]> {
  const found: VerificationObstacle[] = []
  if (live.hasMessages)
    found.push({ kind: 'messages', text: 'its onMessage has written rows, and messages are not stored' })
  const erased = replay.erased - live.erased
  if (erased > 0)
    found.push({ kind: 'erased', text: `it has handled ${counted(erased, 'event')} before an erasure` })
  else if (init.holdsDestroyedKeys())
    found.push({ kind: 'erased', text: 'it has read personal fields before their key was destroyed' })
  // A changed upcaster can change the count too.
  if ((!live.isComplete || live.events !== replay.events) && (await hasRemovals(init)))
    found.push({ kind: 'removed', text: 'it has handled events that were deleted, or removed by retention' })
  return found
}

/** Searches up to the current heads, because a removal after the checkpoint also takes earlier events away. */
async function hasRemovals({ source, declaration, clock, limits, signal }: VerifyInit): Promise<boolean> {
  const filter = { ...declaration.filter, eventTypes: [removedEventType] }
  for (const [partition, head] of new Map(source.heads()))
    for (let afterIndex = 0; afterIndex < head;) {
      const page = await serveRead(
        { source, clock, readMsMax: limits.readMsMax, ended: signal },
        { type: 'read', id: 0, partition, afterIndex, limit: limits.batchEventsMax, filter },
      )
      signal.throwIfAborted()
      if (page?.type === 'read-failed') throw new GlynError('UNAVAILABLE', page.error.message)
      if (page?.type !== 'events' || page.throughIndex <= afterIndex) break
      const types = filter.aggregateTypes
      if (
        page.events.some(one => one.type === removedEventType && (types?.includes(one.aggregateType) ?? true))
      )
        return true
      afterIndex = page.throughIndex
    }
  return false
}

/** Throws QUERY_FAILED if the disk lacks the space for a copy and a replay. */
export async function prepareFolder({ live, folder }: VerifyInit): Promise<void> {
  if (folder === null || !('path' in live)) return
  checkSpace(live.path, folder)
  await mkdir(folder, { recursive: true })
}

function checkSpace(path: string, folder: string): void {
  const disk = diskUnder(folder)
  if (disk === null) return
  const bytes = statSync(path).size + (statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0)
  const neededBytes = spaceFactor * bytes + workingBytesOn(disk)
  if (disk.freeBytes >= neededBytes) return
  const [needed, free] = [neededBytes, disk.freeBytes].map(count => Math.ceil(count / 1024 ** 2))
  const text = `it needs ${needed} MiB of free disk space, and ${free} MiB are free. Free some space, or enlarge the disk`
  throw new GlynError('QUERY_FAILED', text, { fault: 'space' })
}
