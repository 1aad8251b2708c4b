// The lifecycle of one plugin thread: it starts, must load within a deadline, is restarted after a crash or a failed
// load, and is stopped. The messages that it exchanges depend on the kind of plugin.

import type { Cancel, Clock } from '../core/clock.ts'
import { type ErrorCode, GlynError } from '../core/errors.ts'
import { locatedMessage } from '../core/failures/located-message.ts'
import type { Log, LogFields } from '../core/log.ts'
import { type HintFields, hints, terminalHints } from '../core/text/terminal-hints.ts'
import { machineFaultNamed } from '../machine/machine-faults.ts'
import { codeDeadlines } from '../time/code-deadlines.ts'
import { throttledLog } from '../time/throttled-log.ts'
import { type Backoff, backoffMs, within } from '../time/waiting.ts'
import { type ErrorMemory, type ErrorText, toError, toErrorText } from './error-text.ts'
import type { KeptCode } from './resolve-hook.ts'
import type { Movable, ThreadEvents, ThreadHandle, Workload } from './start-thread.ts'
import { moveTurns, type StartTurns } from './start-turns.ts'
import { linesPerSecondMax, type Output } from './thread-output.ts'

/** Times are in milliseconds. */
export interface ThreadLimits extends Backoff {
  /** The deadline from the start of a thread until its file is imported. */
  readonly loadMsMax: number
  /** The delay before a file that failed to load is retried. */
  readonly loadBackoffMs: number
  /** The limit for the heap and buffers of one thread. SQLite's memory for statements is not counted. */
  readonly memoryMbMax: number
  /** How long a thread gets to exit before it is terminated, and then again before it is reported as stuck. */
  readonly closeMsMax: number
}

export const threadLimits: ThreadLimits = {
  backoffMsMin: 100,
  backoffMsMax: 10_000,
  loadMsMax: 15_000,
  loadBackoffMs: 30_000,
  memoryMbMax: 512,
  closeMsMax: 2000,
}

/** No change of a file announces the end of a machine's fault or overload, so that load is retried sooner. */
const machineBackoffShare = 1 / 6
const busyMissesMax = 2

/** Identifies the plugin in messages and logs. */
export interface ThreadOwner {
  /** Null for a definition passed in code. */
  readonly file: string | null
  label(): string
  fields(): LogFields
}

export interface PluginThreadInit<ToThread, FromThread> {
  readonly owner: ThreadOwner
  readonly lastError: ErrorMemory
  /** The error code for work that was in progress when the thread failed. */
  readonly failure: ErrorCode
  /** Starts a thread. May throw. */
  start(events: ThreadEvents<FromThread>): ThreadHandle<ToThread>
  /**
   * The thread waits for a turn before it starts, and its load deadline runs from then. With null it starts
   * immediately.
   */
  readonly turns: StartTurns | null
  readonly clock: Clock
  readonly log: Log
  readonly limits: ThreadLimits
  /**
   * How many stuck threads may be abandoned so that a new one can start. Defaults to 0, because they would write to the
   * same file.
   */
  readonly leftBehindMax?: number
  /** Receives the messages of the current thread. Messages from earlier threads are ignored. */
  onMessage(message: FromThread): void
  /** Called when an open thread exits unexpectedly. The owner must respond with `restart` or `stop`. */
  onCrash(error: ErrorText): void
  /**
   * Called when the thread's current work is over, for this reason. With `isBrief`, a new thread follows once this one
   * has exited, and pending work may wait for it.
   */
  onDown(reason: GlynError, options: { readonly isBrief: boolean }): void
  /** Called when the thread has exited after a failed load, or was stopped. */
  onChange?(): void
  /** Without it, the plugin never shares a thread. */
  readonly moves?: PluginMoves<ToThread>
}

/** What it takes to move a plugin to another thread. See sharing/README.md. */
export interface PluginMoves<ToThread> {
  /** Makes the plugin release its resources and call `close`. */
  readonly closeMessage: ToThread
  workload(): Extract<Workload, 'building' | 'busy' | 'idle'>
  /** Called before the `onDown` of a move. The work in progress is not to blame, and must wait for the next thread. */
  onMove?(): void
}

/**
 * A thread normally goes from `loading` to `open`. After an unexpected exit it is `restarting`, and starts again after
 * a backoff. If it does not load it is `failed`, and is retried after a longer backoff. `stopped` is final.
 * A plugin that moves to another thread is `loading` again.
 */
export type ThreadPhase = 'loading' | 'open' | 'restarting' | 'failed' | 'stopped'

type BeforeRetry = (cancelled: AbortSignal) => Promise<void>

interface Move {
  readonly code: KeptCode | null
  readonly wasOpen: boolean
}

