// Handles failures of a running query: its code throws, hangs, crashes the thread, or stalls. In response, a partition
// is retried, an entry is parked, or the thread is restarted or stopped.

import type { Cancel, Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import { counted } from '../../../core/text/counted.ts'
import type { ErrorMemory, ErrorText, LastError } from '../../../plugin/error-text.ts'
import type { PluginThread } from '../../../plugin/plugin-thread.ts'
import { codeDeadlines } from '../../../time/code-deadlines.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import type { WorkMeter } from '../../../time/work-meter.ts'
import type { QueryDeclaration } from '../query-declaration.ts'
import type { QueryLimits } from '../query-limits.ts'
import type { BatchInProgress, FromRunner, ToRunner } from '../runner-messages.ts'
import type { AskQueue } from './ask-queue.ts'
import { createPartitionRetries, type PartitionRetries } from './partition-retries.ts'
import type { QueryHolds } from './query-holds.ts'
import type { QueryIdentity } from './query-identity.ts'
import type { QueryProgress } from './query-progress.ts'

export interface QueryFailuresInit {
  readonly identity: QueryIdentity
  readonly progress: QueryProgress
  readonly lastError: ErrorMemory
  readonly holds: Pick<QueryHolds, 'isHeld'>
  /** Whether the runner has processed all heads that it knows. */
  isIdle(): boolean
  readonly asks: Pick<AskQueue, 'workOf' | 'spareAllBut'>
  readonly thread: Pick<PluginThread<ToRunner, FromRunner>, 'phase' | 'post' | 'isolate' | 'restart' | 'stop'>
  readonly meter: Pick<WorkMeter, 'add'>
  readonly clock: Clock
  readonly log: Log
  readonly limits: QueryLimits
  onChange(): void
  /** Reports an answer that has hung or has crashed the thread. */
  onAnswer(question: string, error: ErrorText): void
}

type Policy = Pick<QueryDeclaration, 'onError' | 'attempts'>
type Partitions = ReturnType<PartitionRetries['partitions']>

/** What a call into the query's code works on. */
interface Culprit {
  readonly batch: BatchInProgress | null
  readonly question: string | undefined
}

interface Call extends Culprit {
  readonly startedMs: number
  cancel: Cancel
}

/** A call that has run for this share of its limit counts as blocking the thread. */
const blockingShare = 0.1

export interface QueryFailures {
  /** A read has its own timeout, so the query does not count as stalled while it waits for one. */
  whileReading<Result>(read: Promise<Result>): Promise<Result>
  /** Sets the error policy that the loaded query declares. */
  setPolicy(policy: Policy): void
  /** Starts the deadline for a call into the query's code. */
  begin(work: Extract<FromRunner, { type: 'begin' }>): void
  end(work: number): void
  failed(failure: Extract<FromRunner, { type: 'failed' }>): void
  /** Handles an unexpected exit of the thread. */
  crashed(error: ErrorText): void
  progressed(partition: number, index: number): void
  /** Starts the stall watchdog. Call it when there may be new entries. */
  watch(): void
  /** The partitions that failed and are waiting for a retry. */
  backingOff(): Partitions
  /** See {@link PartitionRetries.unproven}. */
  unproven(): Partitions
  failing(): ReturnType<PartitionRetries['failing']>
  /** See {@link PartitionRetries.skipBackoff}. */
  skipBackoff(partition: number, action: 'retry' | 'park'): boolean
  /** The most recent failure among the failing partitions, or null if none is failing. */
  last(): LastError | null
  /** Whether a partition is failing on a constraint, in a query without an order. */
  violatesConstraint(): boolean
  /** See {@link PartitionRetries.suspects}. */
  suspects(): ReturnType<PartitionRetries['suspects']>
  /** Resumes retries after the thread has opened. `before` holds the checkpoints that the host knew until now. */
  resume(before: ReadonlyMap<number, number>): void
  /** Cancels all timers after the thread has exited. The failure counts are kept. */
  pause(): void
}

export function createQueryFailures(init: QueryFailuresInit): QueryFailures {
  return new Failures(init)
}

class Failures implements QueryFailures {
  readonly #init: QueryFailuresInit
  #policy: Policy = { onError: 'retry', attempts: 1 }
  readonly #retries: PartitionRetries
  readonly #watchdog: Watchdog
  /** Calls into the plugin that have started and not returned. */
  readonly #begun = new Map<number, Call>()
  /** The call that began last, until it returns. */
  #newest: Call | undefined
  /** The questions during whose answers another call has begun. They await something, and need not block the thread. */
  readonly #awaiting = new Set<string | undefined>()
  /** The partitions whose last reported failure was a constraint. */
  readonly #violating = new Set<number>()
  /** The number of the runner's reads that the host is serving. */
  #reads = 0
  /** When the runner last reported its busy time, or began to work after being idle. */
  #busySinceMs = 0

  constructor(init: QueryFailuresInit) {
    this.#init = init
    const { clock, progress, thread } = init
    const { backoffMsMin, backoffMsMax, stallMsMax } = init.limits
    this.#retries = createPartitionRetries({
      clock,
      backoffMsMin,
      backoffMsMax,
      attemptsMax: () => (this.#policy.onError === 'park' ? this.#policy.attempts : Number.POSITIVE_INFINITY),
      retry: partition => thread.post({ type: 'retry', partition }),
      park: (partition, { message, stack, time, attempts, entryIndex }) =>
        thread.post({
          type: 'park',
          partition,
          afterIndex: progress.checkpointOf(partition),
          failure: { message, stack, time, attempts, ...(entryIndex !== undefined && { entryIndex }) },
        }),
    })
    this.#watchdog = createWatchdog({
      clock,
      stallMsMax,
      isActive: () => thread.phase === 'open' && !init.holds.isHeld(),
      isLagging: () => progress.lag() > 0 && !init.isIdle(),
      isBusy: () => this.#begun.size > 0 || this.#reads > 0 || this.#isWaitingToRetry(),
      onStall: () => {
        const text = `it was stalled for ${stallMsMax} ms with a lag of ${counted(progress.lag(), 'entry', 'entries')}, while the log grew`
        this.crashed({ message: text, stack: null })
      },
    })
  }

  whileReading<Result>(read: Promise<Result>): Promise<Result> {
    this.#reads += 1
    return read.finally(() => {
      this.#reads -= 1
    })
  }

  setPolicy({ onError, attempts }: Policy): void {
    this.#policy = { onError, attempts }
  }

  begin({ work, ask, batch, question, isMessage = false }: Extract<FromRunner, { type: 'begin' }>): void {
    const { asks, clock, limits } = this.#init
    const onDeadline = (mayWait: boolean): void => {
      // An async answer cannot continue while a later call blocks the thread. That call has a deadline of its own.
      if (mayWait && this.#newest !== call && this.#isBlocked()) {
        call.cancel = codeDeadlines(clock).after(limits.batchMsMax, () => onDeadline(false))
        return
      }
      const handler = isMessage ? 'its onMessage' : 'its handler'
      const what = ask === null ? handler : asks.workOf(ask)
      asks.spareAllBut(ask)
      this.#endThread(
        { message: `${what} did not return within ${limits.batchMsMax} ms`, stack: null, fault: 'timeout' },
        { batch, question },
      )
    }
    const cancel = codeDeadlines(clock).after(limits.batchMsMax, () => onDeadline(ask !== null))
    const call: Call = { cancel, batch, question, startedMs: clock.now() }
    if (this.#begun.size === 0) this.#busySinceMs = clock.now()
    if (this.#newest?.question !== undefined) this.#awaiting.add(this.#newest.question)
    this.#newest = call
    this.#begun.set(work, call)
  }

  #isBlocked(): boolean {
    const { clock, limits } = this.#init
    if (this.#newest === undefined || this.#awaiting.has(this.#newest.question)) return false
    return clock.now() - this.#newest.startedMs >= blockingShare * limits.batchMsMax
  }

  end(work: number): void {
    const call = this.#begun.get(work)
    call?.cancel()
    if (call === this.#newest) this.#newest = undefined
    this.#begun.delete(work)
    this.#busySinceMs = this.#init.clock.now()
  }

  failed({
    partition,
    by,
    error,
    violatesConstraint,
    entryIndex,
  }: Extract<FromRunner, { type: 'failed' }>): void {
    const { identity, lastError, clock, log } = this.#init
    const { time } = lastError.remember(error)
    if (by === 'handler' && this.#policy.onError === 'stop') {
      this.#stop(error)
      return
    }
    if (violatesConstraint === true) this.#violating.add(partition)
    else this.#violating.delete(partition)
    const { attempt, delayMs, isGivenUp } = this.#retries.add(partition, {
      ...error,
      time,
      isAlone: by === 'handler',
      throughIndex: null,
      entryIndex,
    })
    this.#init.onChange()
    // A parked entry is logged when the runner reports it as parked.
    if (isGivenUp) return
    const text = `${identity.label()}: ${error.message}; retrying in ${delayMs} ms`
    const fields = { ...identity.fields(), partition, attempt, stack: error.stack, fault: error.fault }
    throttledLog(log, clock, `${identity.label()}: ${error.message}`).warn(fields, text)
  }

  crashed(error: ErrorText): void {
    const begun = [...this.#begun.values()]
    const questions = new Set(begun.map(({ question }) => question))
    const [question] = questions.size === 1 ? questions : []
    this.#endThread(error, { batch: begun.find(work => work.batch !== null)?.batch ?? null, question })
  }

  /** `batch` is the batch to blame. It is null if, for example, an async answer timed out while events were handled. */
  #endThread(error: ErrorText, { batch, question }: Culprit): void {
    const { lastError, thread, limits } = this.#init
    if (thread.isolate(error)) return
    if (question !== undefined) this.#init.onAnswer(question, error)
    const { time } = lastError.remember(error)
    if (batch !== null && this.#policy.onError === 'stop') {
      this.#stop(error)
      return
    }
    if (batch !== null) {
      const { isAlone, throughIndex, entryIndex } = batch
      this.#retries.add(
        batch.partition,
        { ...error, time, isAlone, throughIndex, entryIndex },
        this.#busySinceMs,
      )
    }
    const partition = batch?.partition ?? null
    // If a partition is to blame, it backs off alone and the thread restarts quickly, so that the others continue.
    // Otherwise the restart itself backs off.
    const delay = partition === null ? {} : { delayMs: limits.backoffMsMin }
    thread.restart(error, { ...delay, fields: { partition } })
  }

  #stop(error: ErrorText): void {
    const { identity, thread, log } = this.#init
    const text = `${identity.label()} is stopped because of onError: ${error.message}`
    log.error({ ...identity.fields(), stack: error.stack, fault: error.fault }, text)
    void thread.stop(new GlynError('QUERY_FAILED', text))
  }

  progressed(partition: number, index: number): void {
    this.#watchdog.moved()
    this.#retries.forget(partition, index)
    this.#violating.delete(partition)
  }

  violatesConstraint(): boolean {
    return this.#violating.size > 0
  }

  watch(): void {
    this.#watchdog.watch()
  }

  unproven(): Partitions {
    return this.#retries.unproven()
  }

  backingOff(): Partitions {
    return this.#retries.partitions()
  }

  failing(): ReturnType<PartitionRetries['failing']> {
    return this.#retries.failing()
  }

  skipBackoff(partition: number, action: 'retry' | 'park'): boolean {
    return this.#init.thread.phase === 'open' && this.#retries.skipBackoff(partition, action)
  }

  last(): LastError | null {
    return this.#retries.last()
  }

  suspects(): ReturnType<PartitionRetries['suspects']> {
    return this.#retries.suspects()
  }

  resume(before: ReadonlyMap<number, number>): void {
    for (const partition of this.backingOff()) {
      // The thread may have exited between a commit and its progress message.
      const hasMoved = this.#init.progress.checkpointOf(partition) !== (before.get(partition) ?? 0)
      if (hasMoved) this.#retries.moved(partition)
    }
    this.#retries.resume()
  }

  pause(): void {
    this.#watchdog.stop()
    this.#retries.pause()
    // A call that hangs or crashes never reports its time.
    const { meter, clock } = this.#init
    if (this.#begun.size > 0) meter.add({ busyMs: clock.now() - this.#busySinceMs, events: 0 })
    for (const { cancel } of this.#begun.values()) cancel()
    this.#begun.clear()
    this.#newest = undefined
  }

  /** Whether every lagging partition has failed and is backing off. */
  #isWaitingToRetry(): boolean {
    const backingOff = this.backingOff()
    return this.#init.progress.partitionsBehind().every(partition => backingOff.includes(partition))
  }
}

