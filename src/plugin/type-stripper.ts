// Node strips the types of a module with a parser that costs a thread 12 MB, for as long as it lives, and 70 ms. Threads that load
// plugins have it done by one thread, which they share, and which ends when no more of them load.
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { entryPointUrl } from '../core/entry-points.ts'

/** Others may follow soon: so long the thread is kept. */
const keepMs = 5000
/** Then a thread strips the types itself. */
const waitMsMax = 5000

/** The way of one thread to the shared one. The port has to be transferred. */
export interface TypeStripper {
  readonly port: MessagePort
  /** A single number: how many modules were answered. */
  readonly answers: Int32Array
}

let shared: Worker | undefined
let users = 0
let ending: NodeJS.Timeout | undefined

/** For a thread that is about to load a plugin. `release`: it has done that, or is gone. */
export function shareTypeStripper(): { readonly types: TypeStripper; readonly release: () => void } {
  const { port1, port2 } = new MessageChannel()
  const answers = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  clearTimeout(ending)
  // It throws when the machine has no thread left.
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
      if (users === 0) ending = setTimeout(endShared, keepMs).unref()
    },
  }
}

function endShared(): void {
  void shared?.terminate()
  shared = undefined
}

function startThread(): Worker {
  const started = new Worker(entryPointUrl('plugin/type-stripper-thread'), {
    // Node says of every function that does this that it may change.
    execArgv: ['--disable-warning=ExperimentalWarning'],
    name: 'glyn-types',
  })
  started.unref()
  // Whoever waits for it helps himself in the end.
  started.on('error', () => {})
  started.on('exit', () => {
    if (shared === started) shared = undefined
  })
  return started
}

/** On the thread that loads: `source` as JavaScript, with everything in its place; null when it has to do it itself. */
export function stripTypes({ port, answers }: TypeStripper, source: string): string | null {
  const before = Atomics.load(answers, 0)
  port.postMessage(source)
  Atomics.wait(answers, 0, before, waitMsMax)
  return (receiveMessageOnPort(port)?.message as string | null | undefined) ?? null
}
