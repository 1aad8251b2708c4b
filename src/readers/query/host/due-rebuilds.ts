// Carries out the rebuilds that a read model has recorded as due, so that no operator has to. A new reason never
// cancels a build: the new read model records it too, and another build follows.
//
// The pace is a budget that saves up, like a token bucket. Each build costs a multiple of its duration, which moves
// `restsUntilMs` forward. While that time lies in the past, the query has savings, and its next rebuild starts at once.

import type { Clock } from '../../../core/clock.ts'
import { messageOf } from '../../../core/errors.ts'
import { Alarm } from '../../../time/alarm.ts'
import type { DueRebuild } from '../query.ts'
import type { VerifiedQuery } from '../verify/verifier.ts'
import { LossCheck } from './loss-check.ts'
import type { ReadModelOrigin } from './query-notes.ts'
import type { QuerySupervisor } from './query-supervisor.ts'
import type { DueRebuildSettings, QueryVersion } from './query-version.ts'
import { findObstacle, findParkedLoss } from './rebuild-obstacles.ts'

interface DueRebuildsInit {
  readonly settings: DueRebuildSettings
  readonly clock: Clock
  warn(text: string): void
  serving(): VerifiedQuery
  origin(): ReadModelOrigin
  setOrigin(change: ReadModelOrigin): void
  /** Starts a rebuild, which must ask `judge` before it takes over. */
  rebuild(): void
  /** Whether questions wait for the rebuild. See `ReturningCheck`. */
  isWithheld(): boolean
  /** Compares the serving version with a replay, for as long as `next` is being built. See `LossCheck`. */
  compare(next: QuerySupervisor): Promise<boolean>
  /** Called when `isDecided` may have changed. */
  onCompared(): void
}

/** A query spends at most a hundredth of its time on such rebuilds. */
const restFactor = 100
const dayMs = 24 * 3600_000
/** The savings of this time pay for twenty builds of ten seconds. */
const savedMsMax = 6 * 3600_000
const pollIntervalMs = 1000
/** The backlog that follows an outage may hold further late entries. */
const lagSecondsMax = 2
/** One incident reaches all nodes, which should not start at the same moment. */
const delayMsMin = 2000
const delaySpreadMs = 8000

/** The due rebuilds of one query. */
export class DueRebuilds {
  readonly #init: DueRebuildsInit
  readonly #alarm: Alarm
  /** What a finished build has shown about the version that it was to replace. After a restart, one more build finds it again. */
  readonly #losses = new WeakMap<QuerySupervisor, string>()
  readonly #checks = new WeakMap<QuerySupervisor, LossCheck>()
  /** The number of parked entries that a version had when its rebuild became due. */
  readonly #parkedBefore = new WeakMap<QuerySupervisor, number>()
  /** Whether a failure has started the last rebuild. */
  #wasForFailure = false
  /** The end of the random delay. Undefined while the query is not ready for a rebuild. */
  #startsAtMs: number | undefined
  #isClosed = false

  constructor(init: DueRebuildsInit) {
    this.#init = init
    this.#alarm = new Alarm(init.clock, () => this.#poll())
  }

