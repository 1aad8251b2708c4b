// Supervises one query version from the main thread. It sends heads, questions and messages to the runner, and handles
// the runner's reports.
import type { Cancel, Clock } from '../../../core/clock.ts'
import { fromErrorBody, GlynError } from '../../../core/errors.ts'
import { noOrder } from '../../../core/event-order.ts'
import type { Log } from '../../../core/log.ts'
import type { QueryMessage } from '../../../core/query-message.ts'
import { createErrorMemory, type ErrorMemory, toErrorText } from '../../../plugin/error-text.ts'
import {
  createPluginThread,
  type PluginThread,
  type PluginThreadInit,
} from '../../../plugin/plugin-thread.ts'
import type { HeadHistory } from '../../../time/head-history.ts'
import { within } from '../../../time/waiting.ts'
import type { QueryNames, QueryReads } from '../define-query.ts'
import type { EventSource } from '../query.ts'
import type { QueryLimits } from '../query-limits.ts'
import type { BatchTraces, FromRunner, ToRunner } from '../runner-messages.ts'
import type { ParkedCounts } from '../thread/parked-entries.ts'
import type { ReadModelPaths } from '../thread/read-model-files.ts'
import { type AskOptions, type AskQueue, createAskQueue } from './ask-queue.ts'
import { createHeadsToSend, type HeadsToSend } from './heads-to-send.ts'
import { createMessageQueue, type MessageQueue } from './message-queue.ts'
import { QueryCompletion } from './query-completion.ts'
import { createQueryFailures, type QueryFailures } from './query-failures.ts'
import { createQueryHolds, type HoldReason, type QueryHolds } from './query-holds.ts'
import { type CodeParts, createQueryIdentity, type QueryIdentity } from './query-identity.ts'
import { createQueryProgress, type QueryProgress } from './query-progress.ts'
import { type ReadRequest, serveRead } from './serve-read.ts'
import type { SpawnRunner } from './spawn-runner.ts'
import { describeQueryState, type VersionStatus, versionStatus } from './version-status.ts'

/** Receives the batches whose events belong to traces. */
export interface BatchTracing {
  isOn(): boolean
  batch(
    batch: BatchTraces & { readonly query: string; readonly partition: number; readonly events: number },
  ): void
}

export interface SupervisorInit {
  /** A provisional name for status and logs, used until the file is loaded. */
  readonly name: string
  readonly file: string | null
  /**
   * The hash of a definition passed in code. The hash of a file covers its imports, so it is known only after loading.
   */
  readonly contentHash: string
  readonly history: string
  readonly spawn: SpawnRunner
  /** See {@link PluginThreadInit}. */
  readonly turns: PluginThreadInit<ToRunner, FromRunner>['turns']
  /** False for inline runners, which read through the host. */
  readonly mayReadLog: boolean
  /** The number of queries on this node. */
  count(): number
  /** Returns the paths of the read model for these names. Throws if another query has one of them. */
  claim(names: QueryNames): Pick<ReadModelPaths, 'path'> & { readonly nextPath: string | null }
  /** False while this version is being built alongside the serving one. It accepts no questions then. */
  readonly isServing: boolean
  /** The number of parked entries in the read model that this one is built alongside, or null if there is none. */
  parkedAlongside(): number | null
  /** Called when any state that {@link QuerySupervisor} exposes has changed. */
  onChange(): void
  readonly source: EventSource
  readonly headHistory: HeadHistory
  readonly tracing?: BatchTracing | undefined
  readonly clock: Clock
  readonly log: Log
  readonly limits: QueryLimits
}

