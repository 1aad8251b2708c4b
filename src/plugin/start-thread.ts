// Starts a thread for people's code: whatever that does, it does to this thread only. The one place where such threads begin.
import { Worker } from 'node:worker_threads'
import { type entryPoints, entryPointUrl } from '../core/entry-points.ts'
import { type EndGuard, endThread, startGuarded } from './end-thread.ts'
import { type ErrorText, toErrorText } from './error-text.ts'
import { limitMemory } from './memory-limit.ts'
import type { PluginFile } from './plugin-files.ts'
import type { Output, OutputMessage } from './thread-output.ts'
import { shareTypeStripper, type TypeStripper } from './type-stripper.ts'

/** The host's end of the line. */
export interface ThreadHandle<ToThread> {
  post(message: ToThread): void
  /** Ends it in whatever it is doing. `onExit` tells when it is gone and its files are closed. */
  terminate(): void
}

export interface ThreadEvents<FromThread> {
  onMessage(message: FromThread): void
  /** Something that the plugin printed. */
  onOutput(output: Output): void
  /** Once. `error` is what crashed it, null for an end that was asked for or gave no reason. */
  onExit(error: ErrorText | null): void
}

export interface ThreadCode<Data> {
  readonly name: `glyn-${string}`
  /** Begins with `insideThread()`. */
  readonly entry: (typeof entryPoints)[number]
  readonly plugin: PluginFile
  readonly data: Data
  /** That of the process when left out. */
  readonly env?: NodeJS.ProcessEnv
  readonly limits: { readonly loadMsMax: number; readonly memoryMbMax: number }
}

/** What `insideThread` finds. */
export interface ThreadData<Data> {
  readonly plugin: PluginFile
  readonly importTimeoutMs: number
  readonly types: TypeStripper
  readonly guard: EndGuard
  readonly data: Data
}

export type StartThread = typeof startThread

/** Throws when the machine has no thread left. */
export function startThread<ToThread, FromThread, Data = object>(
  code: ThreadCode<Data>,
  events: ThreadEvents<FromThread>,
): ThreadHandle<ToThread> {
  const { plugin, data } = code
  const { loadMsMax: importTimeoutMs, memoryMbMax } = code.limits
  // What the process preloads is not the plugin's: its memory and the time to start it are bounded.
  const { NODE_OPTIONS: _, ...env } = code.env ?? process.env
  const { types, release } = shareTypeStripper()
  let worker: Worker
  try {
    worker = startGuarded(
      guard =>
        new Worker(entryPointUrl(code.entry), {
          workerData: { plugin, importTimeoutMs, types, guard, data } satisfies ThreadData<Data>,
          transferList: [types.port],
          env,
          execArgv: [],
          resourceLimits: { maxOldGenerationSizeMb: memoryMbMax },
          name: code.name,
          // The thread sends what it prints as messages. Nobody reads these.
          stdout: true,
          stderr: true,
        }),
    )
  } catch (error) {
    release()
    throw error
  }
  let crash: unknown
  worker.on('message', (message: OutputMessage | FromThread) => {
    if (typeof message === 'object' && message !== null && 'output' in message) {
      events.onOutput(message.output)
      return
    }
    // The first one says that it has loaded, or why not.
    release()
    events.onMessage(message)
  })
  worker.on('error', error => {
    crash = error
  })
  limitMemory(worker, memoryMbMax, error => {
    crash = error
    endThread(worker)
  })
  worker.on('exit', code => {
    release()
    const reason = crash ?? (code === 0 ? undefined : new Error(`its thread ended with code ${code}`))
    events.onExit(reason === undefined ? null : toErrorText(reason))
  })
  return {
    post: message => worker.postMessage(message),
    terminate: () => endThread(worker),
  }
}
