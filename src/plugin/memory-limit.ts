// Enforces the memory limit of plugin threads. V8's own limit cannot do this: it does not count buffers, and it aborts
// the whole process if a thread crosses it by more than 16 MiB in one step, as a growing array or a long string does.
// So V8 gets a much higher limit, and the main thread measures the threads and terminates one that needs too much.
import type { HeapInfo } from 'node:v8'
import type { MessagePort, Worker } from 'node:worker_threads'

/** The distance from a thread's limit to V8's. It has room for the growth between two checks and one large allocation. */
const headroomMb = 1024
/**
 * A measurement includes garbage, and a thread that is busy in synchronous code cannot be asked to collect it. Such a
 * thread is terminated at this multiple of its limit.
 */
const busyFactor = 1.5
/** The interval between measurements of a thread that is over its limit and has not collected its garbage yet. */
const overLimitIntervalMs = 20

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
  /** The other end is passed to `collectOnRequest` in the thread. */
  readonly collector: MessagePort
  readonly onOver: (error: Error) => void
  /** Whether a measurement is pending. A thread answers even in a JavaScript loop, but not during a SQLite call. */
  isAsked: boolean
}

const threads = new Map<Worker, Limited>()
let timer: NodeJS.Timeout | undefined
let measuredAtMs = 0
let baselineBytes = 0

/** Returns V8's heap limit for a thread that may use `mbMax`. */
export const heapLimitMb = (mbMax: number): number => mbMax + headroomMb

/** Calls `onOver` with the reason when the thread must be terminated. */
export function limitMemory(worker: Worker, limit: Omit<Limited, 'isAsked'>): void {
  worker.once('online', () => {
    threads.set(worker, { ...limit, isAsked: false })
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
  const bytes = residentBytes()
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

function residentBytes(): number {
  try {
    return process.memoryUsage.rss()
  } catch {
    // It needs a file descriptor. Without one, the threads are still measured at their interval.
    return baselineBytes
  }
}

async function measure(worker: Worker, limited: Limited): Promise<void> {
  limited.isAsked = true
  const mb = await neededMb(worker, limited)
  limited.isAsked = false
  if (mb <= limited.mbMax) return
  threads.delete(worker)
  limited.onOver(new Error(`it needs ${mb} MiB of memory, buffers included; allowed: ${limited.mbMax}`))
}

/** Measures the thread. If it seems to be over its limit, it gets the chance to collect its garbage first. */
async function neededMb(worker: Worker, { mbMax, collector }: Limited): Promise<number> {
  let heap = await worker.getHeapStatistics()
  if (usedMb(heap) <= mbMax) return usedMb(heap)
  let collected: HeapInfo | undefined
  collector.once('message', (after: HeapInfo) => {
    collected = after
  })
  collector.unref()
  collector.postMessage(null)
  while (usedMb(heap) <= mbMax * busyFactor && toMb(heap.external_memory) <= mbMax) {
    await new Promise(resolve => setTimeout(resolve, overLimitIntervalMs).unref())
    if (collected !== undefined) return usedMb(collected)
    heap = await worker.getHeapStatistics()
  }
  return usedMb(heap)
}

const usedMb = (heap: HeapInfo): number => toMb(heap.used_heap_size + heap.external_memory)
const toMb = (bytes: number): number => Math.round(bytes / 1024 ** 2)