// Detects a query that lags and makes no progress for no known reason. A thread can hang outside any call that the host
// made, for example in a timer callback of the plugin that loops.

interface WatchdogInit {
  readonly clock: Clock
  readonly stallMsMax: number
  /** Whether the query is able to process events. */
  isActive(): boolean
  /** Whether there are unprocessed entries. */
  isLagging(): boolean
  /** Whether work with its own deadline is pending: a handler call, a read or a retry. */
  isBusy(): boolean
  onStall(): void
}

interface Watchdog {
  /** Starts the timer, unless it is already running. */
  watch(): void
  /** Records that the query has made progress. */
  moved(): void
  stop(): void
}

function createWatchdog(init: WatchdogInit): Watchdog {
  let cancel: Cancel | undefined
  let hasMoved = false

  const watch = (): void => {
    if (cancel !== undefined || !init.isActive()) return
    hasMoved = false
    cancel = codeDeadlines(init.clock).after(init.stallMsMax, () => {
      cancel = undefined
      if (!init.isActive() || !init.isLagging()) return
      if (hasMoved || init.isBusy()) watch()
      else init.onStall()
    })
  }

  return {
    watch,
    moved() {
      hasMoved = true
    },
    stop() {
      cancel?.()
      cancel = undefined
    },
  }
}
