// Verifies the whole archive once a month and on command, so that damage is found while the nodes still have the events to repair it.
// The writer does the work. Other members send it the damage that they find.
import type {
  ArchiveRepairOptions,
  ArchiveRepairReport,
  DamagedArchiveObject,
  RepairedArchiveObject,
} from '../../../api/archive-repair.ts'
import type { Clock } from '../../../core/clock.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import type { ArchivableBlocks } from '../../../store/archivable.ts'
import { createOneAtATime, repeat } from '../../../time/waiting.ts'
import { type ArchiveLayout, firstIncrementRef, readLayout } from '../format/archive-layout.ts'
import { readArchive } from '../format/archive-series.ts'
import type { IncrementRef } from '../format/increment.ts'
import type { ReadOnlyStore } from '../locations/read-queue.ts'
import type { ExaminationContext, ExaminationResult } from './examine-damage.ts'
import { createKnownDamage } from './known-damage.ts'
import {
  compareProgress,
  dueCount,
  firstRound,
  nextRound,
  notInFuture,
  pauseMsOf,
  type VerificationProgress,
} from './verification-progress.ts'
import { type VerifiedIncrement, verifyObject } from './verify-object.ts'

const firstPollMs = 1000
/** How often a member checks whether it is the writer and has work to do. This costs no call to the archive. */
const pollMs = 10_000
/** The pause after a step that failed or found the archive empty. */
const retryMs = 600_000
/** The background verification reuses a listing for this long. */
const listingMsMax = 86_400_000
/** How often a long step stores its progress. */
const saveEveryMs = 10_000

/** Access to the progress that is stored on this member and on the others. */
export interface VerificationMembers {
  /** The progress that this member and the reachable others have stored. */
  load(): Promise<readonly VerificationProgress[]>
  /** Stores the progress on this member, and sends it to the others. */
  save(progress: VerificationProgress): Promise<void>
  /** Sends suspect increments to the writer. Returns false if the writer did not accept them. */
  report(refs: readonly IncrementRef[]): Promise<boolean>
}

export interface ArchiveCheck {
  /** Describes the unrepaired damage, or returns null if this node knows of none. */
  damage(): string | null
  /** Undefined unless this node is the writer. */
  progress(): VerificationProgress | undefined
  /** Asks the writer to examine an increment, and to repair it if it is damaged. */
  suspect(ref: IncrementRef): void
  /** Verifies the whole archive without pauses, and repairs what it can. Rejects if this node is not the writer, or the archive cannot be read. */
  repair(options?: ArchiveRepairOptions): Promise<ArchiveRepairReport>
}

