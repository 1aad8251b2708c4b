// Verifies a query after it has handled late entries, and can rebuild its stale rows, so that no operator has to.
// Whether a check is due follows from what the read model stores, so a restart loses none.

import type { Clock } from '../../../core/clock.ts'
import { messageOf } from '../../../core/errors.ts'
import type { EventFilter } from '../../../core/events/event-filter.ts'
import { Alarm } from '../../../time/alarm.ts'
import type { QuerySupervisor } from '../host/supervisor-types.ts'
import type { QueryStatus } from '../query.ts'
import type { QueryVerification } from './verification.ts'
import type { VerifiedQuery, Verifier } from './verifier.ts'

export interface LateCheckLimits {
  /** A query whose replay is estimated to take longer is left to an operator. */
  readonly replayMsMax: number
  /** The minimum time between two checks of one query. */
  readonly intervalMs: number
  /** A replay shares the variables of a query that is passed in code, so only the simulator and tests set this. */
  readonly includesInline: boolean
}

export const lateCheckLimits: LateCheckLimits = {
  replayMsMax: 60_000,
  intervalMs: 600_000,
  includesInline: false,
}

/** What the checks need from the node. */
export interface LateCheckSettings extends LateCheckLimits {
  readonly mode: 'report' | 'verify' | 'rebuild'
  random(): number
  /** The number of stored events that pass the filter, or null if a replay would read from another node or the archive. */
  countLocalEvents(filter: EventFilter): number | null
  /** Returns a value that changes when events of the filter's aggregate types are erased or removed. */
  lossesOf(filter: EventFilter): string
}

export interface LateCheckInit {
  readonly settings: LateCheckSettings
  readonly verifier: Pick<Verifier, 'find' | 'startAutomatic'>
  readonly clock: Clock
  warn(text: string): void
  serving(): VerifiedQuery
  /** The new read model is discarded unless `isWanted` still holds when it is ready. */
  rebuild(isWanted: () => boolean): void
}

/** The cost of reading an event and writing a row. It applies unless the query has proved slower. */
const eventMsMin = 0.03
const pollIntervalMs = 1000
/** The backlog that follows an outage may hold further late entries. */
const lagSecondsMax = 2
const delayMsMin = 2000
const delaySpreadMs = 8000
/** After this many checks in a row without a verdict, the note is left to an operator. */
const attemptsMax = 3

/** The checks of one query. */
export class LateChecks {
  readonly #init: LateCheckInit
  readonly #alarm: Alarm
  /** The end of the random delay. Undefined while the cause of the late entries lasts. */
  #dueMs: number | undefined
  #lastBeganMs: number | undefined
  #attempts = 0
  #isVerifying = false
  #isClosed = false