  /** Call this when the serving version has changed in any way. */
  notice(version: QuerySupervisor): void {
    if (!version.reports.rebuildFacts?.due.length || this.#isClosed) return
    this.#parkedBefore.getOrInsert(version, version.reports.parked.failed)
    this.#alarm.within(pollIntervalMs)
  }

  /** Returns undefined unless a rebuild is due. */
  status(): DueRebuild | undefined {
    const { version } = this.#init.serving()
    const reasons = version.reports.rebuildFacts?.due ?? []
    if (reasons.length === 0) return undefined
    const obstacle = this.#losses.get(version) ?? findObstacle(version, this.#init.settings)
    if (obstacle !== undefined) return { reasons, obstacle }
    const { restsUntilMs = 0 } = this.#init.origin()
    const restMs = restsUntilMs - this.#init.clock.wallTime()
    // A longer rest shows that the clock was set back.
    const isResting =
      restMs > 0 && restMs <= dayMs && !this.#init.isWithheld() && !this.#mayFixFailure(reasons)
    return isResting ? { reasons, notBefore: new Date(restsUntilMs).toISOString() } : { reasons }
  }

  /** Whether `judge` can be called for a build that has caught up. If not, a later change of the build or `onCompared` follows. */
  isDecided({ supervisor: next }: QueryVersion): boolean {
    const { version } = this.#init.serving()
    return findObstacle(version, this.#init.settings) !== undefined || this.#checkOf(next).isDecided()
  }

  /**
   * Whether the rows of a rebuild that the node has started may replace the serving ones. Call it when the serving version
   * is held and the build has reached it, or when the build has parked too many entries.
   */
  judge({ supervisor: next, startedAtMs }: QueryVersion): boolean {
    const { clock, settings } = this.#init
    const { version } = this.#init.serving()
    const { restsUntilMs = 0 } = this.#init.origin()
    // A rebuild that has not waited for the end of the rest adds to it.
    const owedMs = Math.max(restsUntilMs - clock.wallTime(), -savedMsMax)
    const restMs = Math.min(owedMs + restFactor * (clock.now() - startedAtMs), settings.restMsMax ?? dayMs)
    this.#init.setOrigin({ restsUntilMs: Math.round(clock.wallTime() + restMs) })
    const loss = findObstacle(version, settings) ?? findParkedLoss(next) ?? this.#checkOf(next).loss()
    if (loss === undefined) return true
    this.#losses.set(version, loss)
    this.#init.warn(`the rebuild is discarded, because ${loss}`)
    return false
  }

  close(): void {
    this.#isClosed = true
    this.#alarm.cancel()
  }

  #checkOf(next: QuerySupervisor): LossCheck {
    const { serving, compare, onCompared } = this.#init
    return this.#checks.getOrInsertComputed(
      next,
      () => new LossCheck({ serving: serving().version, next, compare: () => compare(next), onCompared }),
    )
  }

  /**
   * Whether the query's code fails, perhaps on the outdated rows: a unique column still has the address of a forgotten
   * customer who signs up again. A failure also causes late entries, so those alone do not count twice in a row.
   */
  #mayFixFailure(reasons: DueRebuild['reasons']): boolean {
    if (this.#wasForFailure && reasons.every(reason => reason === 'late-entries')) return false
    const { version } = this.#init.serving()
    const { state, fault, parked } = version.status()
    const isFailing = (state === 'retrying' || state === 'stopped') && fault === undefined
    return isFailing || (state !== 'paused' && parked > (this.#parkedBefore.get(version) ?? parked))
  }

  #poll(): void {
    const { clock, settings } = this.#init
    const query = this.#init.serving()
    const due = this.status()
    const startsAtMs = this.#startsAtMs ?? clock.now() + delayMsMin + settings.random() * delaySpreadMs
    this.#startsAtMs = undefined
    if (due === undefined || due.obstacle !== undefined) return
    this.notice(query.version)
    if (due.notBefore !== undefined) return
    if (this.#mayFixFailure(due.reasons)) {
      if (query.isSettled()) this.#start({ isForFailure: true })
      return
    }
    // `forget` is waiting, and neither parked entries nor a failing event may keep a person in the rows.
    if (due.reasons.includes('erasure')) {
      if (query.isSettled() && query.version.isOpen() && query.version.status().state !== 'paused')
        this.#start()
      return
    }
    if (!isCauseOver(query)) return
    if (clock.now() < startsAtMs) this.#startsAtMs = startsAtMs
    else this.#start()
  }

  #start({ isForFailure = false } = {}): void {
    this.#wasForFailure = isForFailure
    try {
      this.#init.rebuild()
    } catch (error) {
      this.#init.warn(`its due rebuild cannot start, and is tried again: ${messageOf(error)}`)
    }
  }
}

function isCauseOver({ version, isSettled }: VerifiedQuery): boolean {
  const { state, parked, held, lagSeconds } = version.status()
  const hasAllPartitions = version.replaySource()?.source.closedHeads.leftOut().length === 0
  return (
    isSettled() &&
    hasAllPartitions &&
    state === 'running' &&
    parked + held === 0 &&
    lagSeconds <= lagSecondsMax
  )
}
