// Has a handler file handle events on its thread, and finds the call that is to blame when that is lost.
import { blame } from '../core/blame.ts'
import type { Cancel, Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { createErrorMemory, type ErrorText, type LastError, toErrorText } from '../plugin/error-text.ts'
import { type PluginFile, stemOf } from '../plugin/plugin-files.ts'
import { createPluginThread, type PluginThread, threadLimits } from '../plugin/plugin-thread.ts'
import { type StartThread, startThread } from '../plugin/start-thread.ts'
import { startTurns } from '../plugin/start-turns.ts'
import type { FromHandler, ToHandler } from './handler-messages.ts'
import type { HandlerFacts } from './handler-reaction.ts'
import type { HandlerCall } from './run-handler.ts'

/** A call whose time is up and that does not even end then holds its thread: the thread is ended. */
const graceMs = 2000
/** Threads that a call holds for ever, as `execSync` can. An event is skipped after so many attempts, where it may be. */
const leftBehindMax = 5

export interface HandlerThread extends Pick<PluginThread<ToHandler>, 'start' | 'reload'> {
  readonly file: string
  /** Undefined until it has loaded for the first time. */
  facts(): HandlerFacts | undefined
  state(): PluginThread<ToHandler>['state']
  lastError(): LastError | null
  /** Rejects with what the handler threw, with TIMEOUT, or when its thread ended. */
  call(call: HandlerCall, signal: AbortSignal): Promise<void>
  close(): Promise<void>
}

interface Call {
  readonly message: Extract<ToHandler, { type: 'handle' }>
  /** The thread has it. Its time runs from then on. */
  isGiven: boolean
  stopTimer: Cancel
  readonly finish: (error?: Error) => void
}

export function createHandlerThread(init: {
  readonly plugin: PluginFile
  readonly clock: Clock
  readonly log: Log
  /** Defaults to a worker thread. */
  readonly startThread?: StartThread | undefined
  /** Throws when the name is taken: the handler does not run then. */
  readonly onLoaded: (facts: HandlerFacts) => void
  /** It has sent a command to an aggregate of this type. */
  readonly onSent: (handler: string, aggregateType: string) => void
}): HandlerThread {
  const { plugin, clock, log } = init
  const { file } = plugin
  const calls = new Map<number, Call>()
  /** What the thread had when it was lost, where that was more than one: each is given alone, until all have ended. */
  const suspects = new Set<Call>()
  /** Calls that were interrupted and that the thread has not answered since: it may still be held by one. */
  const interrupted = new Map<number, Cancel>()
  const lastError = createErrorMemory(clock)
  let facts: HandlerFacts | undefined
  let lastId = 0
  const name = (): string => facts?.name ?? stemOf(file)

  const code = { name: 'glyn-handler', entry: 'reaction/handler-worker', plugin, data: {} } as const
  const thread = createPluginThread<ToHandler, FromHandler>({
    owner: { file, label: () => `handler ${name()}`, fields: () => ({ handler: name(), file }) },
    failure: 'PLUGIN_FAILED',
    start: events => (init.startThread ?? startThread)({ ...code, limits: threadLimits }, events),
    turns: startTurns,
    limits: threadLimits,
    leftBehindMax,
    lastError,
    clock,
    log,
    onMessage: receive,
    onCrash: lose,
    // What it had not finished waits for the next one.
    onDown() {
      for (const id of interrupted.keys()) forgetInterrupted(id)
      for (const call of calls.values()) {
        call.stopTimer()
        call.isGiven = false
      }
    },
  })

  function receive(message: FromHandler): void {
    switch (message.type) {
      case 'loaded':
        thread.endTurn()
        try {
          checkSamePlace(message.facts)
          init.onLoaded(message.facts)
        } catch (error) {
          thread.failToLoad(toErrorText(error))
          return
        }
        facts = message.facts
        thread.becomeOpen()
        giveNext()
        return
      case 'load-failed':
        thread.failToLoad(message.error)
        return
      case 'sent':
        init.onSent(name(), message.aggregateType)
        return
      case 'done':
        thread.forgetCrashes()
        forgetInterrupted(message.id)
        calls.get(message.id)?.finish()
        return
      case 'failed':
        forgetInterrupted(message.id)
        calls.get(message.id)?.finish(toError(message.error))
    }
  }

  /** The file is read again with each thread, and another name or version has a place of its own in the log. */
  function checkSamePlace(loaded: HandlerFacts): void {
    for (const field of ['name', 'formerly', 'version'] as const) {
      if (facts === undefined || facts[field] === loaded[field]) continue
      throw new GlynError(
        'PLUGIN_FAILED',
        `${file}: its ${field} is ${loaded[field]} now, and was ${facts[field]} when the node started; allowed: the same ${field} until the node starts again`,
      )
    }
  }

  function giveNext(): void {
    if (thread.phase !== 'open') return
    const [suspect] = suspects
    for (const call of suspect === undefined ? calls.values() : [suspect]) if (!call.isGiven) give(call)
  }

  function give(call: Call): void {
    const timeoutMs = facts?.timeoutMs ?? 0
    call.isGiven = true
    thread.post(call.message)
    call.stopTimer = clock.after(timeoutMs + graceMs, () => {
      const message = `a call did not return within ${timeoutMs} ms, and holds its thread`
      lose({ message, stack: null })
    })
  }

  function interrupt(id: number): void {
    thread.post({ type: 'abort', id })
    const message = 'a call that was interrupted did not return, and holds its thread'
    interrupted.set(
      id,
      clock.after(graceMs, () => lose({ message, stack: null })),
    )
  }

  function forgetInterrupted(id: number): void {
    interrupted.get(id)?.()
    interrupted.delete(id)
  }

  /** The thread is gone, or useless. */
  function lose(error: ErrorText): void {
    const given = [...calls.values()].filter(({ isGiven }) => isGiven)
    const isUnclear = blame(given.length + interrupted.size).next === 'singly'
    if (isUnclear) for (const call of given) suspects.add(call)
    lastError.remember(error)
    thread.restart(error)
    if (!isUnclear) given[0]?.finish(toError(error))
  }

  return {
    file,
    facts: () => facts,
    state: () => thread.state,
    lastError: () => lastError.last,
    call(handling, signal) {
      lastId += 1
      const id = lastId
      return new Promise<void>((resolve, reject) => {
        const onAbort = (): void => {
          if (call.isGiven) interrupt(id)
          call.finish(new GlynError('UNAVAILABLE', `handler ${name()} was interrupted`))
        }
        const call: Call = {
          message: { type: 'handle', id, ...handling },
          isGiven: false,
          stopTimer: () => {},
          finish(error) {
            calls.delete(id)
            suspects.delete(call)
            call.stopTimer()
            signal.removeEventListener('abort', onAbort)
            if (error === undefined) resolve()
            else reject(error)
            giveNext()
          },
        }
        calls.set(id, call)
        signal.addEventListener('abort', onAbort)
        giveNext()
      })
    },
    start: () => thread.start(),
    reload: () => thread.reload(),
    async close() {
      const reason = new GlynError('SHUTTING_DOWN', 'the node is stopping')
      const closed = thread.stop(reason)
      for (const { finish } of [...calls.values()]) finish(reason)
      await closed
    },
  }
}

function toError({ message, stack }: ErrorText): Error {
  const error = new Error(message)
  error.stack = stack ?? message
  return error
}