export interface QuerySupervisor extends QueryNames {
  /** Resolves when the first load of the query has succeeded or failed. */
  start(): Promise<void>
  /** Returns the answer as UTF-8 JSON. */
  ask(
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options: AskOptions,
  ): Promise<Uint8Array>
  /** See {@link HeadsToSend.catchUp}. */
  catchUp(): Promise<void> | undefined
  status(): VersionStatus
  /** Changes whenever the read model may have changed, and when the runner exits. No two versions share a revision. */
  readonly revision: symbol
  readonly version: number
  /** Null until the query is loaded. */
  readonly reads: QueryReads | null
  /** The hex SHA-256 hash of the code that was loaded last. */
  readonly contentHash: string
  /** The hash of the linked parts of the code. */
  readonly linkedHash: string
  /** The files that were loaded, up to the failure if loading failed. Empty if unknown. */
  parts(): CodeParts
  /** Whether a thread has loaded the code, or can be restarted with the kept copy. */
  isLoaded(): boolean
  /** Whether the read model is open. */
  isOpen(): boolean
  /** Whether the read model is complete, and what it is waiting for if it is not. */
  readonly completion: QueryCompletion
  /** Whether this version has caught up, or nearly so, and has neither failures nor too many parked entries. */
  isCaughtUp(): boolean
  /** Whether this version has reached the positions of the other one. */
  hasReached(other: QuerySupervisor): boolean
  positions(): ReadonlyMap<number, number>
  /** The partitions in which this version is failing. */
  failing(): ReturnType<QueryFailures['failing']>
  skipBackoff(partition: number, action: 'retry' | 'park'): boolean
  /** Whether this version has processed events that the store has since lost. Only a rebuild fixes that. */
  readonly isTruncated: boolean
  /** Whether a rebuild of the same version was in progress when the node exited. */
  readonly hasNext: boolean
  /** Stops starting batches for this reason, but keeps answering. Resolves when no batch is in progress. */
  hold(why: HoldReason): Promise<void>
  release(why: HoldReason): void
  /** Accepts questions from now on. They wait until the read model is open. */
  serve(): void
  readonly identity: QueryIdentity
  /** Adopts the names and files of another version that has the same code. */
  follow(other: QuerySupervisor): void
  /**
   * Moves the read model to the path that `claim` now returns, and starts answering. Call it after `serve`. Resolves
   * when the move has succeeded or failed.
   */
  takeOver(): Promise<void>
  /** Transfers the waiting requests to the other version. */
  handOver(to: QuerySupervisor): void
  accept(queue: AskQueue): void
  whenAnswered(): Promise<void>
  /** Retries a failed load now. */
  retryNow(): void
  /**
   * Stops the runner, because the query cannot run for a reason outside its code. It is retried after the long backoff.
   */
  fail(message: string): void
  /** Call this when the heads have advanced. */
  advance(): void
  /** Reports that the store lost the entries of a partition after this index. */
  truncated(partition: number, keptIndex: number): void
  /** Delivers a message to `onMessage`. The message is dropped and counted if the query cannot accept it now. */
  deliver(message: QueryMessage): void
  /**
   * Unanswered questions fail with UNAVAILABLE and `why`, or with SHUTTING_DOWN if `why` is omitted because the node is
   * stopping.
   */
  close(why?: string): Promise<void>
}

/** The reports after which the answers of a query may differ. */
const revisingMessages: ReadonlySet<FromRunner['type']> = new Set([
  'opened',
  'progress',
  'parked',
  'message-done',
])

export function createQuerySupervisor(init: SupervisorInit): QuerySupervisor {
  return new Supervisor(init)
}

class Supervisor implements QuerySupervisor {
  readonly #init: SupervisorInit
  readonly identity: QueryIdentity
  readonly completion: QueryCompletion
  readonly #progress: QueryProgress
  readonly #lastError: ErrorMemory
  readonly #asks: AskQueue
  readonly #messages: MessageQueue
  readonly #heads: HeadsToSend
  readonly #holds: QueryHolds
  readonly #thread: PluginThread<ToRunner>
  readonly #failures: QueryFailures
  revision: symbol = Symbol()
  #hasNext = false
  #isTruncated = false
  /** Wakes `takeOver` when the read model has opened or the query has failed. */
  #onSettled: (() => void) | undefined
  /** Cancels the timer that limits how long questions wait for the initial catch-up. */
  #cancelFirst: Cancel | undefined
  #parked: ParkedCounts = { failed: 0, held: 0 }

