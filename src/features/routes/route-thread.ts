// Runs one version of a route file on a thread of its own. After a crash, the thread restarts with the same code.

import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Fault } from '../../core/failures/faults.ts'
import type { Log, LogFields } from '../../core/log.ts'
import { hints } from '../../core/text/terminal-hints.ts'
import { createErrorMemory, type ErrorText } from '../../plugin/error-text.ts'
import { type PluginFile, stemOf } from '../../plugin/plugin-files.ts'
import { PluginThread, threadLimits } from '../../plugin/plugin-thread.ts'
import type { KeptCode } from '../../plugin/resolve-hook.ts'
import type { StartThread } from '../../plugin/start-thread.ts'
import { startTurns } from '../../plugin/start-turns.ts'
import { codeDeadlines } from '../../time/code-deadlines.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { RouteHost } from './route-host.ts'
import { type FromThread, inBatches, type ToRoute, type ToThread } from './route-messages.ts'

/** After a timeout, a thread that does not answer within this time is blocked, and is replaced. */
const graceMs = 2000
/** The limit on threads that cannot be terminated, as in `execSync`. */
const leftBehindMax = 5

export interface RouteThreadNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly startThread: StartThread
}

export interface LoadedRoute {
  /** Each start of the thread has a new host, so that no message reaches a later thread. */
  readonly host: RouteHost
  readonly code: KeptCode
  readonly hash: string
}

export interface RouteThread {
  /** Resolves when the first load has succeeded or failed. */
  readonly started: Promise<void>
  /** Undefined until the file has loaded once. */
  loaded(): LoadedRoute | undefined
  /** Returns why the thread cannot serve, or null if it can or is loading for the first time. */
  problem(): string | null
  /** The stack of the last error. */
  stack(): string | null
  /** The cause of the last error, if it is known. */
  fault(): Fault | undefined
  /** Fails the requests in progress. */
  stop(): Promise<void>
}

export function startRouteThread(
  { clock, log, startThread }: RouteThreadNeeds,
  plugin: PluginFile,
  { onLoaded, hasPredecessor }: { onLoaded(): void; hasPredecessor(): boolean },
): RouteThread {
  const { file } = plugin
  const name = stemOf(file)
  const lastError = createErrorMemory(clock)
  const deadlines = codeDeadlines(clock)
  let loaded: LoadedRoute | undefined
  let stopProbe: Cancel | undefined

  const code = {
    name: 'glyn-route',
    entry: 'features/routes/route-worker',
    plugin,
    limits: threadLimits,
  } as const
  function fields(): LogFields {
    const effect = hasPredecessor() ? 'The previous version still answers.' : undefined
    return { route: name, file, ...hints({ effect }) }
  }
  // Without `moves`, the thread is never shared.
  const thread = new PluginThread<ToThread, FromThread>({
    owner: { file, label: () => `route ${name}`, fields },
    failure: 'PLUGIN_FAILED',
    start: events => startThread({ ...code, kept: loaded?.code ?? null }, events),
    turns: startTurns,
    limits: threadLimits,
    leftBehindMax,
    lastError,
    clock,
    log,
    onMessage: receive,
    onCrash: restart,
    onDown(reason) {
      endProbe()
      loaded?.host.failAll(reason)
    },
  })

  function receive(message: FromThread): void {
    if (message.type === 'batch')
      for (const one of message.messages) {
        if (one.type === 'end') thread.forgetCrashes()
        if (one.type === 'pong') endProbe()
        else loaded?.host.receive(one)
      }
    else if (message.type === 'loaded') open(message)
    else if (message.type === 'load-failed') thread.failToLoad(message.error)
    else if (message.type === 'advice')
      log.warn({ route: name, file, stack: message.error.stack }, `route ${name}: ${message.error.message}`)
    else
      throttledLog(log, clock, `${file} unhandled`).error(
        { route: name, file, stack: message.error.stack },
        `route ${name}: a promise that nobody awaits was rejected: ${message.error.message}; await it, or catch its error`,
      )
  }

  function open({ settings, code: kept, hash }: Extract<FromThread, { type: 'loaded' }>): void {
    const post = inBatches<ToRoute>(
      flush => clock.soon(flush),
      messages => thread.phase === 'open' && loaded?.host === host && thread.post(messages),
    )
    const onTimeout = (): void => {
      post({ type: 'ping' })
      const message = `a request did not finish within ${settings.timeoutMs} ms, and the thread is blocked`
      stopProbe ??= deadlines.after(graceMs, () => restart({ message, stack: null }))
    }
    const host: RouteHost = new RouteHost({ name, settings, deadlines, post, onTimeout })
    loaded = { host, code: kept, hash }
    thread.endTurn()
    thread.becomeOpen()
    onLoaded()
  }

  function endProbe(): void {
    stopProbe?.()
    stopProbe = undefined
  }

  function restart(error: ErrorText): void {
    lastError.remember(error)
    thread.restart(error)
  }

  return {
    started: thread.start(),
    loaded: () => loaded,
    stack: () => lastError.last?.stack ?? null,
    fault: () => lastError.last?.fault,
    problem: () => (thread.phase === 'open' ? null : (lastError.last?.message ?? null)),
    stop() {
      lastError.remember({ message: 'it has stopped', stack: null })
      return thread.stop(new GlynError('SHUTTING_DOWN', 'the node is stopping'))
    },
  }
}
