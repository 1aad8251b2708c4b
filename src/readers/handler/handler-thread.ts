// Runs a handler file on a worker thread, and identifies the responsible call when the thread is lost.

import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError, isGlynError, messageOf } from '../../core/errors.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import type { Log } from '../../core/log.ts'
import {
  createErrorMemory,
  type ErrorText,
  type LastError,
  toError,
  toErrorText,
} from '../../plugin/error-text.ts'
import { type PluginFile, stemOf } from '../../plugin/plugin-files.ts'
import { PluginThread, threadLimits } from '../../plugin/plugin-thread.ts'
import type { KeptCode } from '../../plugin/resolve-hook.ts'
import { type StartThread, startThread } from '../../plugin/start-thread.ts'
import { startTurns } from '../../plugin/start-turns.ts'
import { codeDeadlines } from '../../time/code-deadlines.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import type { CallResult } from '../activity/activity-result.ts'
import { blame } from '../blame.ts'
import type { UnhandledRejections } from '../reactions/concurrent/call-status.ts'
import { withAdvice } from '../reactions/lane/call-errors.ts'
import type { HandlerSettings } from './define-handler.ts'
import type { FromHandler, ToHandler } from './handler-messages.ts'
import type { OnLoad, Read } from './read-context.ts'
import type { CallHandler } from './run-handler.ts'

/** A timed-out call that still has not returned after this grace period blocks its thread, which is then terminated. */
const graceMs = 2000
/**
 * The limit on threads that a call blocks permanently, as `execSync` can. It matches the attempts after which an event
 * may be skipped.
 */
const leftBehindMax = 5
/** The status reports unhandled rejections until there has been none for this long. */
const unhandledShownMs = 900_000

export interface HandlerThread extends Pick<PluginThread<ToHandler, FromHandler>, 'start' | 'reload'> {
  readonly file: string
  /** Returns undefined until the file has loaded once. */
  settings(): HandlerSettings | undefined
  /** The hash of the code that was loaded last, or of the file if it has never loaded. Null during the first attempt. */
  codeHash(): string | null
  state(): PluginThread<ToHandler, FromHandler>['state']
  lastError(): LastError | null
  /** Returns undefined if there were none recently. */
  unhandledRejections(): UnhandledRejections | undefined
  /** Rejects with the handler's error, with TIMEOUT, or if the thread exits. */
  readonly call: CallHandler
  /** Running calls fail with `callError`, or with SHUTTING_DOWN. */
  close(callError?: Error): Promise<void>
}

interface Call {
  readonly message: Extract<ToHandler, { type: 'handle' }>
  /**
   * - `admitted`: it may be posted to the thread.
   * - `dispatched`: it is posted, which starts its timeout.
   * - `delayed`: it has lost its thread, or had to wait for one. The rate limit and a pause apply to it again.
   * - `readmitting`: it waits for those.
   */
  state: 'admitted' | 'dispatched' | 'delayed' | 'readmitting'
  readonly readmit: (() => Promise<void>) | undefined
  readonly onLoad: OnLoad | undefined
  stopTimer: Cancel
  readonly finish: (error?: Error, result?: CallResult) => void
}

