// Shares one type-stripping thread among all threads that load plugins. Node's parser would cost each thread 70 ms, and
// 12 MB for its whole lifetime. The shared thread exits when no more plugins are loading.
import { MessageChannel, type MessagePort, receiveMessageOnPort, type Worker } from 'node:worker_threads'
import { entryPointUrl } from '../core/entry-points.ts'
import { GuardedWorker } from '../threads/guarded-worker.ts'

/** How long the idle thread is kept, because more plugins may load soon. */
const keepMs = 5000
/** After this time, a thread strips the types itself. */
const waitMsMax = 5000

/** One thread's connection to the shared thread. The port must be transferred. */
export interface TypeStripper {
  readonly port: MessagePort
  /** A single counter of the modules that were answered. */
  readonly answers: Int32Array
}

let shared: Worker | undefined
let users = 0
let idleTimer: NodeJS.Timeout | undefined

/** Connects a thread that is about to load a plugin. Call `release` when it has loaded or exited. */
export function shareTypeStripper(): { readonly types: TypeStripper; readonly release: () => void } {
  const { port1, port2 } = new MessageChannel()
  const answers = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  clearTimeout(idleTimer)
  // This throws if the system has run out of threads.
  shared ??= startThread()
  users += 1
  shared.postMessage({ port: port1, answers } satisfies TypeStripper, [port1])
  let isReleased = false
  return {
    types: { port: port2, answers },
    release() {
      if (isReleased) return
      isReleased = true
      users -= 1
      if (users === 0) idleTimer = setTimeout(endShared, keepMs).unref()
    },
  }
}

/** Lets the shared thread load its parser while the node starts, so that the first plugin does not wait for that. */
export function warmTypeStripper(): void {
  const { types, release } = shareTypeStripper()
  types.port.postMessage('')
  release()
}

function endShared(): void {
  void shared?.terminate()
  shared = undefined
}

function startThread(): Worker {
  const started = new GuardedWorker(entryPointUrl('plugin/type-stripper-thread'), {
    // Node marks all its type-stripping functions as experimental.
    execArgv: ['--disable-warning=ExperimentalWarning'],
    name: 'glyn-types',
  })
  started.unref()
  // If this thread fails, waiting threads time out and strip the types themselves.
  started.on('error', () => {})
  started.on('exit', () => {
    if (shared === started) shared = undefined
  })
  return started
}

/**
 * Runs on the loading thread. Returns `source` as JavaScript with unchanged positions, or null if the thread must strip
 * it itself.
 */
export function stripTypes({ port, answers }: TypeStripper, source: string): string | null {
  const before = Atomics.load(answers, 0)
  port.postMessage(source)
  Atomics.wait(answers, 0, before, waitMsMax)
  return (receiveMessageOnPort(port)?.message as string | null | undefined) ?? null
}