  constructor(init: SupervisorInit) {
    this.#init = init
    const { source, mayReadLog, clock, log, limits, spawn, turns } = init
    const post = (message: ToRunner): void => this.#thread.post(message)
    const onChange = (): void => {
      if (!this.#mayOpen()) this.#onSettled?.()
      init.onChange()
    }
    const identity = createQueryIdentity(init)
    const progress = createQueryProgress(init)
    const lastError = createErrorMemory(clock)
    const completion = new QueryCompletion({
      source,
      progress,
      clock,
      parked: () => this.#parked,
      parkedAlongside: init.parkedAlongside,
      onComplete: () => this.#onComplete(),
    })
    const asks = createAskQueue({
      clock,
      asksMax: limits.asksMax,
      describe: () => describeQueryState(this.#aspects()),
      send: ({ id, kind, question, parameters, needsComplete }) =>
        post({ type: 'ask', id, kind, question, parameters, needsComplete }),
      incomplete: () => completion.describe(),
      takesOperations: () => !identity.isServing && this.isOpen(),
      hasReached: (partition, index) => progress.indexOf(partition) >= index,
    })
    const holds = createQueryHolds({ isOpen: () => this.#thread.phase === 'open', post })
    const shared = { identity, progress, lastError, holds, asks, clock, log, limits, onChange }
    const thread = createPluginThread<ToRunner, FromRunner>({
      ...shared,
      owner: identity,
      failure: 'QUERY_FAILED',
      start: events => spawn(events, identity.kept),
      turns,
      onMessage: message => this.#receive(message),
      onCrash: error => this.#failures.crashed(error),
      onDown: (reason, { isBrief }) => {
        if (isBrief) asks.suspend(reason)
        else asks.reject(reason)
        this.#onDown()
      },
    })
    this.identity = identity
    this.completion = completion
    this.#progress = progress
    this.#lastError = lastError
    this.#asks = asks
    this.#messages = createMessageQueue({ clock, log, limits, fields: () => identity.fields(), post })
    this.#heads = createHeadsToSend({
      source,
      mayReadLog,
      clock,
      post,
      isWanted: (partition, range) =>
        (identity.reads?.order === 'cluster' ||
          source.mayHold?.(identity.reads?.filter ?? {}, partition, range)) ??
        true,
      paceMs: () => this.#paceMs(),
      relaxedPaceMsMax: limits.relaxedPaceMsMax,
      catchUpMsMax: limits.batchMs,
      passOverMs: limits.passOverMs,
    })
    this.#holds = holds
    this.#thread = thread
    this.#failures = createQueryFailures({ ...shared, thread, isIdle: () => this.#heads.isIdle() })
  }

  start(): Promise<void> {
    return this.#thread.start()
  }

  async ask(
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options: AskOptions,
  ): Promise<Uint8Array> {
    if (!this.#mayOpen()) {
      const what = `${this.identity.label()} is ${describeQueryState(this.#aspects())}`
      throw new GlynError('QUERY_FAILED', what)
    }
    const answer = this.#asks.ask(question, parameters, options)
    // The question may wait for events whose heads were not sent to the runner yet.
    this.#heads.advance()
    return answer
  }

  catchUp(): Promise<void> | undefined {
    return this.#heads.catchUp()
  }

  status(): VersionStatus {
    return versionStatus(this.#aspects(), { parked: this.#parked, messages: this.#messages })
  }

  get name(): string {
    return this.identity.name
  }

  get formerly(): string {
    return this.identity.formerly
  }

  get version(): number {
    return this.identity.version
  }

  get contentHash(): string {
    return this.identity.contentHash
  }

  get linkedHash(): string {
    return this.identity.linkedHash
  }

  get reads(): QueryReads | null {
    return this.identity.reads
  }

  get hasNext(): boolean {
    return this.#hasNext
  }

  get isTruncated(): boolean {
    return this.#isTruncated
  }

  parts(): CodeParts {
    return this.identity.parts
  }

  follow(other: QuerySupervisor): void {
    this.identity.follow(other.identity)
  }

  positions(): ReadonlyMap<number, number> {
    return this.#progress.positions
  }

  failing(): ReturnType<QueryFailures['failing']> {
    return this.#failures.failing()
  }

  skipBackoff(partition: number, action: 'retry' | 'park'): boolean {
    return this.#failures.skipBackoff(partition, action)
  }

  isLoaded(): boolean {
    return this.#mayOpen() && (this.#thread.phase === 'open' || this.identity.kept !== null)
  }

  isOpen(): boolean {
    return this.#thread.phase === 'open'
  }

  isCaughtUp(): boolean {
    const isHealthy = this.#thread.phase === 'open' && this.#failures.backingOff().length === 0
    return isHealthy && !this.completion.hasTooManyParked() && this.#progress.isNearlyCaughtUp()
  }

  hasReached(other: QuerySupervisor): boolean {
    return this.#progress.hasReached(other.positions())
  }

  truncated(partition: number, keptIndex: number): void {
    if (this.#progress.indexOf(partition) > keptIndex) this.#truncate()
  }

  advance(): void {
    this.#heads.advance()
    this.#failures.watch()
  }

  deliver(message: QueryMessage): void {
    this.#messages.deliver(message, { isPaused: this.#holds.has('pause') })
  }

  hold(why: HoldReason): Promise<void> {
    return this.#holds.hold(why)
  }

  release(why: HoldReason): void {
    if (this.#holds.release(why)) this.#failures.watch()
  }

  serve(): void {
    this.identity.serve()
  }

  async takeOver(): Promise<void> {
    await this.hold('swap')
    this.#holds.drop('swap')
    if (!this.#mayOpen()) return
    const { claim, clock, limits } = this.#init
    const settled = new Promise<void>(resolve => {
      this.#onSettled = resolve
    })
    // A thread that is still starting claims the new path when it has loaded.
    if (this.#thread.phase === 'open') {
      const { path } = claim(this.identity)
      this.#thread.expectOpen(limits.openMsMax, 'did not replace the old read model')
      this.#thread.post({ type: 'adopt', path })
    }
    // Wait for the move, because until then the file occupies the path where the next version would be built.
    await within(clock, limits.openMsMax, settled)
    this.#onSettled = undefined
  }

  handOver(to: QuerySupervisor): void {
    to.accept(this.#asks)
  }

  accept(queue: AskQueue): void {
    queue.moveWaiting(this.#asks)
  }

  whenAnswered(): Promise<void> {
    return this.#asks.whenAnswered()
  }

  retryNow(): void {
    this.#thread.retryNow()
  }

  fail(message: string): void {
    const { phase } = this.#thread
    if (phase !== 'loading' && phase !== 'open') return
    this.identity.forgetCode()
    this.#thread.failToLoad({ message, stack: null })
  }

  close(why?: string): Promise<void> {
    const code = why === undefined ? 'SHUTTING_DOWN' : 'UNAVAILABLE'
    const reason = new GlynError(code, `${this.identity.label()}: ${why ?? 'the node is stopping'}`)
    return this.#thread.stop(reason, { type: 'close', isUrgent: false })
  }

  #receive(message: FromRunner): void {
    if (revisingMessages.has(message.type)) this.revision = Symbol()
    switch (message.type) {
      case 'loaded':
        this.#onLoaded(message)
        return
      case 'load-failed':
        if (message.code !== undefined) this.identity.learnParts(message.code.parts)
        this.#thread.failToLoad(message.error)
        return
      case 'opened':
        this.#onOpened(message)
        return
      case 'begin':
        if (message.ask !== null) this.#asks.begin(message.ask)
        this.#failures.begin(message)
        return
      case 'end':
        this.#failures.end(message.work)
        return
      case 'read':
      case 'read-cuts':
        void this.#thread.postResult(ended => this.#read(message, ended))
        return
      case 'progress':
        this.#progress.move(message)
        this.#parked = message.parked ?? this.#parked
        if (message.traces !== undefined) {
          const { partition, events } = message
          this.#init.tracing?.batch({ ...message.traces, query: this.identity.name, partition, events })
        }
        this.#failures.progressed(message.partition, message.index)
        this.#thread.forgetCrashes()
        this.completion.check()
        this.#asks.maybeSend()
        this.#init.onChange()
        return
      case 'held':
        this.#thread.endTurn()
        this.#holds.settle()
        return
      case 'parked':
        this.#parked = message.counts
        if (message.note !== null) this.#log('error', message.note)
        this.completion.check()
        this.#init.onChange()
        return
      case 'mark-failed':
        this.#log('warn', `its read model cannot be marked as complete: ${message.error.message}`)
        return
      case 'failed':
        this.#failures.failed(message)
        return
      case 'idle':
        this.#thread.endTurn()
        if (this.#heads.becomeIdle() && message.isEarly !== true) {
          this.#progress.catchUp()
          this.#takeQuestions()
        }
        this.#init.onChange()
        return
      case 'message-done':
        this.#messages.settle(message)
        if (message.error !== null) this.#lastError.remember(message.error)
        this.#init.onChange()
        return
      case 'answer':
        this.#asks.settle(message.id, message)
        return
      case 'answer-deferred':
        this.#asks.defer(message.id)
        return
      case 'answer-failed':
        this.#asks.settle(message.id, { error: fromErrorBody(message.error) })
        return
    }
  }

  #onLoaded(message: Extract<FromRunner, { type: 'loaded' }>): void {
    const { limits, source, history, mayReadLog } = this.#init
    this.identity.learn(message)
    if (message.reads.order === 'cluster' && source.readCuts === undefined) {
      this.fail(noOrder)
      return
    }
    let paths: ReturnType<SupervisorInit['claim']>
    try {
      paths = this.#init.claim(message)
    } catch (error) {
      this.fail(toErrorText(error).message)
      return
    }
    this.#failures.setPolicy(message)
    this.#asks.setQuestions(message.name, message.questions)
    this.#messages.setWanted(message.takesMessages)
    this.#thread.expectOpen(limits.openMsMax, 'did not open its read model')
    const { localLog } = source
    this.#thread.post({
      type: 'open',
      ...paths,
      contentHash: this.identity.contentHash,
      linkedHash: this.identity.linkedHash,
      history,
      parkedAlongside: this.#init.parkedAlongside(),
      localLog:
        localLog === null || !mayReadLog
          ? null
          : { path: localLog.path, readerModule: localLog.readerModule },
      batchEventsMax: limits.batchEventsMax,
      isTracing: this.#init.tracing?.isOn() === true,
      resting: this.#failures.backingOff(),
      suspects: this.#failures.suspects(),
      batchMs: limits.batchMs,
      parkedMax: limits.parkedMax,
      answerBytesMax: limits.answerBytesMax,
      cacheBytes: Math.round(
        Math.min(limits.cacheBytesPerQueryMax, limits.cacheBytesMax / this.#init.count()),
      ),
    })
  }

  #onOpened({ positions, note, parked, hasNext, mark }: Extract<FromRunner, { type: 'opened' }>): void {
    this.#hasNext = hasNext
    this.#parked = parked
    if (note === null) this.#init.log.debug(this.identity.fields(), `${this.identity.label()} runs`)
    else this.#log('warn', note)
    const before = this.#progress.positions
    this.#progress.open(positions)
    this.completion.open(mark)
    this.#thread.becomeOpen()
    this.identity.trustCode()
    const { source } = this.#init
    if (source.onTruncated !== undefined)
      for (const [partition, head] of source.heads()) this.truncated(partition, head)
    this.#failures.resume(before)
    if (this.#holds.isHeld()) this.#thread.post({ type: 'hold' })
    this.#heads.open()
    // A version that has just taken over was held for the swap. Release it after sending the heads, or it would report
    // that it has caught up.
    if (!this.#holds.isHeld()) this.#thread.post({ type: 'release' })
    if (this.identity.isServing) this.completion.start()
    else this.#asks.maybeSend()
    // The first answer after a restart should include the events that were missed. The wait is limited, because there
    // may be many.
    if (this.#holds.isHeld()) this.#takeQuestions()
    else
      this.#cancelFirst = this.#init.clock.after(this.#init.limits.firstLookMs, () => this.#takeQuestions())
    this.#messages.open()
    this.#onSettled?.()
    this.#init.onChange()
  }

  #onComplete(): void {
    this.#thread.post({ type: 'complete', positions: [...this.#progress.positions] })
    this.#asks.maybeSend()
    this.#init.onChange()
  }

  /** Starts sending questions, once the query has caught up or the initial wait has expired. */
  #takeQuestions(): void {
    this.#cancelFirst?.()
    this.#cancelFirst = undefined
    if (this.identity.isServing && this.#thread.phase === 'open') this.#asks.open()
  }

  #truncate(): void {
    if (this.#isTruncated) return
    this.#isTruncated = true
    const message =
      'the store has lost events that the query had processed; the read model is rebuilt from the first event'
    this.#lastError.remember({ message, stack: null })
    this.#log('error', message)
    this.#init.onChange()
  }

  /**
   * A short delay between batches is noticeable only to a client that reads its own writes, so there is none while a
   * request waits.
   */
  #paceMs(): number {
    const { count, limits } = this.#init
    if (this.#asks.isWaitedFor()) return 0
    return Math.max(limits.paceMs, (count() - limits.unpacedMax) * limits.paceMsPerQuery)
  }

  #mayOpen(): boolean {
    const { phase } = this.#thread
    return phase !== 'failed' && phase !== 'stopped'
  }

  /** Cleans up when the thread has exited or was asked to exit. */
  #onDown(): void {
    this.revision = Symbol()
    this.#cancelFirst?.()
    this.#cancelFirst = undefined
    if (this.#thread.phase === 'failed') this.identity.forgetUntrusted()
    this.completion.stop()
    this.#messages.close()
    this.#holds.settle()
    this.#failures.pause()
    this.#heads.close()
  }

  #read(request: ReadRequest, ended: AbortSignal): Promise<ToRunner | null> {
    const { source, clock, limits } = this.#init
    const onTruncated = (): void => this.#truncate()
    return serveRead({ source, clock, readMsMax: limits.readMsMax, ended, onTruncated }, request)
  }

  #log(level: 'warn' | 'error', note: string): void {
    this.#init.log[level](this.identity.fields(), `${this.identity.label()}: ${note}`)
  }

  #aspects() {
    return {
      identity: this.identity,
      progress: this.#progress,
      completion: this.completion,
      thread: this.#thread,
      holds: this.#holds,
      failures: this.#failures,
      lastError: this.#lastError,
    }
  }
}
