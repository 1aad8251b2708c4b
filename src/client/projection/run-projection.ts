// The loop of `project`. It reads a page after the checkpoint, and commits the page and the new checkpoint in one
// transaction of the user's database. See src/features/projections/README.md for its states and invariants.
import type { Project, ProjectionPage, ProjectionState, ProjectionsApi } from '../../api/projections-api.ts'
import type { Clock, Random } from '../../core/clock.ts'
import { fullMessage, GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { Positions } from '../../core/position.ts'
import { parseToken } from '../../core/token.ts'
import { hasPassed } from '../../store/ordered-reader.ts'
import { backoffMs, pause, withHardDeadline } from '../../time/waiting.ts'
import { checkProjection, type Projection } from './check-projection.ts'
import { formatCheckpoint, isSameFilter, parseCheckpoint, positionsOf, sortedFilter } from './checkpoint.ts'
import { type ProgressReporter, startProgressReporter } from './progress-reporter.ts'

const backoff = { backoffMsMin: 100, backoffMsMax: 5000 }
/** A standby takes over when the checkpoint has not moved for this long. */
const takeoverMs = 1000
/** With `until`, the projection gives up when it has failed for this long. */
const failingMsMax = 60_000
const messageCharactersMax = 2000

export interface ProjectNeeds {
  readonly projections: ProjectionsApi
  readonly clock: Pick<Clock, 'now' | 'after'>
  readonly random: Random
  readonly log: Pick<Log, 'warn'>
  /** Aborted when the node or client closes. */
  readonly closed: AbortSignal
}

export const createProject =
  (needs: ProjectNeeds): Project =>
  async (options: unknown) =>
    await new ProjectionRun(checkProjection(options), needs).run()

/** A checkpoint as the database holds it. `text` is null if there is none yet. */
interface Stored {
  readonly text: string | null
  readonly state: ProjectionState
}

/** Wraps a failure of the store or of `handle`, which is always retried, whatever its code. */
class DatabaseFailure extends Error {}

class ProjectionRun {
  readonly #projection: Projection
  readonly #needs: ProjectNeeds
  readonly #signal: AbortSignal
  readonly #reporter: ProgressReporter
  /** Undefined if the checkpoint has to be loaded. */
  #stored: Stored | undefined
  /** The furthest checkpoint since the projection was registered, or undefined if it has to be registered. */
  #registeredAt: Positions | undefined
  /** The heads at the first registration, where `until` ends. */
  #heads: Positions | undefined
  #isStandby = false
  /** An error of `onError` in the background, which ends the run. */
  #thrown: { readonly error: unknown } | undefined
  #hasWarned = false

  constructor(projection: Projection, needs: ProjectNeeds) {
    const { name, signal } = projection
    this.#projection = projection
    this.#needs = needs
    this.#signal = signal === undefined ? needs.closed : AbortSignal.any([needs.closed, signal])
    this.#reporter = startProgressReporter({
      ...needs,
      name,
      onFailure: error => this.#onReportFailure(error),
    })
  }

  async run(): Promise<void> {
    try {
      await this.#loop()
    } catch (error) {
      this.#reporter.setError(describe(error))
      throw error
    } finally {
      if (this.#needs.closed.aborted) this.#reporter.setState(undefined)
      await this.#reporter.stop()
    }
  }

  async #loop(): Promise<void> {
    const { clock, random } = this.#needs
    let failures = 0
    let workedAtMs = clock.now()
    while (!this.#signal.aborted) {
      if (this.#thrown !== undefined) throw this.#thrown.error
      try {
        if (await this.#step()) return
        failures = 0
        workedAtMs = clock.now()
      } catch (failure) {
        if (this.#signal.aborted) return
        const error = failure instanceof DatabaseFailure ? failure.cause : failure
        const isOverdue = this.#projection.until !== undefined && clock.now() - workedAtMs > failingMsMax
        if (isOverdue || !isRetried(failure)) throw error
        // The outcome of a failed commit is unknown, so only the database can say where to continue.
        this.#stored = undefined
        if (hasCode(failure, 'ENTITY_NOT_FOUND')) this.#registeredAt = undefined
        failures += 1
        this.#reporter.setError(describe(error))
        this.#notify(error)
        await pause(clock, backoffMs(failures, backoff, random), this.#signal)
      }
    }
  }

  /** Handles one page, or waits as a standby. Returns true when `until` is reached. */
  async #step(): Promise<boolean> {
    const { name, max, until } = this.#projection
    const stored = this.#stored ?? (await this.#load())
    await this.#register(stored.state)
    const isDone =
      until !== undefined && hasPassed(positionsOf(stored.state.progress), this.#heads ?? new Map())
    if (isDone) return true
    if (this.#isStandby) {
      await pause(this.#needs.clock, takeoverMs, this.#signal)
      if (!this.#signal.aborted) this.#isStandby = (await this.#load()).text !== stored.text
      return false
    }
    const page = await this.#needs.projections.read(name, stored.state, { max, signal: this.#signal })
    if (page.isVerified !== true)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `the node did not confirm that it has verified the checkpoint of projection ${name}. Upgrade the node.`,
      )
    await this.#commit(stored, page)
    this.#reporter.setError(undefined)
    this.#hasWarned = false
    return false
  }

  /** Throws INVALID_ARGUMENT if the checkpoint has another filter. */
  async #load(): Promise<Stored> {
    const { name, store, filter } = this.#projection
    const text = (await this.#inDatabase(() => store.load(name))) ?? null
    const state = text === null ? { filter, progress: [] } : parseCheckpoint(name, text)
    if (!isSameFilter(state.filter, filter)) {
      const [theirs, ours] = [state.filter, filter].map(one => JSON.stringify(sortedFilter(one)))
      throw new GlynError(
        'INVALID_ARGUMENT',
        `the checkpoint of projection ${name} has the filter ${theirs}, not ${ours}. A projection cannot change its filter. Build a new read model under a new name.`,
      )
    }
    this.#stored = { text, state }
    return this.#stored
  }

  /** Registers the projection at first, and again if the checkpoint has moved back because the database was restored. */
  async #register(state: ProjectionState): Promise<void> {
    const { name, needsEnded } = this.#projection
    const positions = positionsOf(state.progress)
    if (this.#registeredAt === undefined || !hasPassed(positions, this.#registeredAt)) {
      // A report of the later checkpoint must not arrive after the consumer has been moved back.
      this.#reporter.setState(undefined)
      this.#registeredAt = undefined
      await this.#reporter.settled()
      const { heads } = await this.#needs.projections.open(name, state, { needsEnded, signal: this.#signal })
      this.#heads ??= parseToken(heads)
    }
    this.#registeredAt = positions
    // Only the working instance reports, or a standby would hide its errors.
    this.#reporter.setState(this.#isStandby ? undefined : state)
  }

  async #commit(stored: Stored, { events, progress }: ProjectionPage): Promise<void> {
    const { name, store, handle, filter, timeoutMs } = this.#projection
    const state = { filter, progress }
    const next = formatCheckpoint(state)
    // An idle projection keeps checking the database, which may have been restored.
    this.#stored = undefined
    if (next === stored.text) return
    let isSaved = false
    await this.#inDatabase(signal =>
      store.transaction(
        async transaction => {
          // The checkpoint comes first. Its row lock keeps a second instance from running `handle` for these events.
          isSaved = await store.save(transaction, { name, expected: stored.text, next })
          if (typeof isSaved !== 'boolean')
            throw new TypeError("a store's save must resolve to true or false")
          if (isSaved && events.length > 0) await handle(events, transaction, { signal })
          signal.throwIfAborted()
        },
        { signal, timeoutMs },
      ),
    )
    this.#isStandby = !isSaved
    if (!isSaved) return
    this.#stored = { text: next, state }
    this.#reporter.setState(state)
  }

  async #inDatabase<Result>(work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const { name, timeoutMs } = this.#projection
    const late = (): GlynError =>
      new GlynError(
        'TIMEOUT',
        `the database or the handle function of projection ${name} took more than ${timeoutMs} ms. Lower max, or raise timeoutMs.`,
      )
    try {
      return await withHardDeadline(this.#needs.clock, timeoutMs, work, { late })
    } catch (cause) {
      throw new DatabaseFailure('the database failed', { cause })
    }
  }

  #onReportFailure(error: unknown): void {
    // The next read fails in the same way, and the loop reacts to that.
    if (this.#signal.aborted || hasCode(error, 'ENTITY_NOT_FOUND', 'HISTORY_TRUNCATED')) return
    try {
      this.#notify(error)
    } catch (thrown) {
      this.#thrown = { error: thrown }
    }
  }

  #notify(error: unknown): void {
    const { name, onError } = this.#projection
    if (onError !== undefined) onError(error)
    else if (!this.#hasWarned)
      this.#needs.log.warn(
        { projection: name },
        `projection ${name} failed, and will retry: ${describe(error)}`,
      )
    this.#hasWarned = true
  }
}

/** ENTITY_NOT_FOUND means that the consumer is gone or has another filter. Registering again resolves that. */
const isRetried = (failure: unknown): boolean =>
  failure instanceof DatabaseFailure ||
  (isGlynError(failure) && (failure.retryable || failure.code === 'ENTITY_NOT_FOUND'))

const describe = (error: unknown): string => fullMessage(error).slice(0, messageCharactersMax)
