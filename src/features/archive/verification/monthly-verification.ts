// The paced verification that the writer runs in the background. One instance lives as long as its node is the writer.

import { sliceLength } from '../../../time/slices.ts'
import { nextTurn } from '../../../time/waiting.ts'
import type { ArchiveLayout } from '../format/archive-layout.ts'
import type { IncrementRef } from '../format/increment.ts'
import type { VerificationMembers } from './verification-members.ts'
import {
  compareProgress,
  dueCount,
  firstRound,
  nextRound,
  notInFuture,
  pauseMsOf,
  type VerificationProgress,
} from './verification-progress.ts'
import type { VerifiedIncrement } from './verify-object.ts'
import { type VerifierContext, visitObject } from './visit-object.ts'

/** The pause after a step that failed or found the archive empty. */
export const retryMs = 600_000
/** A listing is reused for this long. */
const listingMsMax = 86_400_000
/** How often a long step stores its progress. */
const saveEveryMs = 10_000

type Context = VerifierContext & { readonly members: VerificationMembers }

export class MonthlyVerification {
  readonly #context: Context
  #progress: VerificationProgress
  #listing: { readonly layout: ArchiveLayout; readonly atMs: number } | undefined
  /** The increment that was verified last. It saves reading the previous object again. */
  #previous: VerifiedIncrement | undefined

  private constructor(context: Context, progress: VerificationProgress) {
    this.#context = context
    this.#progress = progress
  }

  /** Continues from the furthest progress that a member has stored, and suspects all damage that the members have recorded. */
  static async takeOver(context: Context): Promise<MonthlyVerification> {
    const { location, clock, known, members } = context
    const stored = (await members.load()).filter(progress => progress.location === location)
    for (const ref of stored.flatMap(({ damaged }) => damaged)) known.suspect(ref)
    const progress = stored.toSorted(compareProgress).at(-1) ?? firstRound(location, clock.wallTime())
    const verification = new MonthlyVerification(context, progress)
    if (stored.length === 0) await verification.#save()
    return verification
  }

  get progress(): VerificationProgress {
    return this.#progress
  }

  /** Stores the known damage, if it has changed. */
  async saveDamage(): Promise<void> {
    if (JSON.stringify(this.#context.known.refs()) !== JSON.stringify(this.#progress.damaged))
      await this.#save()
  }

  /** Starts the next round, because a manual repair has verified everything. A step in progress then stops. */
  async completeRound(): Promise<void> {
    await this.#save(nextRound(this.#progress, this.#context.clock.wallTime()))
  }

  /** Verifies the objects that are due. Returns the pause before the next step. */
  async step(): Promise<number> {
    const { clock, open, closed } = this.#context
    const from = this.#progress
    if (this.#listing === undefined || clock.now() - this.#listing.atMs > listingMsMax)
      this.#listing = { layout: await open(closed), atMs: clock.now() }
    const { layout } = this.#listing
    if (layout.archive.series().length === 0) {
      this.#listing = undefined
      return retryMs
    }
    const schedule = notInFuture(from, clock.wallTime())
    const due = dueCount(schedule, layout.countFrom(from.next), clock.wallTime())
    const next = await this.#verifyObjects(layout, from, due)
    // An archive that has vanished during the step is not verified.
    if (next === null || this.#progress.rounds !== from.rounds || layout.archive.series().length === 0)
      return retryMs
    if (layout.seek(next) === null) {
      await this.#save(nextRound(from, clock.wallTime()))
      this.#listing = undefined
    } else await this.#save({ startedMs: schedule.startedMs, steppedMs: clock.wallTime() })
    return pauseMsOf(this.#progress, layout.countFrom(this.#progress.next), clock.wallTime())
  }

  /** Returns the first increment that is left, or null if this node is no longer the writer or the round has ended meanwhile. */
  async #verifyObjects(
    layout: ArchiveLayout,
    from: VerificationProgress,
    count: number,
  ): Promise<IncrementRef | null> {
    const { location, clock, log, known, isWriter, closed } = this.#context
    const isSameRound = (): boolean => this.#progress.rounds === from.rounds
    let { next } = from
    let savedAtMs = clock.now()
    let cold = 0
    for (let done = 0, ref = layout.seek(next); done < count && ref !== null; ref = layout.seek(next)) {
      if (!isWriter() || !isSameRound()) return null
      let last = known.at(ref)?.last
      if (last === undefined && layout.isCold(ref)) {
        last = layout.extentAt(ref).last
        cold += 1
        if (cold % sliceLength === 0) await nextTurn(clock)
      } else if (last === undefined) {
        const at = { ref, previous: this.#previous }
        const visit = await visitObject(this.#context, layout, at, { signal: closed, isPaced: true })
        last = visit.last
        this.#previous = visit.verified
      }
      done += 1
      next = { series: ref.series, number: last + 1 }
      if (isSameRound()) this.#progress = { ...this.#progress, next }
      if (clock.now() - savedAtMs < saveEveryMs) continue
      await this.#save()
      savedAtMs = clock.now()
    }
    if (cold > 0)
      log.warn(
        { location, objects: cold },
        'archive: the verification skipped objects in a cold storage class',
      )
    return next
  }

  async #save(change: Partial<VerificationProgress> = {}): Promise<void> {
    this.#progress = { ...this.#progress, ...change, damaged: this.#context.known.refs() }
    await this.#context.members.save(this.#progress)
  }
}
