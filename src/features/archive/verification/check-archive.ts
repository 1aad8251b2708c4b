// Verifies the whole archive once a month and on command, so that damage is found while the nodes still have the events to repair it.
// The writer does the work. Other members send it the damage that they find.
import type { ArchiveRepairOptions, ArchiveRepairReport } from '../../../api/history/archive-repair.ts'
import type { Clock } from '../../../core/clock.ts'
import { messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import type { ArchivableBlocks } from '../../../store/archivable.ts'
import { withLinkedSignal } from '../../../time/linked-signal.ts'
import { createOneAtATime, repeat } from '../../../time/waiting.ts'
import { type ArchiveLayout, readLayout } from '../format/archive-layout.ts'
import { readArchive } from '../format/archive-series.ts'
import type { IncrementRef } from '../format/increment.ts'
import type { ReadOnlyStore } from '../locations/read-queue.ts'
import type { ExaminationContext } from './examine-damage.ts'
import { createKnownDamage } from './known-damage.ts'
import { MonthlyVerification, retryMs } from './monthly-verification.ts'
import { repairArchive } from './repair-archive.ts'
import type { VerificationMembers } from './verification-members.ts'
import type { VerificationProgress } from './verification-progress.ts'
import type { VerifierContext } from './visit-object.ts'

const firstPollMs = 1000
/** How often a member checks whether it is the writer and has work to do. This costs no call to the archive. */
const pollMs = 10_000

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

export interface ArchiveCheckInit
  extends Pick<ExaminationContext, 'store' | 'copy' | 'partitions' | 'forkSeries' | 'paceMs'> {
  readonly reading: ReadOnlyStore
  readonly clock: Clock
  readonly log: Log
  readonly cluster: () => string
  readonly blockEnds: ArchivableBlocks['ends']
  readonly isWriter: () => boolean
  readonly members: VerificationMembers
  readonly onRepaired?: () => void
  readonly closed: AbortSignal
}

type VerifierState =
  /** Another member writes the archive, or this node has not loaded the progress yet. */
  | { readonly type: 'follower' }
  /** A step is due or running. */
  | { readonly type: 'verifying'; readonly verification: MonthlyVerification }
  /** A timer starts the next step. */
  | { readonly type: 'pausing'; readonly verification: MonthlyVerification; readonly cancel: () => void }

/** Runs until `closed` is aborted. */
export function startArchiveCheck(init: ArchiveCheckInit): ArchiveCheck {
  const { reading, clock, members, closed, paceMs } = init
  const { location } = reading
  const open = async (signal: AbortSignal): Promise<ArchiveLayout> =>
    await readLayout(await readArchive(reading, init.cluster(), { clock, signal }))
  const known = createKnownDamage({ ...init, location, open, signal: closed })
  const context = { ...init, location, open, known }
  const repairs = createOneAtATime()
  let state: VerifierState = { type: 'follower' }

  const current = (): MonthlyVerification | undefined =>
    state.type === 'follower' ? undefined : state.verification

  function cancelPause(): void {
    if (state.type === 'pausing') state.cancel()
  }

  function pauseFor(pauseMs: number, verification: MonthlyVerification): void {
    const cancel = clock.after(pauseMs, () => {
      state = { type: 'verifying', verification }
      void verifyDue()
    })
    state = { type: 'pausing', verification, cancel }
  }

  const verifyDue = inBackground(context, 'verified', async () => {
    if (!init.isWriter()) {
      cancelPause()
      state = { type: 'follower' }
      return
    }
    if (state.type === 'follower') {
      state = { type: 'verifying', verification: await MonthlyVerification.takeOver(context) }
      void handleDamage()
    }
    if (state.type !== 'verifying') return
    const { verification } = state
    let pauseMs = retryMs
    try {
      pauseMs = await verification.step()
    } finally {
      if (!closed.aborted) pauseFor(paceMs ?? pauseMs, verification)
    }
  })

  const handleDamage = inBackground(context, 'repaired', async () => {
    if (init.isWriter()) {
      await known.retryDue()
      await current()?.saveDamage()
      return
    }
    const refs = known.refs()
    if (refs.length > 0 && (await members.report(refs))) known.forget(refs)
  })

  const poll = (): void => void Promise.all([verifyDue(), handleDamage()])
  const timers = [
    clock.after(paceMs ?? firstPollMs, poll),
    repeat(clock, paceMs ?? pollMs, poll),
    cancelPause,
  ]
  closed.addEventListener('abort', () => timers.forEach(cancel => void cancel()), { once: true })

  return {
    damage: () => (init.isWriter() ? known.describe() : null),
    progress: () => (init.isWriter() ? current()?.progress : undefined),
    suspect(ref) {
      known.suspect(ref)
      void handleDamage()
    },
    repair: ({ signal, onProgress } = {}) =>
      repairs.run(async () => {
        const report = await withLinkedSignal([closed, signal], aborted =>
          repairArchive(context, aborted, onProgress),
        )
        await current()?.completeRound()
        return report
      }),
  }
}

/** Wraps an action so that only one call runs at a time, and logs each new failure. */
function inBackground(
  { location, log, closed }: VerifierContext,
  what: string,
  action: () => Promise<void>,
): () => Promise<void> {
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