  constructor(init: LateCheckInit) {
    this.#init = init
    this.#alarm = new Alarm(init.clock, () => {
      this.#poll().catch((error: unknown) => {
        this.#attempts = attemptsMax
        init.warn(`its late entries cannot be checked: ${messageOf(error)}`)
      })
    })
  }

  /** Call this when the serving version has changed in any way. */
  notice(version: QuerySupervisor): void {
    if (version.lateEntries > 0 && !this.#isClosed) this.#alarm.within(pollIntervalMs)
    else if (version.isOpen()) this.#attempts = 0
  }

  /** A check can become due while the version does not change, as when a replica arrives, so `pending` also starts the poll. */
  state(): QueryStatus['lateEntriesCheck'] {
    const { version } = this.#init.serving()
    if (version.lateEntries === 0) return undefined
    const { unsafeWrites = [] } = version.status()
    if (version.identity.declaration?.form === 'function' || unsafeWrites.includes('attached'))
      return 'impossible'
    if (this.#isVerifying) return 'pending'
    const last = this.#init.verifier.find(version)
    const hasCleared = last?.result === 'equal' || last?.result === 'skipped'
    const hasVerdict = !hasCleared && (last?.lateEntries ?? 0) >= version.lateEntries
    // A rebuild that did not happen needs a new verdict, because an obstacle may have arisen since.
    if (hasVerdict && !this.#mayRebuild(version, last)) return 'done'
    if (unsafeWrites.length > 0 || this.#attempts >= attemptsMax) return 'manual'
    if (this.#estimateMs(version) >= this.#init.settings.replayMsMax) return 'manual'
    this.notice(version)
    return 'pending'
  }

  /** Whether a rebuild that a release before 0.12.0 has started may be the node's own. */
  mayHaveRebuilt(): boolean {
    const { version } = this.#init.serving()
    return version.verification?.isAutomatic === true && this.#mayRebuild(version, version.verification)
  }

  close(): void {
    this.#isClosed = true
    this.#alarm.cancel()
  }

  /** Returns the time of one replay, or Infinity if this node must not start one. */
  #estimateMs({ identity: { file, declaration }, eventMs = 0, verification }: QuerySupervisor): number {
    const { mode, includesInline, countLocalEvents } = this.#init.settings
    const isAllowed =
      mode !== 'report' && (file !== null || includesInline) && declaration?.rebuildOn === 'code'
    const events = isAllowed ? countLocalEvents(declaration.filter) : null
    if (events === null) return Number.POSITIVE_INFINITY
    // The last verification has replayed the history at most twice.
    return Math.max(events * Math.max(eventMsMin, eventMs), (verification?.tookMs ?? 0) / 2)
  }

  async #poll(): Promise<void> {
    const { clock, settings } = this.#init
    const query = this.#init.serving()
    const isPending = !this.#isVerifying && this.state() === 'pending'
    if (!isPending || !isCauseOver(query) || this.#sinceLastMs(query.version) < settings.intervalMs) {
      this.#dueMs = undefined
      return
    }
    // One incident reaches all nodes, which should not replay at the same time.
    const spreadMs = delaySpreadMs + 2 * this.#estimateMs(query.version)
    this.#dueMs ??= clock.now() + delayMsMin + settings.random() * spreadMs
    if (clock.now() >= this.#dueMs) await this.#check(query)
  }

  /** After a restart, only the stored time is known, and the wall clock may have been set back. */
  #sinceLastMs({ verification }: QuerySupervisor): number {
    const { clock } = this.#init
    if (verification?.isAutomatic === true)
      this.#lastBeganMs ??= clock.now() - Math.max(0, clock.wallTime() - Date.parse(verification.startedAt))
    return clock.now() - (this.#lastBeganMs ?? Number.NEGATIVE_INFINITY)
  }

  async #check(query: VerifiedQuery): Promise<void> {
    const { clock, settings, verifier } = this.#init
    const { version } = query
    // The deadline allows for two replays and their comparisons.
    const timeoutMs = 3 * settings.replayMsMax
    const ended = verifier.startAutomatic(query, timeoutMs)
    if (ended === undefined) return
    const filter = version.identity.declaration?.filter ?? {}
    const losses = settings.lossesOf(filter)
    this.#lastBeganMs = clock.now()
    this.#isVerifying = true
    const verification = await ended
    this.#isVerifying = false
    if (verification.tookMs >= timeoutMs) this.#attempts = attemptsMax
    else this.#attempts = verification.lateEntries === undefined ? this.#attempts + 1 : 0
    const isWanted = (): boolean => settings.lossesOf(filter) === losses
    if (query.isSettled() && this.#mayRebuild(version, verifier.find(version)) && isWanted()) {
      const tables = verification.tables.map(
        ({ table, changed, missing, extra }) => `${changed + missing + extra} in ${table}`,
      )
      this.#init.warn(`a rebuild replaces its stale rows: ${tables.join(', ')}`)
      this.#init.rebuild(isWanted)
    }
    this.notice(version)
  }

  /** A message could arrive before the rebuild begins, and the user decides when changed upcasters apply to old rows. */
  #mayRebuild(version: QuerySupervisor, verification: QueryVerification | undefined): boolean {
    if (this.#init.settings.mode !== 'rebuild' || verification === undefined) return false
    const { result, tables, obstacles, lateEntries, acceptedAt } = verification
    return (
      result === 'different' &&
      lateEntries !== undefined &&
      obstacles.length === 0 &&
      acceptedAt === undefined &&
      tables.every(({ isStale, isDeterministic }) => isStale === true && isDeterministic === true) &&
      version.identity.declaration?.takesMessages === false &&
      version.status().changedUpcasters === undefined
    )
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
