// Drives one replay from the main thread. It starts a runner with the code of the serving version, so a replay reads, merges
// and paces its events exactly as a rebuild does.
import type { Cancel, Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import type { Positions } from '../../../core/history/position.ts'
import { type ErrorText, toError } from '../../../plugin/error-text.ts'
import { hashParts } from '../../../plugin/plugin-parts.ts'
import type { ThreadEvents, ThreadHandle } from '../../../plugin/start-thread.ts'
import { codeDeadlines } from '../../../time/code-deadlines.ts'
import { backoffMs, withHardDeadline, within } from '../../../time/waiting.ts'
import { serveRead } from '../host/serve-read.ts'
import type { EventSource } from '../query.ts'
import type { QueryDeclaration } from '../query-declaration.ts'
import type { QueryLimits } from '../query-limits.ts'
import type { FromRunner, Head, ToRunner } from '../runner-messages.ts'

/** What a replay takes from the serving version. */
export interface ReplaySource {
  spawn(events: ThreadEvents<FromRunner>): ThreadHandle<ToRunner>
  /** The message with which the serving version has opened its read model. */
  readonly open: Extract<ToRunner, { type: 'open' }>
  readonly source: EventSource
  readonly declaration: QueryDeclaration
  /** The hash of its files, or null if its code is not kept. */
  readonly codeHash: string | null
  /** Whether the query parks the events on which it fails. */
  readonly parks: boolean
  /** Whether the read model has personal fields whose key is destroyed, and for which a replay gets stand-ins. */
  holdsDestroyedKeys(): boolean
}

export interface ReplayInit extends ReplaySource {
  readonly clock: Clock
  readonly limits: QueryLimits
  readonly signal: AbortSignal
}

/** The query's code cannot be replayed, because it keeps failing on an entry. */
export class ReplayStopped extends Error {}

type Report<Type> = Extract<FromRunner, { type: Type }>
type OnProgress = (done: number, total: number) => void

/** A failure of `handle` rarely passes, whereas a read may have to outlast a failover. */
const attemptsMax = { handler: 3, source: 8, 'read-model': 3 }

export class Replay {
  readonly #init: ReplayInit
  readonly #thread: ThreadHandle<ToRunner>
  /** Aborted, with the error, when the replay cannot continue. */
  readonly #ended = new AbortController()
  readonly #exited = Promise.withResolvers<void>()
  readonly #retries = new Map<number, { readonly attempt: number; readonly cancel: Cancel }>()
  /** Receives the reports for the step in progress. */
  #listener: ((report: FromRunner) => void) | undefined
  #hasReported = false
  #reads = 0

  /** Starts the runner, and closes it after `use` has settled. */
  static async run<Result>(init: ReplayInit, use: (replay: Replay) => Promise<Result>): Promise<Result> {
    init.signal.throwIfAborted()
    const replay = new Replay(init)
    const abort = (): void => replay.#ended.abort(init.signal.reason)
    init.signal.addEventListener('abort', abort)
    try {
      const { code } = await replay.#waitFor(report => (report.type === 'loaded' ? report : undefined))
      // Kept code reads its included files from the disk.
      if (code !== null && init.codeHash !== null && hashParts(code.parts) !== init.codeHash)
        throw new GlynError(
          'QUERY_FAILED',
          'a file of the query has changed since it was loaded. Reload it or restart the node first',
        )
      return await use(replay)
    } finally {
      init.signal.removeEventListener('abort', abort)
      await replay.#close()
    }
  }

  private constructor(init: ReplayInit) {
    this.#init = init
    this.#thread = init.spawn({
      onMessage: report => this.#receive(report),
      // The running query has printed the same lines already.
      onOutput() {},
      onExit: error => {
        this.#fail(error ?? { message: 'its thread exited', stack: null })
        this.#exited.resolve()
      },
    })
  }

  copy(request: Extract<ToRunner, { type: 'copy' }>, onProgress: OnProgress): Promise<Report<'copied'>> {
    return this.#request(request, 'copied', onProgress)
  }

  compare(
    request: Extract<ToRunner, { type: 'compare' }>,
    onProgress: OnProgress,
  ): Promise<Report<'compared'>> {
    return this.#request(request, 'compared', onProgress)
  }

  /**
   * Builds a read model at `path` from the events up to `until`. With `isVaried`, `handle` gets one entry per call, and
   * a query with `order: 'partition'` gets whole partitions, from the last to the first.
   */
  async build(
    {
      path,
      until,
      isVaried,
    }: { readonly path: string; readonly until: Positions; readonly isVaried: boolean },
    onProgress: OnProgress,
  ): Promise<void> {
    const { open, declaration } = this.#init
    const fresh = { path, nextPath: null, parkedAlongside: null, resting: [], unproven: [], suspects: [] }
    const replay = { until, callsByEntry: isVaried }
    await this.#request({ ...open, ...fresh, isTracing: false, replay }, 'opened', onProgress)
    const unsent = this.#heads(until)
    const sendHeads = (): void => {
      const heads = unsent.splice(isVaried && declaration.order === 'partition' ? -1 : 0)
      this.#thread.post({ type: 'heads', heads })
    }
    let reached = new Map<number, number>()
    const sum = (positions: Positions): number =>
      until.entries().reduce((total, [one, end]) => total + Math.min(end, positions.get(one) ?? 0), 0)
    const total = sum(until)
    onProgress(0, total)
    sendHeads()
    await this.#waitFor(report => {
      // The read model is reopened after a transaction was lost.
      if (report.type === 'opened') reached = new Map(report.positions)
      else if (report.type === 'progress') {
        reached.set(report.partition, report.index)
        this.#retries.delete(report.partition)
        onProgress(sum(reached), total)
      } else if (report.type === 'failed')
        // A row may refer to one in a partition that is still to come.
        this.#retry(report, { counts: unsent.length === 0, afterIndex: reached.get(report.partition) ?? 0 })
      else if (report.type === 'idle' && unsent.length > 0) sendHeads()
      else if (report.type === 'idle' && sum(reached) === total) return report
      return undefined
    })
  }

  /** The checkpoints of the global order may lie within a cut, which a runner begins only if the heads cover all of it. */
  #heads(until: Positions): Head[] {
    const { source, declaration, open } = this.#init
    const known = declaration.order === 'cluster' ? source.heads() : until
    return [...new Set([...until.keys(), ...known.keys()])]
      .sort((one, other) => one - other)
      .map(partition => {
        const index = Math.max(until.get(partition) ?? 0, known.get(partition) ?? 0)
        const readable = open.localLog === null ? 0 : (source.localLog?.readableThrough(partition) ?? 0)
        return { partition, index, readable: Math.min(index, readable) }
      })
  }

  #retry(
    { partition, by, error, entryIndex }: Report<'failed'>,
    { counts, afterIndex }: { readonly counts: boolean; readonly afterIndex: number },
  ): void {
    const { clock, limits } = this.#init
    const attempt = (this.#retries.get(partition)?.attempt ?? 0) + Number(counts)
    this.#retries.get(partition)?.cancel()
    if (attempt < attemptsMax[by]) {
      const cancel = clock.after(backoffMs(Math.max(1, attempt), limits), () => {
        if (!this.#ended.signal.aborted) this.#thread.post({ type: 'retry', partition })
      })
      this.#retries.set(partition, { attempt, cancel })
    } else if (by !== 'handler') this.#fail(error)
    else {
      const before = entryIndex === undefined ? afterIndex : entryIndex - 1
      const text = `handle fails at the entry after ${partition}:${before}`
      this.#ended.abort(Object.assign(new ReplayStopped(text), { cause: toError(error) }))
    }
  }

  #request<Type extends FromRunner['type']>(
    request: ToRunner,
    reply: Type,
    onProgress: OnProgress,
  ): Promise<Report<Type>> {
    this.#thread.post(request)
    return this.#waitFor(report => {
      if (report.type === 'replay-step') onProgress(report.done, report.total)
      return report.type === reply ? (report as Report<Type>) : undefined
    })
  }

  /** Resolves with the first result of `read`. A read of events has a deadline of its own, so it extends this one. */
  #waitFor<Result>(read: (report: FromRunner) => Result | undefined): Promise<Result> {
    const { clock, limits } = this.#init
    const { promise, resolve } = Promise.withResolvers<Result>()
    this.#listener = report => {
      const result = read(report)
      if (result !== undefined) resolve(result)
    }
    return withHardDeadline(codeDeadlines(clock), limits.stallMsMax, () => promise, {
      late: () => new GlynError('TIMEOUT', `the replay made no progress for ${limits.stallMsMax} ms`),
      outer: this.#ended.signal,
      isExtended: () => {
        const isWorking = this.#hasReported || this.#reads > 0
        this.#hasReported = false
        return isWorking
      },
    })
  }

  #receive(report: FromRunner): void {
    if (this.#ended.signal.aborted) return
    this.#hasReported = true
    if (report.type === 'load-failed' || report.type === 'replay-failed') this.#fail(report.error)
    else if (report.type === 'read' || report.type === 'read-cuts') void this.#read(report)
    else this.#listener?.(report)
  }

  async #read(request: Report<'read' | 'read-cuts'>): Promise<void> {
    const { source, clock, limits } = this.#init
    this.#reads += 1
    const page = await serveRead(
      { source, clock, readMsMax: limits.readMsMax, ended: this.#ended.signal },
      request,
    )
    this.#reads -= 1
    if (page !== null) this.#thread.post(page)
  }

  #fail(error: ErrorText): void {
    this.#ended.abort(new GlynError('QUERY_FAILED', locatedMessage(toError(error)), { fault: error.fault }))
  }

  /** Waits until the runner has released its files, or has proved stuck in a statement. */
  async #close(): Promise<void> {
    const { clock, limits } = this.#init
    const exited = this.#exited.promise.then(() => true)
    this.#ended.abort(new GlynError('SHUTTING_DOWN', 'the replay has ended'))
    for (const { cancel } of this.#retries.values()) cancel()
    this.#thread.post({ type: 'close', isUrgent: true })
    if (await within(clock, limits.closeMsMax, exited)) return
    this.#thread.terminate()
    await within(clock, limits.closeMsMax, exited)
  }
}