export function createHandlerThread(init: {
  readonly plugin: PluginFile
  readonly kind?: 'workflow'
  readonly clock: Clock
  readonly log: Log
  /** Defaults to a worker thread. */
  readonly startThread?: StartThread | undefined
  /** Throws if the handler must not run, for example because its name is taken. */
  readonly onLoaded: (settings: HandlerSettings) => void
  /** Called when the handler sends a command to an aggregate of this type. */
  readonly onSent: (handler: string, aggregateType: string) => void
  readonly read: Read
}): HandlerThread {
  const { plugin, clock, log } = init
  const { file } = plugin
  const deadlines = codeDeadlines(clock)
  const calls = new Map<number, Call>()
  /** The calls that were running when the thread was lost for an unclear reason. Each is retried alone, until all have finished. */
  const suspects = new Set<Call>()
  /** Interrupted calls that the thread has not answered yet. One of them may still block it. */
  const interrupted = new Map<number, Cancel>()
  const lastError = createErrorMemory(clock)
  let settings: HandlerSettings | undefined
  let codeHash: string | undefined
  /** A new thread runs the same code, because the files may now belong to a release with other upcasters and commands. */
  let kept: KeptCode | null = null
  let unhandled: UnhandledRejections | undefined
  let lastId = 0
  /** Counts the threads that have ended. Each numbers its reads from 1, so it must not get the answers for another. */
  let generation = 0
  let callsOfThread = 0
  let cancelDispatch: Cancel | undefined
  const name = (): string => settings?.name ?? stemOf(file)
  const kind = (): string => init.kind ?? (settings?.activity === undefined ? 'handler' : 'activity')
  const label = (): string => `${kind()} ${name()}`

  const code = { name: 'glyn-handler', entry: 'readers/handler/handler-worker', plugin } as const
  const thread = new PluginThread<ToHandler, FromHandler>({
    owner: { file, label, fields: () => ({ handler: name(), file }) },
    failure: 'PLUGIN_FAILED',
    start: events => (init.startThread ?? startThread)({ ...code, kept, limits: threadLimits }, events),
    turns: startTurns,
    limits: threadLimits,
    leftBehindMax,
    lastError,
    clock,
    log,
    onMessage: receive,
    // A call that has returned can still crash the thread, with a timer, a socket or leaked memory.
    onCrash: error => lose(error, callsOfThread),
    moves: {
      closeMessage: { type: 'close' },
      workload: () => (calls.size + interrupted.size === 0 ? 'idle' : 'busy'),
    },
    // Unfinished calls wait for the next thread.
    onDown() {
      generation += 1
      callsOfThread = 0
      for (const id of interrupted.keys()) forgetInterrupted(id)
      for (const call of calls.values()) {
        call.stopTimer()
        if (call.state !== 'readmitting') call.state = 'delayed'
      }
    },
  })

  function receive(message: FromHandler): void {
    switch (message.type) {
      case 'loaded':
        thread.endTurn()
        try {
          checkSameIdentity(message.facts)
          init.onLoaded(message.facts)
        } catch (error) {
          thread.failToLoad(toErrorText(error))
          return
        }
        settings = message.facts
        codeHash = message.codeHash
        kept = message.code
        thread.becomeOpen()
        dispatchNext()
        return
      case 'batch':
        for (const one of message.messages) receive(one)
        return
      case 'load-failed':
        thread.failToLoad(message.error)
        return
      case 'sent':
        init.onSent(name(), message.aggregateType)
        return
      case 'unhandled':
        reportUnhandled(message)
        return
      case 'read':
        void answerRead(message)
        return
      case 'done':
        thread.forgetCrashes()
        forgetInterrupted(message.id)
        calls.get(message.id)?.finish(undefined, message.result)
        return
      case 'failed':
        forgetInterrupted(message.id)
        calls.get(message.id)?.finish(withAdvice(toError(message.error), message.advice))
    }
  }

  /** An event of release 0.12.0, or a state that holds its data, can be nested too deeply for a structured clone. */
  function postDeep<Message extends ToHandler>(message: Message, field: keyof Message & string): void {
    try {
      thread.post(message)
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      const { [field]: deep, ...others } = message
      thread.post({ type: 'with-json', others, field, json: stringifyStored(deep) })
    }
  }

  async function answerRead({ id, call, request }: Extract<FromHandler, { type: 'read' }>): Promise<void> {
    const asker = generation
    try {
      const value = await init.read(request, calls.get(call)?.onLoad)
      if (asker === generation) postDeep({ type: 'read-done', id, value }, 'value')
    } catch (error) {
      const code = isGlynError(error) ? error.code : 'INTERNAL'
      if (asker === generation) thread.post({ type: 'read-failed', id, code, message: messageOf(error) })
    }
  }

  /** A reload reads the file again, and another name or version would need another checkpoint. */
  function checkSameIdentity(loaded: HandlerSettings): void {
    if (settings !== undefined && (settings.activity === undefined) !== (loaded.activity === undefined))
      throw new GlynError(
        'PLUGIN_FAILED',
        `${file} has changed between a handler and an activity; restart the node to apply that`,
      )
    for (const field of ['name', 'formerly', 'version'] as const) {
      if (settings === undefined || settings[field] === loaded[field]) continue
      throw new GlynError(
        'PLUGIN_FAILED',
        `${file}: its ${field} is ${loaded[field]} now, but was ${settings[field]} when the node started. Restart the node to change the ${field}`,
      )
    }
  }

  function dispatchNext(): void {
    if (thread.phase !== 'open') return
    const [suspect] = suspects
    const due: Call[] = []
    for (const call of suspect === undefined ? calls.values() : [suspect]) {
      if (call.state === 'delayed' && call.readmit !== undefined) awaitAdmission(call, call.readmit)
      else if (call.state === 'admitted' || call.state === 'delayed') due.push(call)
    }
    postCalls(due.map(dispatch))
  }

  /** The calls of a busy workflow wait for the end of this turn of the event loop, and then share a message. */
  function dispatchSoon(): void {
    if (init.kind !== 'workflow' || calls.size <= 1) dispatchNext()
    else
      cancelDispatch ??= clock.soon(() => {
        cancelDispatch = undefined
        dispatchNext()
      })
  }

  function postCalls(messages: readonly Call['message'][]): void {
    if (messages.length > 1) {
      try {
        thread.post({ type: 'batch', messages })
        return
      } catch (error) {
        if (!(error instanceof RangeError)) throw error
      }
    }
    for (const message of messages) postDeep(message, message.run === undefined ? 'event' : 'run')
  }

  function awaitAdmission(call: Call, admit: () => Promise<void>): void {
    call.state = 'readmitting'
    admit().then(() => {
      call.state = mayDispatch(call) ? 'admitted' : 'delayed'
      dispatchNext()
    }, call.finish)
  }

  function mayDispatch(call: Call): boolean {
    const [suspect = call] = suspects
    return thread.phase === 'open' && suspect === call
  }

  function reportUnhandled({ error, event }: Extract<FromHandler, { type: 'unhandled' }>): void {
    const count = (recentlyUnhandled()?.count ?? 0) + 1
    unhandled = { count, event, message: error.message, time: new Date(clock.wallTime()).toISOString() }
    const origin = event === null ? '' : ` in the call for event ${event}`
    throttledLog(log, clock, `${file} unhandled ${error.message}`).error(
      { handler: name(), file, event, stack: error.stack },
      `${label()}: a promise that nobody awaits was rejected${origin}: ${error.message}; await it, or catch its error`,
    )
  }

  const recentlyUnhandled = (): UnhandledRejections | undefined =>
    unhandled !== undefined && clock.wallTime() - Date.parse(unhandled.time) < unhandledShownMs
      ? unhandled
      : undefined

  /** Returns the message, which the caller must post. */
  function dispatch(call: Call): Call['message'] {
    const timeoutMs = call.message.timeoutMs ?? settings?.timeoutMs ?? 0
    call.state = 'dispatched'
    callsOfThread += 1
    call.stopTimer = deadlines.after(timeoutMs + graceMs, () => {
      const message = `a call did not return within ${timeoutMs} ms, and blocks its thread`
      lose({ message, stack: null, fault: 'timeout' })
    })
    return call.message
  }

  function interrupt(id: number): void {
    thread.post({ type: 'abort', id })
    const message = 'an interrupted call did not return, and blocks its thread'
    interrupted.set(
      id,
      deadlines.after(graceMs, () => lose({ message, stack: null })),
    )
  }

  function forgetInterrupted(id: number): void {
    interrupted.get(id)?.()
    interrupted.delete(id)
  }

  /** Handles a thread that has crashed or is blocked. `candidates` counts the calls that may be the cause, by default the running ones. */
  function lose(error: ErrorText, candidates?: number): void {
    if (thread.isolate(error)) return
    const dispatched = [...calls.values()].filter(({ state }) => state === 'dispatched')
    const isUnclear = blame(candidates ?? dispatched.length + interrupted.size).next === 'singly'
    if (isUnclear) for (const call of dispatched) suspects.add(call)
    lastError.remember(error)
    thread.restart(error)
    if (!isUnclear) dispatched[0]?.finish(toError(error))
  }

  return {
    file,
    settings: () => settings,
    codeHash: () => codeHash ?? (lastError.last === null ? null : plugin.contentHash),
    state: () => thread.state,
    lastError: () => lastError.last,
    unhandledRejections: recentlyUnhandled,
    call(handling, signal, readmit, onLoad) {
      lastId += 1
      const id = lastId
      return new Promise((resolve, reject) => {
        const onAbort = (): void => {
          if (call.state === 'dispatched') interrupt(id)
          call.finish(new GlynError('UNAVAILABLE', `${label()} was interrupted`))
        }
        const call: Call = {
          message: { type: 'handle', id, ...handling },
          state: 'admitted',
          readmit,
          onLoad,
          stopTimer: () => {},
          finish(error, result) {
            calls.delete(id)
            suspects.delete(call)
            call.stopTimer()
            signal.removeEventListener('abort', onAbort)
            if (error === undefined) resolve(result)
            else reject(error)
            dispatchSoon()
          },
        }
        calls.set(id, call)
        if (!mayDispatch(call)) call.state = 'delayed'
        signal.addEventListener('abort', onAbort)
        dispatchSoon()
      })
    },
    start: () => thread.start(),
    reload() {
      kept = null
      thread.reload()
    },
    async close(callError) {
      const reason = new GlynError('SHUTTING_DOWN', 'the node is stopping')
      const closed = thread.stop(reason)
      for (const { finish } of [...calls.values()]) finish(callError ?? reason)
      cancelDispatch?.()
      await closed
    },
  }
}