export class PluginThread<ToThread, FromThread> {
  readonly #init: PluginThreadInit<ToThread, FromThread>
  #phase: ThreadPhase = 'loading'
  #trouble: 'retrying' | 'failed' | undefined
  #crashes = 0
  /** The deadlines that loads have missed since the thread was last open. */
  #missedDeadlines = 0
  /** Set from the start of a move until the plugin has opened again, or has failed to. */
  #move: Move | undefined
  #handle: ThreadHandle<ToThread> | undefined
  /** Resolves when the most recently started thread has exited. */
  #gone: Promise<void> = Promise.resolve()
  /** The number of threads that have not exited. */
  #alive = 0
  /** Incrementing this invalidates the messages, the exit and any planned restart of the previous thread. */
  #generation = 0
  #openDeadline: Cancel | undefined
  #endTurn: Cancel | undefined
  #cancelStart: Cancel | undefined
  #aborter = new AbortController()
  readonly #firstLoad = Promise.withResolvers<void>()

  constructor(init: PluginThreadInit<ToThread, FromThread>) {
    this.#init = init
  }

  get phase(): ThreadPhase {
    return this.#phase
  }

  /** The state for status reports. During a reload after a failure, it still shows that failure. A move does not show. */
  get state(): 'loading' | 'running' | 'retrying' | 'failed' | 'stopped' {
    if (this.#phase === 'open' || this.#move?.wasOpen === true) return 'running'
    return this.#phase === 'stopped' ? 'stopped' : (this.#trouble ?? 'loading')
  }

  /** Resolves when the first load has succeeded or failed. */
  start(): Promise<void> {
    this.#start()
    return this.#firstLoad.promise
  }

  /** Posts to the current thread, if there is one. */
  post(message: ToThread): void {
    this.#handle?.post(message)
  }

  /**
   * Posts the result, unless it is null, to the thread that is current now and never to a later one. `work` must not
   * reject.
   */
  async postResult(work: (ended: AbortSignal) => Promise<ToThread | null>): Promise<void> {
    const handle = this.#handle
    const result = await work(this.#aborter.signal)
    if (result !== null) handle?.post(result)
  }

  /** Sets a deadline for the thread to open. If it passes, the load fails with this message. */
  expectOpen(waitMs: number, failureText: string): void {
    this.#openDeadline?.()
    this.#openDeadline = codeDeadlines(this.#init.clock).after(waitMs, () => {
      const { file } = this.#init.owner
      const where = file === null ? '' : `${file}: `
      this.#missedDeadlines += 1
      // A busy machine explains a few misses. A file that loops would miss every deadline, and occupy a core meanwhile.
      const mayBeBusy = this.#missedDeadlines <= busyMissesMax
      this.#fail(
        { message: `${where}${failureText} within ${waitMs} ms`, stack: null, fault: 'timeout' },
        { mayBeBusy },
      )
    })
  }

  /** Records that the thread has opened. */
  becomeOpen(): void {
    this.#openDeadline?.()
    this.#phase = 'open'
    this.#missedDeadlines = 0
    this.#move = undefined
    this.#trouble = undefined
    this.#firstLoad.resolve()
  }

  /** Ends the thread's start turn, so that the next thread may start. */
  endTurn(): void {
    this.#endTurn?.()
  }

  /** Resets the crash backoff, because the thread has made progress. */
  forgetCrashes(): void {
    this.#crashes = 0
  }

  /**
   * Call this before blaming any work for a hang. Returns true if the plugin shares its thread. It then moves to a thread of its
   * own, where the work is repeated, and the caller must do nothing more.
   */
  isolate(error: ErrorText): boolean {
    return this.#handle?.isolate?.(error) === true
  }

  /** Terminates the dead or unusable thread and starts another one, by default after the backoff. */
  restart(error: ErrorText, options: { readonly delayMs?: number; readonly fields?: object } = {}): void {
    const { owner, clock, log, limits } = this.#init
    this.#crashes += 1
    const { delayMs = backoffMs(this.#crashes, limits) } = options
    const text = `${owner.label()}: ${error.message}`
    const fields = {
      ...owner.fields(),
      ...options.fields,
      attempt: this.#crashes,
      stack: error.stack,
      fault: error.fault,
    }
    throttledLog(log, clock, text).error(fields, `${text}; its thread restarts in ${delayMs} ms`)
    this.#trouble = 'retrying'
    this.#leave('restarting', this.#failure(text, error), { isBrief: true })
    this.#startWhen(this.#end(), delayMs)
  }

  /**
   * Terminates the thread because it does not load, and retries after the long backoff, or sooner if the machine is the
   * cause. `beforeRetry` runs when the thread has exited, and the backoff begins when it has finished.
   */
  failToLoad(error: ErrorText, beforeRetry?: BeforeRetry): void {
    this.#fail(error, { mayBeBusy: false, beforeRetry })
  }

  #fail(
    error: ErrorText,
    {
      mayBeBusy,
      beforeRetry,
    }: { readonly mayBeBusy: boolean; readonly beforeRetry?: BeforeRetry | undefined },
  ): void {
    const isOfMachine = machineFaultNamed(error.fault) !== undefined
    if (!isOfMachine && this.#phase === 'loading' && this.#handle?.retryAlone?.(error) === true) return
    const { owner, lastError, log, limits } = this.#init
    const isNewError = this.#trouble === undefined || lastError.last?.message !== error.message
    lastError.remember(error)
    const delayMs = limits.loadBackoffMs * (isOfMachine || mayBeBusy ? machineBackoffShare : 1)
    const text = `${owner.label()}: ${error.message}${beforeRetry ? '' : `; retrying in ${delayMs} ms`}`
    const fields: LogFields & HintFields = owner.fields()
    const { effect = 'No version of this file is running.', ...others } = fields[terminalHints] ?? {}
    const shown = hints({ ...others, effect, isComplete: true })
    log[isNewError ? 'error' : 'debug']({ ...fields, stack: error.stack, fault: error.fault, ...shown }, text)
    this.#trouble = 'failed'
    this.#leave(
      'failed',
      this.#failure(`${owner.label()} has failed: ${locatedMessage(toError(error))}`, error),
    )
    const ended = this.#end()
    const waiting = new AbortController()
    this.#cancelStart = () => waiting.abort()
    const prepare = async (): Promise<void> => {
      await ended
      if (waiting.signal.aborted) return
      await beforeRetry?.(waiting.signal).catch(cause => log.warn(owner.fields(), toErrorText(cause).message))
    }
    this.#startWhen(beforeRetry ? prepare() : ended, delayMs)
    void ended.then(() => {
      this.#firstLoad.resolve()
      this.#init.onChange?.()
    })
  }

  /** Retries a failed load now. */
  retryNow(): void {
    if (this.#phase !== 'failed') return
    this.#cancelStart?.()
    this.#generation += 1
    this.#startWhen(this.#end(), 0)
  }

  /** Terminates the thread, whatever it is doing, and loads the current contents of its file. */
  reload(): void {
    const { owner, clock, limits } = this.#init
    this.#trouble = undefined
    const reason = new GlynError('UNAVAILABLE', `${owner.label()}: its file has changed`)
    this.#leave('loading', reason, { isBrief: true })
    // A stuck thread is abandoned.
    this.#startWhen(within(codeDeadlines(clock), limits.closeMsMax, this.#end()), 0)
  }

  /**
   * Stops the thread permanently. With `lastMessage` it first gets some time to exit on its own. Resolves when it has
   * exited or has proved stuck.
   */
  async stop(reason: GlynError, lastMessage?: ToThread): Promise<void> {
    const { owner, clock, log, limits, onChange } = this.#init
    const isGone = (): Promise<true | undefined> => {
      const gone = this.#gone.then(() => true as const)
      return within(clock, limits.closeMsMax, gone)
    }
    this.#leave('stopped', reason)
    this.#firstLoad.resolve()
    onChange?.()
    if (lastMessage !== undefined) {
      this.post(lastMessage)
      if (await isGone()) return
    }
    void this.#end()
    if (!(await isGone())) log.error(owner.fields(), `${owner.label()}: its thread did not exit`)
  }

  #start(): void {
    this.#phase = 'loading'
    this.#aborter = new AbortController()
    const { turns, clock } = this.#init
    if (turns === null) this.#load()
    else this.#endTurn = (this.#move?.wasOpen === true ? moveTurns : turns).take(clock, () => this.#load())
  }

  #load(): void {
    const { limits, clock, moves } = this.#init
    this.#generation += 1
    const generation = this.#generation
    const isCurrent = (): boolean => generation === this.#generation
    const { promise: gone, resolve } = Promise.withResolvers<void>()
    const onGone = (): void => {
      this.#alive -= 1
      resolve()
    }
    this.#gone = gone
    this.#alive += 1
    this.expectOpen(limits.loadMsMax, 'did not load')
    try {
      this.#handle = this.#init.start({
        onMessage: message => {
          if (isCurrent()) this.#init.onMessage(message)
        },
        onOutput: this.logOutput,
        onExit: error => {
          onGone()
          if (isCurrent()) this.#onExit(error)
        },
        ...(moves === undefined ? {} : { movable: this.#movable(moves, isCurrent) }),
      })
    } catch (error) {
      // The system may have run out of threads.
      onGone()
      const text = toErrorText(error)
      clock.soon(() => {
        if (isCurrent()) this.failToLoad({ ...text, message: `its thread cannot start: ${text.message}` })
      })
    }
  }

  #movable(moves: PluginMoves<ToThread>, isCurrent: () => boolean): Movable {
    return {
      movedCode: this.#move?.code ?? null,
      workload: () => {
        if (this.#phase === 'failed') return 'failed'
        if (!isCurrent()) return 'busy'
        const workload = moves.workload()
        return this.#phase === 'open' || workload === 'building' ? workload : 'loading'
      },
      move: code => {
        if (isCurrent()) this.#moveWith(moves, code)
      },
    }
  }

  #moveWith(moves: PluginMoves<ToThread>, code: KeptCode | null): void {
    const { owner, clock, limits } = this.#init
    const reason = new GlynError('UNAVAILABLE', `${owner.label()}: it is moving to another thread`)
    moves.onMove?.()
    this.#leave('loading', reason, { isBrief: true, move: { code, wasOpen: this.state === 'running' } })
    this.post(moves.closeMessage)
    const generation = this.#generation
    const closed = within(codeDeadlines(clock), limits.closeMsMax, this.#gone)
    this.#startWhen(
      closed.then(() => (generation === this.#generation ? this.#end() : undefined)),
      0,
    )
  }

  #onExit(error: ErrorText | null): void {
    this.#handle = undefined
    const reason = error ?? { message: 'its thread exited unexpectedly', stack: null }
    if (this.#phase === 'open') this.#init.onCrash(reason)
    else this.failToLoad(reason)
  }

  /** Writes what the plugin has printed to the log. */
  readonly logOutput = (output: Output): void => {
    const { owner, log } = this.#init
    if ('warning' in output) {
      log.warn(owner.fields(), `${owner.label()}: ${output.warning}`)
      return
    }
    if ('line' in output) {
      log.info(owner.fields(), output.line)
      return
    }
    const text = `${owner.label()}: ${output.dropped} lines of output were dropped; allowed: ${linesPerSecondMax} per second`
    log.warn({ ...owner.fields(), dropped: output.dropped }, text)
  }

  /** Stops listening to the current thread, and cancels any planned start. */
  #leave(
    phase: ThreadPhase,
    reason: GlynError,
    { isBrief = false, move }: { readonly isBrief?: boolean; readonly move?: Move } = {},
  ): void {
    this.#phase = phase
    this.#move = move
    this.#generation += 1
    this.#aborter.abort()
    this.#openDeadline?.()
    this.#endTurn?.()
    this.#cancelStart?.()
    this.#init.onDown(reason, { isBrief })
  }

  /** Terminates the thread. Resolves when it has exited or is abandoned, even if its termination began earlier. */
  #end(): Promise<void> {
    const handle = this.#handle
    if (handle === undefined) return this.#gone
    this.#handle = undefined
    const { clock, limits, leftBehindMax = 0 } = this.#init
    const generation = this.#generation
    const { promise: ended, resolve } = Promise.withResolvers<void>()
    // A thread cannot be terminated inside a SQLite statement, or while it waits for a child process.
    const late = codeDeadlines(clock).after(limits.closeMsMax, () => {
      if (this.#alive <= leftBehindMax) resolve()
      else if (generation === this.#generation && this.#phase !== 'stopped') this.#reportStuck()
    })
    void this.#gone.then(late).then(resolve)
    handle.terminate()
    return ended
  }

  #reportStuck(): void {
    const { owner, lastError, log } = this.#init
    if (this.#move !== undefined) {
      this.#move = undefined
      this.#trouble = 'retrying'
    }
    const before = lastError.last?.message ?? 'it was terminated'
    const message =
      `${before}; its thread cannot be terminated, because it is running an SQL statement or a child process: ${owner.label()} continues when ` +
      'that ends, its file changes, or the node restarts'
    lastError.remember({ stack: null, ...lastError.last, message })
    const text = `${owner.label()}: ${message}`
    log.error(owner.fields(), text)
    this.#init.onDown(this.#failure(text), { isBrief: this.#phase !== 'failed' })
  }

  #startWhen(ended: Promise<void>, delayMs: number): void {
    const generation = this.#generation
    void ended.then(() => {
      if (generation !== this.#generation) return
      this.#cancelStart = this.#init.clock.after(delayMs, () => this.#start())
    })
  }

  #failure(text: string, error?: ErrorText): GlynError {
    return new GlynError(this.#init.failure, text, { fault: error?.fault })
  }
}
