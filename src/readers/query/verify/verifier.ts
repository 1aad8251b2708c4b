// Runs the verifications of a node, one at a time, and remembers what a read model must not store: sample rows and errors.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Clock } from '../../../core/clock.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import { faultOf } from '../../../core/failures/faults.ts'
import type { Log } from '../../../core/log.ts'
import { removeFolder } from '../../../machine/remove-file.ts'
import type { QuerySupervisor } from '../host/query-supervisor.ts'
import type { QueryLimits } from '../query-limits.ts'
import { needsLostEvents } from './needs-lost-events.ts'
import type { ReplaySource } from './replay.ts'
import { type QueryVerification, withoutSamples } from './verification.ts'
import { type Verdict, type VerifyInit, verifyReadModel } from './verify-read-model.ts'

export interface VerifierInit {
  /** The folder of the read models. Null if they have no files. */
  readonly folder: string | null
  readonly clock: Clock
  readonly log: Log
  readonly limits: QueryLimits
}

export interface VerifiedQuery {
  readonly version: QuerySupervisor
  readonly path: string
  /** Whether the version still serves, and no new read model is being built. */
  isSettled(): boolean
}

interface Running extends VerifiedQuery {
  /** Whether it serves a rebuild. It is then neither shown nor stored. */
  readonly isInternal: boolean
  readonly beganMs: number
  readonly ended: PromiseWithResolvers<QueryVerification>
  readonly aborter: AbortController
  verification: QueryVerification
}

export class Verifier {
  readonly #init: VerifierInit
  readonly #scratch: string | null
  #running: Running | undefined
  #recent = new WeakMap<QuerySupervisor, QueryVerification>()

  constructor(init: VerifierInit) {
    this.#init = init
    // No read model has this path, because each ends with `.db`.
    this.#scratch = init.folder === null ? null : join(init.folder, 'verify')
  }