/** Runs until `closed` is aborted. */
export function startArchiveCheck(
  init: Pick<ExaminationContext, 'store' | 'copy' | 'partitions' | 'forkSeries' | 'paceMs'> & {
    readonly reading: ReadOnlyStore
    readonly clock: Clock
    readonly log: Log
    readonly cluster: () => string
    readonly blockEnds: ArchivableBlocks['ends']
    readonly isWriter: () => boolean
    readonly members: VerificationMembers
    readonly onRepaired?: () => void
    readonly closed: AbortSignal
  },
): ArchiveCheck {
  const { reading, clock, log, members, closed, paceMs } = init
  const { location } = reading
  const open = async (signal: AbortSignal): Promise<ArchiveLayout> =>
    await readLayout(await readArchive(reading, init.cluster(), signal))
  const known = createKnownDamage({ ...init, location, open, signal: closed })
  const commands = createOneAtATime()
  /** Undefined until this node has taken over as the writer. */
  let progress: VerificationProgress | undefined
  let listing: { readonly layout: ArchiveLayout; readonly atMs: number } | undefined
  let previous: VerifiedIncrement | undefined
  let isStepDue = true
  let cancelPause: () => void = () => {}

  async function save(change: Partial<VerificationProgress> = {}): Promise<void> {
    if (progress === undefined) return
    progress = { ...progress, ...change, damaged: known.refs() }
    await members.save(progress)
  }

  async function takeOver(): Promise<void> {
    const stored = (await members.load()).filter(one => one.location === location)
    for (const ref of stored.flatMap(({ damaged }) => damaged)) known.suspect(ref)
    progress = stored.toSorted(compareProgress).at(-1) ?? firstRound(location, clock.wallTime())
    listing = undefined
    isStepDue = true
    if (stored.length === 0) await save()
  }

  /**
   * Verifies the object that holds an increment, and examines it if that fails. Returns the last increment that was
   * handled.
   */
  async function visit(
    layout: ArchiveLayout,
    at: { readonly ref: IncrementRef; readonly previous: VerifiedIncrement | undefined },
    options: Pick<ExaminationContext, 'signal' | 'isPaced'>,
  ): Promise<{
    readonly last: number
    readonly verified?: VerifiedIncrement
    readonly examined?: ExaminationResult
  }> {
    try {
      const verified = await verifyObject(layout, at, { ...init, ...options, location })
      return { last: verified.number, verified }
    } catch {
      // The examination reads the object again, and reports the error if it persists.
      options.signal.throwIfAborted()
      const examined = await known.examine(at.ref, options)
      return { last: Math.max(examined.last, at.ref.number), examined }
    }
  }

  /** Verifies the objects that are due. Returns the pause before the next step. */
  async function step(from: VerificationProgress): Promise<number> {
    if (listing === undefined || clock.now() - listing.atMs > listingMsMax)
      listing = { layout: await open(closed), atMs: clock.now() }
    const { layout } = listing
    if (layout.archive.series().length === 0) {
      listing = undefined
      return retryMs
    }
    const { startedMs, steppedMs } = notInFuture(from, clock.wallTime())
    const due = dueCount({ ...from, startedMs, steppedMs }, layout.countFrom(from.next), clock.wallTime())
    let { next } = from
    let savedAtMs = clock.now()
    let cold = 0
    for (let done = 0, ref = layout.seek(next); done < due && ref !== null; ref = layout.seek(next)) {
      // A manual repair completes the round.
      if (!init.isWriter() || progress?.rounds !== from.rounds) return retryMs
      let last = known.at(ref)?.last
      if (last === undefined && layout.isCold(ref)) {
        last = layout.extentAt(ref).last
        cold += 1
      } else if (last === undefined) {
        const visited = await visit(layout, { ref, previous }, { signal: closed, isPaced: true })
        last = visited.last
        previous = visited.verified
      }
      done += 1
      next = { series: ref.series, number: last + 1 }
      if (progress?.rounds === from.rounds) progress = { ...progress, next }
      if (clock.now() - savedAtMs < saveEveryMs) continue
      await save()
      savedAtMs = clock.now()
    }
    if (cold > 0)
      log.warn(
        { location, objects: cold },
        'archive: the verification skipped objects in a cold storage class',
      )
    // An archive that has vanished during the step is not verified.
    if (progress?.rounds !== from.rounds || layout.archive.series().length === 0) return retryMs
    const isComplete = layout.seek(next) === null
    await save(isComplete ? nextRound(from, clock.wallTime()) : { startedMs, steppedMs: clock.wallTime() })
    if (isComplete) listing = undefined
    const now = progress ?? from
    return pauseMsOf(now, layout.countFrom(now.next), clock.wallTime())
  }

  const verifyDue = inBackground('verified', async () => {
    if (!init.isWriter()) {
      progress = undefined
      listing = undefined
      return
    }
    if (progress === undefined) {
      await takeOver()
      void handleDamage()
    }
    if (!isStepDue || progress === undefined) return
    isStepDue = false
    let pauseMs = retryMs
    try {
      pauseMs = await step(progress)
    } finally {
      cancelPause()
      if (!closed.aborted)
        cancelPause = clock.after(paceMs ?? pauseMs, () => {
          isStepDue = true
          void verifyDue()
        })
    }
  })

  const handleDamage = inBackground('repaired', async () => {
    if (init.isWriter()) {
      await known.retryDue()
      if (JSON.stringify(known.refs()) !== JSON.stringify(progress?.damaged)) await save()
      return
    }
    const refs = known.refs()
    if (refs.length > 0 && (await members.report(refs))) known.forget(refs)
  })

  /** Wraps an action so that only one call runs at a time, and logs each new failure. */
  function inBackground(what: string, action: () => Promise<void>): () => Promise<void> {
    let isRunning = false
    let failure: string | null = null
    return async () => {
      if (isRunning || closed.aborted) return
      isRunning = true
      try {
        await action()
      } catch (error) {
        // The archiver reports an outage in `status`.
        const text = `archive: it could not be ${what}: ${messageOf(error)}`
        if (text !== failure && !closed.aborted) log.warn({ location }, text)
        failure = text
      } finally {
        isRunning = false
      }
    }
  }

  async function repairAll(
    signal: AbortSignal,
    onProgress: ArchiveRepairOptions['onProgress'],
  ): Promise<ArchiveRepairReport> {
    const checkWriter = (): void => {
      signal.throwIfAborted()
      if (!init.isWriter())
        throw new GlynError('UNAVAILABLE', 'this node is not the writer of the archive. Run the repair again')
    }
    checkWriter()
    const layout = await open(signal)
    if (layout.archive.series().length === 0)
      throw new GlynError(
        'ENTITY_NOT_FOUND',
        `the archive ${location} has no objects of this cluster. Check that the right folder is mounted, and see glyn-node status`,
      )
    const total = layout.countFrom(firstIncrementRef)
    const repaired: RepairedArchiveObject[] = []
    const damaged: DamagedArchiveObject[] = []
    let checked = 0
    let cold = 0
    let verified: VerifiedIncrement | undefined
    const options = { signal, isPaced: false }
    for (let ref = layout.seek(firstIncrementRef); ref !== null; ) {
      checkWriter()
      let last: number
      if (layout.isCold(ref)) {
        last = layout.extentAt(ref).last
        cold += 1
      } else {
        const visited = await visit(layout, { ref, previous: verified }, options)
        const { repaired: fixed = [], damaged: left = [] } = visited.examined ?? {}
        repaired.push(...fixed)
        damaged.push(...left)
        checked += Math.max(1, fixed.length + left.length)
        last = visited.last
        verified = visited.verified
        // An operator may have put the object back.
        if (verified !== undefined) known.forget(refsWithin(ref, last))
      }
      onProgress?.({ done: checked + cold, total: Math.max(total, checked + cold) })
      ref = layout.seek({ series: ref.series, number: last + 1 })
    }
    if (progress !== undefined) await save(nextRound(progress, clock.wallTime()))
    return { location, checked, repaired, damaged, cold }
  }

  const refsWithin = ({ series, number }: IncrementRef, last: number): readonly IncrementRef[] =>
    known.refs().filter(ref => ref.series === series && number <= ref.number && ref.number <= last)

  const poll = (): void => void Promise.all([verifyDue(), handleDamage()])
  const timers = [
    clock.after(paceMs ?? firstPollMs, poll),
    repeat(clock, paceMs ?? pollMs, poll),
    () => cancelPause(),
  ]
  closed.addEventListener('abort', () => timers.forEach(cancel => void cancel()), { once: true })

  return {
    damage: () => (init.isWriter() ? known.describe() : null),
    progress: () => (init.isWriter() ? progress : undefined),
    suspect(ref) {
      known.suspect(ref)
      void handleDamage()
    },
    repair({ signal, onProgress } = {}) {
      const ending = signal === undefined ? closed : AbortSignal.any([closed, signal])
      return commands.run(() => repairAll(ending, onProgress))
    },
  }
}
