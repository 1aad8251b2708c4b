// Starts a worker thread that isolates user code. All plugin threads are created here.
import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads'
import { type entryPoints, entryPointUrl } from '../core/entry-points.ts'
import { GuardedWorker } from '../threads/guarded-worker.ts'
import { activeTime } from '../time/active-time.ts'
import { type ErrorText, toErrorText } from './error-text.ts'
import { heapLimitMb, limitMemory } from './memory-limit.ts'
import type { PluginFile } from './plugin-files.ts'
import type { KeptCode } from './resolve-hook.ts'
import type { ThreadActivity } from './sharing/thread-activity.ts'
import type { Output, OutputMessage } from './thread-output.ts'
import type { PreloadData } from './thread-preload.ts'
import { shareTypeStripper, type TypeStripper } from './type-stripper.ts'

/** The host's end of the message channel. */
export interface ThreadHandle<ToThread> {
  post(message: ToThread): void
  /** Terminates the thread, whatever it is doing. `onExit` reports when it has exited and its files are closed. */
  terminate(): void
  /**
   * Reports that the plugin hangs. Returns true if it shares its thread. It then moves to a thread of its own, and its work must
   * not count as failed, because another plugin may be the cause.
   */
  isolate?(error: ErrorText): boolean
  /** Reports a failed load. Returns true if another plugin may be the cause. It then moves to a fresh thread, and has not failed yet. */
  retryAlone?(error: ErrorText): boolean
}

/**
 * - `loading`: it has not opened yet.
 * - `building`: it builds a read model, which it must do alone.
 * - `busy`: a move would interrupt or delay its work.
 * - `idle`: it can move.
 * - `failed`: it did not load.
 */
export type Workload = 'loading' | 'building' | 'busy' | 'idle' | 'failed'

/** Lets the thread pool move a plugin to another thread. */
export interface Movable {
  /** If the plugin is starting because it was moved, the code that it ran before. */
  readonly movedCode: KeptCode | null
  workload(): Workload
  /** Makes the plugin close, and start again with this code. Its unfinished work is repeated and does not count as failed. */
  move(code: KeptCode | null): void
}

export interface ThreadEvents<FromThread> {
  onMessage(message: FromThread): void
  /** Receives what the plugin printed. */
  onOutput(output: Output): void
  /** Called once. `error` is the cause of a crash, or null if the exit was requested or had no reported cause. */
  onExit(error: ErrorText | null): void
  /** Without it, the plugin never shares a thread. */
  readonly movable?: Movable
}

export interface ThreadCode {
  readonly name: `glyn-${string}`
  /** The entry module, which must call `runPlugins`. */
  readonly entry: (typeof entryPoints)[number]
  readonly plugin: PluginFile
  /** If set, the thread loads this code instead of the files on disk. */
  readonly kept?: KeptCode | null
  /** Data that the entry module needs for loading. */
  readonly input?: unknown
  /** Defaults to the environment of the process. */
  readonly env?: NodeJS.ProcessEnv
  /** Connects a new thread to the node's preload, if it has one. */
  readonly preload?: (() => PreloadData) | undefined
  readonly limits: { readonly loadMsMax: number; readonly memoryMbMax: number }
}

/** What a thread needs to load one plugin. */
export interface PluginLoad {
  readonly plugin: PluginFile
  readonly kept: KeptCode | null
  readonly input: unknown
  readonly importTimeoutMs: number
  readonly types: TypeStripper
}

/** The worker data that `runPlugins` reads. */
export type ThreadData = {
  /** Receives requests to collect garbage. */
  readonly collector: MessagePort
  readonly preload: PreloadData | undefined
} & ThreadPurpose

/** A thread either runs one plugin, or receives its plugins from the pool. */
type ThreadPurpose = { readonly load: PluginLoad } | { readonly activity: ThreadActivity }

export type StartThread = typeof startThread

/** Starts a thread for one plugin. Throws if the system has run out of threads. */
export function startThread<ToThread, FromThread>(
  code: ThreadCode,
  events: ThreadEvents<FromThread>,
): ThreadHandle<ToThread> {
  const { load, release } = prepareLoad(code)
  let worker: Worker
  try {
    worker = startWorker(code, { load }, error => {
      release()
      events.onExit(error)
    })
  } catch (error) {
    release()
    throw error
  }
  worker.on('message', (message: OutputMessage | FromThread) => {
    if (typeof message === 'object' && message !== null && 'output' in message) {
      events.onOutput(message.output)
      return
    }
    // The first message reports the result of loading, so the type stripper is no longer needed.
    release()
    events.onMessage(message)
  })
  return {
    post: message => worker.postMessage(message),
    terminate: () => void worker.terminate(),
  }
}

/** The port of `load.types` must be transferred. Call `release` when the plugin has loaded or its thread has exited. */
export function prepareLoad({ plugin, kept = null, input, limits }: ThreadCode): {
  readonly load: PluginLoad
  readonly release: () => void
} {
  const { types, release } = shareTypeStripper()
  return { load: { plugin, kept, input, types, importTimeoutMs: limits.loadMsMax }, release }
}

/** Starts a worker with a memory limit. Throws if the system has run out of threads. */
export function startWorker(
  code: Pick<ThreadCode, 'name' | 'entry' | 'env' | 'limits' | 'preload'>,
  purpose: ThreadPurpose,
  onExit: (error: ErrorText | null, cause: { readonly isOutOfMemory: boolean }) => void,
): Worker {
  const { memoryMbMax } = code.limits
  // The thread inherits this time only if it is already being measured.
  activeTime()
  const { port1: hostPort, port2: collector } = new MessageChannel()
  const preload = code.preload?.()
  const ports = [collector, preload?.port, 'load' in purpose ? purpose.load.types.port : undefined]
  let worker: Worker
  try {
    worker = new GuardedWorker(entryPointUrl(code.entry), {
      workerData: { collector, preload, ...purpose } satisfies ThreadData,
      transferList: ports.filter(port => port !== undefined),
      env: code.env ?? process.env,
      resourceLimits: { maxOldGenerationSizeMb: heapLimitMb(memoryMbMax) },
      name: code.name,
      // The thread sends its output as messages, so these streams stay unread.
      stdout: true,
      stderr: true,
    })
  } catch (error) {
    hostPort.close()
    preload?.port.close()
    throw error
  }
  let crash: unknown
  let isOutOfMemory = false
  worker.on('error', error => {
    crash = error
    isOutOfMemory ||= (error as NodeJS.ErrnoException | undefined)?.code === 'ERR_WORKER_OUT_OF_MEMORY'
  })
  limitMemory(worker, {
    mbMax: memoryMbMax,
    collector: hostPort,
    onOver(error) {
      crash = error
      isOutOfMemory = true
      void worker.terminate()
    },
  })
  worker.on('exit', code => {
    const reason = crash ?? (code === 0 ? undefined : new Error(`its thread exited with code ${code}`))
    onExit(reason === undefined ? null : toErrorText(reason), { isOutOfMemory })
  })
  return worker
}