  /** Deletes the copies of a verification. A crash may have left some. */
  async removeFiles(): Promise<void> {
    if (this.#scratch === null || !existsSync(this.#scratch)) return
    try {
      await removeFolder(this.#scratch)
    } catch (error) {
      const text = `${this.#scratch} could not be removed. Delete it, because it has copies of a read model`
      this.#init.log.error({ error: messageOf(error), fault: faultOf(error) }, text)
    }
  }

  /** Returns the running verification of this version, or else its last one. */
  find(version: QuerySupervisor): QueryVerification | undefined {
    const [running, recent, stored] = [this.#running, this.#recent.get(version), version.reports.verification]
    const isStale = stored?.isStale === true
    if (running?.version === version && !running.isInternal)
      return { ...running.verification, isStale, tookMs: this.#tookMs(running) }
    // The stored result is gone if a damaged read model was replaced.
    const isCurrent = recent?.result === 'failed' || recent?.startedAt === stored?.startedAt
    return recent !== undefined && isCurrent ? { ...recent, isStale } : stored
  }

  #blank({ name }: QuerySupervisor): QueryVerification {
    return {
      query: name,
      result: 'running',
      isStale: false,
      tables: [],
      obstacles: [],
      repair: null,
      error: null,
      progress: { phase: 'copying', done: 0, total: 0 },
      startedAt: new Date(this.#init.clock.wallTime()).toISOString(),
      tookMs: 0,
    }
  }

  /** Starts a verification, or joins the running one of this query. The promise never rejects. */
  start(query: VerifiedQuery): {
    readonly now: QueryVerification
    readonly ended: Promise<QueryVerification>
  } {
    const { version } = query
    const verification = this.#blank(version)
    if (version.identity.declaration?.form === 'function') {
      const skipped = { ...verification, result: 'skipped', progress: null } as const
      return { now: skipped, ended: Promise.resolve(skipped) }
    }
    const running = this.#running
    if (running !== undefined && (running.version !== version || running.isInternal)) {
      const text = `this node is verifying query ${running.version.name}, and runs one verification at a time. Try again when it has finished`
      throw new GlynError('OVERLOADED', text)
    }
    const { ended } = running ?? this.#begin(query, verification)
    return { now: this.find(version) ?? verification, ended: ended.promise }
  }

  /** See {@link needsLostEvents}. It waits for its turn. */
  async needsLostEvents(query: VerifiedQuery): Promise<boolean> {
    while (this.#running !== undefined) await this.#running.ended.promise
    const source = checkReady(query)
    const running = this.#occupy(query, this.#blank(query.version), { isInternal: true })
    try {
      return await this.#replay(running, source, needsLostEvents)
    } finally {
      this.#running = undefined
      running.ended.resolve(running.verification)
    }
  }

  /** Ends the reports that doubt the rows, without a replay. */
  async accept(query: VerifiedQuery): Promise<QueryVerification> {
    const { version } = query
    checkReady(query)
    // Its result would bring the reports back.
    while (this.#running?.version === version) {
      this.#running.aborter.abort(new GlynError('UNAVAILABLE', 'an operator has accepted the rows'))
      await this.#running.ended.promise
    }
    const blank = this.#blank(version)
    const accepted = { ...blank, result: 'skipped', progress: null, acceptedAt: blank.startedAt } as const
    await this.#store(version, { ...accepted, ...covering(version.reports.lateEntries) })
    this.#recent.delete(version)
    this.#init.log.info({ query: version.name }, `query ${version.name}: an operator has accepted its rows`)
    return version.reports.verification ?? accepted
  }

  #begin(query: VerifiedQuery, verification: QueryVerification): Running {
    const source = checkReady(query)
    const running = this.#occupy(query, verification, { isInternal: false })
    void this.#run(running, source)
    return running
  }

  #occupy(
    query: VerifiedQuery,
    verification: QueryVerification,
    { isInternal }: Pick<Running, 'isInternal'>,
  ): Running {
    this.#running = {
      ...query,
      isInternal,
      verification,
      ended: Promise.withResolvers<QueryVerification>(),
      beganMs: this.#init.clock.now(),
      aborter: new AbortController(),
    }
    return this.#running
  }

  async #store(version: QuerySupervisor, verification: QueryVerification): Promise<void> {
    const options = { kind: 'verified', timeoutMs: this.#init.limits.stallMsMax } as const
    await version.ask('the result of a verification', { verification: withoutSamples(verification) }, options)
  }

  /** Call this when a query has changed its state. */
  recheck(): void {
    const running = this.#running
    if (running === undefined || (running.isSettled() && running.version.isLoaded())) return
    running.aborter.abort(new GlynError('UNAVAILABLE', 'the query was rebuilt, changed or stopped meanwhile'))
  }

  /** Call this after an erasure. It discards all copies of rows that may contain the erased data. */
  forget(): void {
    this.#recent = new WeakMap()
    // The copies for a rebuild hold nothing that the serving version lacks, and `forget` waits for that version.
    if (this.#running?.isInternal === true) return
    if (this.#running?.version.replaySource()?.open.readsSubjects === false) return
    this.#running?.aborter.abort(
      new GlynError('UNAVAILABLE', 'an erasure has deleted its copies. Run it again'),
    )
  }

  async close(): Promise<void> {
    this.#running?.aborter.abort(new GlynError('SHUTTING_DOWN', 'the node is stopping'))
    await this.#running?.ended.promise
  }

  async #run(running: Running, source: ReplaySource): Promise<void> {
    const { log } = this.#init
    const { version } = running
    const ended = (): QueryVerification => ({
      ...running.verification,
      progress: null,
      tookMs: this.#tookMs(running),
    })
    let verification: QueryVerification
    try {
      const { lateEntries = 0, ...verdict } = await this.#replay(running, source, verifyReadModel)
      // Only `equal` shows that rows which were found stale are right again.
      const wasStale = version.reports.verification?.isStale === true && verdict.result !== 'equal'
      const isStale = wasStale || verdict.tables.some(table => table.isStale === true)
      const acceptedAt = verdict.result === 'equal' ? undefined : version.reports.verification?.acceptedAt
      const repair = repairOf(version.name, verdict)
      verification = {
        ...ended(),
        ...verdict,
        isStale,
        repair,
        ...covering(lateEntries),
        ...(acceptedAt && { acceptedAt }),
      }
      await this.#store(version, verification)
      if (running.aborter.signal.aborted) verification = withoutSamples(verification)
    } catch (error) {
      const isStale = version.reports.verification?.isStale === true
      verification = { ...ended(), result: 'failed', isStale, error: messageOf(error) }
    }
    this.#recent.set(version, verification)
    this.#running = undefined
    const { result, isStale, error } = verification
    const text = `query ${version.name}: the result of its verification is ${result}${error === null ? '' : `: ${error}`}`
    log[result === 'equal' ? 'info' : 'warn']({ query: version.name, result, isStale }, text)
    running.ended.resolve(verification)
  }

  async #replay<Result>(
    running: Running,
    source: ReplaySource,
    compare: (init: VerifyInit) => Promise<Result>,
  ): Promise<Result> {
    const { clock, limits } = this.#init
    const { version, path } = running
    const { signal } = running.aborter
    await version.catchUp()
    const options = { kind: 'image', timeoutMs: limits.stallMsMax, signal } as const
    const { lateEntries } = version.reports
    if (version.isAheadOfFile()) await version.ask('a commit', {}, { ...options, kind: 'commit' })
    const live = this.#scratch === null ? { bytes: await version.ask('a copy', {}, options) } : { path }
    const onProgress = (progress: QueryVerification['progress']): void => {
      running.verification = { ...running.verification, progress }
    }
    const init = {
      ...source,
      live,
      lateEntries,
      folder: this.#scratch,
      clock,
      limits,
      signal,
      onProgress,
    }
    const result = await compare(init).finally(() => this.removeFiles())
    signal.throwIfAborted()
    return result
  }

  #tookMs({ beganMs }: Running): number {
    return Math.round(this.#init.clock.now() - beganMs)
  }
}

const covering = (lateEntries: number): Pick<QueryVerification, 'lateEntries'> =>
  lateEntries === 0 ? {} : { lateEntries }

function checkReady({ version, isSettled }: VerifiedQuery): ReplaySource {
  const { name, state, reason } = version.status()
  if (state === 'failed' || state === 'stopped')
    throw new GlynError(
      'QUERY_FAILED',
      `query ${name} is ${state}, so it cannot be verified: ${reason ?? state}`,
    )
  const source = version.replaySource()
  if (source !== undefined && isSettled()) return source
  const text = `query ${name} is loading or being built. Verify it when \`glyn-node queries\` shows it as running`
  throw new GlynError('QUERY_LAGGING', text)
}

function repairOf(name: string, { result, tables }: Verdict): string | null {
  if (result !== 'different') return null
  const rebuild = `Run \`glyn-node queries rebuild ${name}\` on this node.`
  const correct =
    'Make the rows depend only on the events: not on timers, variables, the grouping of events ' +
    "into calls, or with order: 'partition' on the order across aggregates. A rebuild alone does not fix that."
  return [
    ...(tables.some(({ isStale }) => isStale === true) ? [rebuild] : []),
    ...(tables.some(({ isDeterministic }) => isDeterministic === false) ? [correct] : []),
  ].join(' ')
}
