// On a slow disk, every cache miss of an aggregate's load would block the main thread. Once reads are seen to be slow,
// a few threads read the same pages first, so that the load finds them in the cache of the OS. They return no data, so a
// late or failed prefetch only means that the load waits for the disk itself.

import type { Worker } from 'node:worker_threads'
import type { Cancel, ThreadTimes } from '../../../core/clock.ts'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { messageOf } from '../../../core/errors.ts'
import { faultOf } from '../../../core/failures/faults.ts'
import type { Log } from '../../../core/log.ts'
import { GuardedWorker } from '../../../threads/guarded-worker.ts'
import type { Timers } from '../../../time/waiting.ts'
import type { PrefetchRequest } from '../../store.ts'

const threadCount = 4
/** A read from the cache of the OS takes a fraction of this time, and one miss on a network volume takes longer. */
const slowMs = 0.4
const slowMsPerRow = 0.01
/**
 * The threads start if this share of a window's reads is slow, twice in a row. A busy CPU slows reads too, and more threads
 * would make that worse, so the second window excludes the waits for a CPU. Measuring those is too costly for every read.
 */
const starting = { reads: 100, slowShare: 0.2 }
/** They stop below this share. The window is longer, so that they do not start and stop repeatedly. */
const stopping = { reads: 5000, slowShare: 0.05 }
const deadlineMs = 1000
/** Further loads read without a prefetch. */
const waitingPerThreadMax = 1024
/** A later page is likely to be full, so other loads avoid the thread that reads it. */
const laterPageWeight = 100
/** The threads stop after this long without a request, and stay off for this long after a failure. */
const restMs = 60_000

/** The duration of a statement that reads an aggregate's events, and the number of rows that it found. */
export interface ReadTime {
  readonly ms: number
  readonly rows: number
}

export interface Prefetcher {
  /** Reports a read of the main thread. */
  observe(read: ReadTime): void
  /** See `LocalStore.prefetch`. */
  prefetch(request: PrefetchRequest): Promise<void> | undefined
  close(): Promise<void>
}

interface Thread {
  readonly worker: Worker
  /** The thread answers these in order. A request that is past its deadline stays until then. */
  readonly waiting: { readonly weight: number; readonly finish: () => void }[]
  weight: number
  isReady: boolean
}

type State =
  | { readonly type: 'observing' | 'failed' | 'closed' }
  | { readonly type: 'confirming'; waitedMs: number }
  | { readonly type: 'prefetching'; readonly threads: readonly Thread[]; wasUsed: boolean }

export function createPrefetcher(init: {
  readonly path: string
  readonly log: Log
  readonly timers: Timers
  readonly threadTimes: () => ThreadTimes | undefined
}): Prefetcher {
  const { path, log, timers, threadTimes } = init
  let state: State = { type: 'observing' }
  let window = { reads: 0, slow: 0 }
  let cancelTimer: Cancel | undefined
  let exited: Promise<unknown> = Promise.resolve()

  function enter(next: State): void {
    const threads = state.type === 'prefetching' ? state.threads : []
    for (const { waiting } of threads) for (const { finish } of waiting.splice(0)) finish()
    exited = Promise.all([exited, ...threads.map(({ worker }) => worker.terminate())]).then(() => undefined)
    state = next
    window = { reads: 0, slow: 0 }
    cancelTimer?.()
    if (next.type === 'prefetching' || next.type === 'failed')
      cancelTimer = timers.after(restMs, observeUnlessUsed)
  }

  function observeUnlessUsed(): void {
    if (state.type === 'prefetching' && state.wasUsed) {
      state.wasUsed = false
      cancelTimer = timers.after(restMs, observeUnlessUsed)
    } else enter({ type: 'observing' })
  }

  /** Returns undefined until the window is full. */
  function judge({ ms, rows }: ReadTime, limits: typeof starting): 'slow' | 'fast' | undefined {
    window.reads += 1
    if (ms > slowMs + rows * slowMsPerRow) window.slow += 1
    const isSlow = window.slow >= limits.reads * limits.slowShare
    if (!isSlow && window.reads < limits.reads) return undefined
    window = { reads: 0, slow: 0 }
    return isSlow ? 'slow' : 'fast'
  }

  function fail(error: unknown): void {
    log.warn(
      { store: path, error: messageOf(error), fault: faultOf(error) },
      'prefetching failed, so aggregates load without it for a minute',
    )
    enter({ type: 'failed' })
  }

  function startThread(): Thread {
    const worker = new GuardedWorker(entryPointUrl('store/sqlite/prefetch-thread'), {
      workerData: path,
      name: 'glyn-prefetch',
      resourceLimits: { maxYoungGenerationSizeMb: 2 },
    })
    const thread: Thread = { worker, waiting: [], weight: 0, isReady: false }
    const isCurrent = (): boolean => state.type === 'prefetching' && state.threads.includes(thread)
    worker.on('message', (message: ReadTime | 'ready') => {
      thread.isReady = true
      const answered = thread.waiting.shift()
      if (message === 'ready' || answered === undefined) return
      thread.weight -= answered.weight
      answered.finish()
      if (judge(message, stopping) === 'fast') enter({ type: 'observing' })
    })
    worker.on('error', error => {
      if (isCurrent()) fail(error)
    })
    return thread
  }

  function startThreads(): void {
    log.debug({ store: path }, 'reads are slow, so threads prefetch the events of aggregates')
    const threads: Thread[] = []
    enter({ type: 'prefetching', threads, wasUsed: false })
    try {
      while (threads.length < threadCount) threads.push(startThread())
    } catch (error) {
      fail(error)
    }
  }

  const readWaitedMs = (): number => threadTimes()?.waitedMs ?? 0

  return {
    observe(read) {
      if (state.type === 'observing') {
        if (judge(read, starting) === 'slow') enter({ type: 'confirming', waitedMs: readWaitedMs() })
      } else if (state.type === 'confirming') {
        const beforeMs = state.waitedMs
        state.waitedMs = readWaitedMs()
        const verdict = judge({ ms: read.ms - (state.waitedMs - beforeMs), rows: read.rows }, starting)
        if (verdict === 'slow') startThreads()
        else if (verdict === 'fast') enter({ type: 'observing' })
      }
    },
    prefetch(request) {
      if (state.type !== 'prefetching') return undefined
      state.wasUsed = true
      const [thread] = state.threads
        .filter(({ isReady, waiting }) => isReady && waiting.length < waitingPerThreadMax)
        .sort((a, b) => a.weight - b.weight)
      if (thread === undefined) return undefined
      const { promise, resolve } = Promise.withResolvers<void>()
      const cancelDeadline = timers.after(deadlineMs, resolve)
      const weight = request.fromSequence > 1 ? laterPageWeight : 1
      thread.weight += weight
      thread.waiting.push({
        weight,
        finish() {
          cancelDeadline()
          resolve()
        },
      })
      thread.worker.postMessage(request)
      return promise
    },
    async close() {
      enter({ type: 'closed' })
      await exited
    },
  }
}
