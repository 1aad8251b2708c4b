// Starts a worker thread that isolates user code. All plugin threads are created here.
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads'
import { type entryPoints, entryPointUrl } from '../core/entry-points.ts'
import { type EndGuard, endThread, startGuarded } from './end-thread.ts'
import { type ErrorText, toErrorText } from './error-text.ts'
import { heapLimitMb, limitMemory } from './memory-limit.ts'
import type { PluginFile } from './plugin-files.ts'
import type { Output, OutputMessage } from './thread-output.ts'
import { shareTypeStripper, type TypeStripper } from './type-stripper.ts'

/** The host's end of the message channel. */
export interface ThreadHandle<ToThread> {
  post(message: ToThread): void
  /** Terminates the thread, whatever it is doing. `onExit` reports when it has exited and its files are closed. */
  terminate(): void
}

export interface ThreadEvents<FromThread> {
  onMessage(message: FromThread): void
  /** Receives what the plugin printed. */
  onOutput(output: Output): void
  /** Called once. `error` is the cause of a crash, or null if the exit was requested or had no reported cause. */
  onExit(error: ErrorText | null): void
}

export interface ThreadCode<Data> {
  readonly name: `glyn-${string}`
  /** The entry module, which must start by calling `insideThread()`. */
  readonly entry: (typeof entryPoints)[number]
  readonly plugin: PluginFile
  readonly data: Data
  /** Defaults to the environment of the process. */
  readonly env?: NodeJS.ProcessEnv
  readonly limits: { readonly loadMsMax: number; readonly memoryMbMax: number }
}

/** The worker data that `insideThread` reads. */
export interface ThreadData<Data> {
  readonly plugin: PluginFile
  readonly importTimeoutMs: number
  readonly types: TypeStripper
  readonly guard: EndGuard
  /** Receives requests to collect garbage. */
  readonly collector: MessagePort
  readonly data: Data
}

export type StartThread = typeof startThread

/** Throws if the system has run out of threads. */
export function startThread<ToThread, FromThread, Data = object>(
  code: ThreadCode<Data>,
  events: ThreadEvents<FromThread>,
): ThreadHandle<ToThread> {
  const { plugin, data } = code
  const { loadMsMax: importTimeoutMs, memoryMbMax } = code.limits
  // The thread must not inherit the preloads of the process, because its memory and start time are limited.
  const { NODE_OPTIONS: _, ...env } = code.env ?? process.env
  const { types, release } = shareTypeStripper()
  const { port1: hostPort, port2: collector } = new MessageChannel()
  let worker: Worker
  try {
    worker = startGuarded(
      guard =>
        new Worker(entryPointUrl(code.entry), {
          workerData: { plugin, importTimeoutMs, types, guard, collector, data } satisfies ThreadData<Data>,
          transferList: [types.port, collector],
          env,
          execArgv: [],
          resourceLimits: { maxOldGenerationSizeMb: heapLimitMb(memoryMbMax) },
          name: code.name,
          // The thread sends its output as messages, so these streams stay unread.
          stdout: true,
          stderr: true,
        }),
    )
  } catch (error) {
    release()
    hostPort.close()
    throw error
  }
  let crash: unknown
  worker.on('message', (message: OutputMessage | FromThread) => {
    if (typeof message === 'object' && message !== null && 'output' in message) {
      events.onOutput(message.output)
      return
    }
    // The first message reports the result of loading, so the type stripper is no longer needed.
    release()
    events.onMessage(message)
  })
  worker.on('error', error => {
    crash = error
  })
  limitMemory(worker, {
    mbMax: memoryMbMax,
    collector: hostPort,
    onOver(error) {
      crash = error
      endThread(worker)
    },
  })
  worker.on('exit', code => {
    release()
    const reason = crash ?? (code === 0 ? undefined : new Error(`its thread exited with code ${code}`))
    events.onExit(reason === undefined ? null : toErrorText(reason))
  })
  return {
    post: message => worker.postMessage(message),
    terminate: () => endThread(worker),
  }
}
