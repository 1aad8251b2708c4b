// Enforces the memory limit of plugin threads. V8's own limit covers only its heap, and not the contents of buffers.
import type { Worker } from 'node:worker_threads'

/**
 * The interval between checks of the process's memory. The threads are measured only if it has grown by `grownBytes`.
 */
const pollIntervalMs = 250
const grownBytes = 32 * 1024 ** 2
/**
 * One thread's growth can be hidden by another's release, so all threads are also measured at this interval. That wakes
 * each of them.
 */
const measureIntervalMs = 5000

interface Limited {
  readonly mbMax: number
  readonly onOver: (error: Error) => void
  /** Whether a measurement is pending. A thread answers even in a JavaScript loop, but not during a SQLite call. */
  isAsked: boolean
}

const threads = new Map<Worker, Limited>()
let timer: NodeJS.Timeout | undefined
let measuredAtMs = 0
let baselineBytes = 0

/** Calls `onOver` with the reason when the thread must be terminated. */
export function limitMemory(worker: Worker, mbMax: number, onOver: (error: Error) => void): void {
  worker.once('online', () => {
    threads.set(worker, { mbMax, onOver, isAsked: false })
    timer ??= setInterval(poll, pollIntervalMs).unref()
  })
  worker.once('exit', () => {
    threads.delete(worker)
    if (threads.size > 0) return
    clearInterval(timer)
    timer = undefined
  })
}

function poll(): void {
  const bytes = process.memoryUsage.rss()
  const nowMs = performance.now()
  baselineBytes = Math.min(baselineBytes, bytes)
  if (bytes < baselineBytes + grownBytes && nowMs < measuredAtMs + measureIntervalMs) return
  measuredAtMs = nowMs
  baselineBytes = bytes
  for (const [worker, limited] of threads) {
    // Measuring fails if the thread has exited, and its exit is reported elsewhere.
    if (!limited.isAsked) measure(worker, limited).catch(() => undefined)
  }
}

async function measure(worker: Worker, limited: Limited): Promise<void> {
  limited.isAsked = true
  const { used_heap_size: heap, external_memory: buffers } = await worker.getHeapStatistics()
  limited.isAsked = false
  const mb = Math.round((heap + buffers) / 1024 ** 2)
  if (mb <= limited.mbMax) return
  threads.delete(worker)
  limited.onOver(new Error(`it needs ${mb} MiB of memory, buffers included; allowed: ${limited.mbMax}`))
}
