// Carries out the rebuilds that a read model has recorded as due, so that no operator has to. They are paced, and a new
// reason never cancels a build: the new read model records it too, and another build follows.

import type { Clock } from '../../../core/clock.ts'
import { messageOf } from '../../../core/errors.ts'
import { Alarm } from '../../../time/alarm.ts'
import type { DueRebuild } from '../query.ts'
import type { VerifiedQuery } from '../verify/verifier.ts'
import type { ReadModelOrigin } from './query-notes.ts'
import type { QuerySupervisor } from './query-supervisor.ts'
import type { DueRebuildSettings, QueryVersion } from './query-version.ts'
import { findLoss, findObstacle } from './rebuild-obstacles.ts'

interface DueRebuildsInit {
  readonly settings: DueRebuildSettings
  readonly clock: Clock
  warn(text: string): void
  serving(): VerifiedQuery
  origin(): ReadModelOrigin
  setOrigin(change: ReadModelOrigin): void
  /** Starts a rebuild, which must ask `judge` before it takes over. */
  rebuild(): void
}

/** A query spends at most a hundredth of its time on such rebuilds. */
const restFactor = 100
const dayMs = 24 * 3600_000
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
  /** The end of the random delay. Undefined while the query is not ready for a rebuild. */
  #startsAtMs: number | undefined
  #isClosed = false

  constructor(init: DueRebuildsInit) {
    this.#init = init
    this.#alarm = new Alarm(init.clock, () => this.#poll())
  }

  /** Call this when the serving version has changed in any way. */
  notice(version: QuerySupervisor): void {
    if (version.reports.rebuildFacts?.due.length && !this.#isClosed) this.#alarm.within(pollIntervalMs)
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
    const isResting = restMs > 0 && restMs <= dayMs
    return isResting ? { reasons, notBefore: new Date(restsUntilMs).toISOString() } : { reasons }
  }

  /**
   * Whether the rows of a rebuild that the node has started may replace the serving ones. Call it when the serving version
   * is held and the build has reached it, or when the build has parked too many entries.
   */
  judge({ supervisor: next, startedAtMs }: QueryVersion): boolean {
    const { clock, settings } = this.#init
    const { version } = this.#init.serving()
    const restMs = Math.min(restFactor * (clock.now() - startedAtMs), settings.restMsMax ?? dayMs)
    this.#init.setOrigin({ restsUntilMs: Math.round(clock.wallTime() + restMs) })
    const loss = findObstacle(version, settings) ?? findLoss(version, next)
    if (loss === undefined) return true
    this.#losses.set(version, loss)
    this.#init.warn(`the rebuild is discarded, because ${loss}`)
    return false
  }

  close(): void {
    this.#isClosed = true
    this.#alarm.cancel()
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

  #start(): void {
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
